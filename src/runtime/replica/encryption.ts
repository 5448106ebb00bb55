import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import {
  ENCRYPTED_FLAG,
  type Frame,
  frameLengthAt,
  headerFlagsAt,
  viewOf,
  writeDecrypted,
} from "../../common/frame.ts";
import type { Scheduler } from "../../common/ports.ts";
import { Sequencer } from "../../common/promises.ts";
import { decodeControl } from "../../statemachine/control.ts";
import { checkControl, type KeyInForce } from "../../statemachine/log-state.ts";
import type { PayloadCipher } from "../../storage/encryption/payload-cipher.ts";
import type { FrameRun, SegmentStatus, StampInput } from "../../storage/types.ts";
import type { ReplicaContext } from "./replica-context.ts";

/**
 * The key that the records of this log should get next: the newest key of this node, once every
 * member has shown that it has it, too. A key never returns, so that leaders whose files have
 * another order do not take turns.
 * @returns nothing while the present key stays, or the names of those who lack the next
 */
export function nextKey({
  defaultLog,
  encryption,
  nodeId,
  state,
  validation,
}: Pick<ReplicaContext, "defaultLog" | "encryption" | "nodeId" | "state" | "validation">):
  | { readonly keyId: string; readonly lackedBy: readonly string[] }
  | undefined {
  const own = encryption?.keyIds ?? [];
  const others = [...validation.peerIdentities];
  const lackingMembers = (id: string) =>
    others.flatMap(([other, peer]) => (peer?.keyIds?.includes(id) === true ? [] : other));
  const ofDefault = defaultLog?.keyIds() ?? [];
  if (ofDefault.length > 0) return keyAfter(state.encryptionKeys, ofDefault, own, nodeId);
  // The first key may be an older one: a new log need not wait until all members have the newest.
  const first =
    state.encryptionKeys.length === 0
      ? own.findLast((id) => lackingMembers(id).length === 0)
      : undefined;
  // A leader whose file was forgotten must not begin a log in plain that the others would encrypt.
  const keyId = first ?? own.at(-1) ?? others.flatMap(([, peer]) => peer?.keyIds?.at(-1) ?? [])[0];
  if (keyId === undefined || state.clusterVersion < SINCE_VERSION.encryption) return undefined;
  if (state.encryptionKeys.some((known) => known.keyId === keyId)) return undefined;
  const lackedBy = defaultLog === undefined ? lackingMembers(keyId) : ["the default log"];
  return { keyId, lackedBy: own.length === 0 ? [nodeId, ...lackedBy] : lackedBy };
}

/** Says who keeps a leader from using the next key. */
export function awaitedKey(context: Parameters<typeof nextKey>[0]): string | undefined {
  const { keyId, lackedBy = [] } = nextKey(context) ?? {};
  if (lackedBy.length === 0) return undefined;
  return `the key ${keyId} is not in use yet, because it is missing at ${lackedBy.join(", ")}`;
}

/**
 * A named log takes the key of the default log. That one has asked all members of the cluster, also
 * those that are not in this log yet, and so this log need not wait for one that is down.
 */
function keyAfter(
  present: readonly KeyInForce[],
  ofDefault: readonly string[],
  own: readonly string[],
  nodeId: string,
): ReturnType<typeof nextKey> {
  const [keyId = "", last] = [ofDefault.at(-1), present.at(-1)?.keyId];
  // The default log may lack the present key: this copy lags, or a restore has cut that entry off.
  const isNewer = (than: string) => own.includes(than) && own.indexOf(keyId) > own.indexOf(than);
  if (last !== undefined && !ofDefault.includes(last) && !isNewer(last)) return undefined;
  if (present.some((known) => known.keyId === keyId)) return undefined;
  return { keyId, lackedBy: own.includes(keyId) ? [] : [nodeId] };
}

/** The key that the records after these entries get; absent if none of the entries says it. */
export function keyNamedIn(entries: readonly StampInput[]): string | undefined {
  for (const { type, payload } of entries.toReversed()) {
    const control = type === "control" ? decodeControl(payload) : undefined;
    if (control?.control === "key") return control.keyId;
  }
  return undefined;
}

/** The keys of a log: those of a state, and those that the entries after it name. */
export function keysWith(
  keys: readonly KeyInForce[],
  later: readonly Frame[],
): readonly KeyInForce[] {
  const all = [...keys];
  for (const frame of later) {
    const control = checkControl(frame);
    if (control?.control === "key" && control.keyId !== all.at(-1)?.keyId)
      all.push({ from: frame.header.baseOffset, keyId: control.keyId });
  }
  return all;
}

/** The first record that is left after these entries. */
function startAfter(later: readonly Frame[]): number {
  const trims = later.flatMap((frame) => {
    const control = checkControl(frame);
    return control?.control === "trim" ? [control.logStartOffset] : [];
  });
  return Math.max(0, ...trims);
}

/**
 * A node that lacks the key of entries which it holds, or will receive, cannot serve them. Nobody
 * reads what the entries `later` have deleted: its key may be gone, too.
 * @throws FatalError("config")
 */
export function needKeys(
  {
    compacted,
    encryption,
    log,
    named,
    remote,
  }: Pick<ReplicaContext, "compacted" | "encryption" | "log" | "named" | "remote">,
  keys: readonly KeyInForce[],
  later: readonly Frame[] = [],
): void {
  const { baseOffset = log.start.nextOffset } = remote.segments()[0] ?? {};
  const first = Math.max(startAfter(later), Math.min(baseOffset, log.start.nextOffset));
  const held = encryption?.keyIds ?? [];
  const needed = [
    ...compacted.segments().map(({ baseOffset: from, keyId }) => ({ from, keyId })),
    ...keysBetween(keys, first, Number.POSITIVE_INFINITY),
  ];
  const missing = needed.find(({ keyId }) => keyId !== undefined && !held.includes(keyId));
  if (missing === undefined) return;
  const { from, keyId } = missing;
  const has = held.length === 0 ? "no keys" : `only ${held.join(", ")}`;
  const records = named === undefined ? "records" : `records of the log ${named.name}`;
  throw new FatalError(
    "config",
    `${records} from offset ${from} on are encrypted with the key ${keyId}, ` +
      `and this node has ${has}; ` +
      "add the key to the file of encryption.key.file, as the other nodes have it",
  );
}

/** The keys of the records with these offsets. */
function keysBetween(
  keys: readonly KeyInForce[],
  first: number,
  next: number,
): readonly KeyInForce[] {
  return keys.filter(({ from }, at) => {
    const end = keys[at + 1]?.from ?? Number.POSITIVE_INFINITY;
    return Math.max(from, first) < Math.min(end, next);
  });
}

/** Ids of the keys that a segment needs, and `plain` if it has records that are not encrypted. */
export function keysOf(
  keys: readonly KeyInForce[],
  {
    baseOffset,
    file,
    keyId,
    nextOffset,
  }: Pick<SegmentStatus, "file" | "keyId"> & {
    readonly baseOffset: number;
    readonly nextOffset: number;
  },
): readonly string[] {
  const [first] = keys;
  if (first === undefined) return [];
  if (file.endsWith(".compacted")) return [keyId ?? "plain"];
  const isPlain = baseOffset < Math.min(first.from, nextOffset);
  const used = keysBetween(keys, baseOffset, nextOffset);
  return [...(isPlain ? ["plain"] : []), ...used.map(({ keyId }) => keyId)];
}

/** So many bytes are decrypted before other events get their turn: a few milliseconds at most. */
const TURN_BYTES = 256 << 10;
/** What a frame costs, however small it is, in bytes that take as long. */
const FRAME_COST_BYTES = 4 << 10;
/** So many decrypted runs are kept: tails that wait for the same entries all read them at once. */
const MAX_KEPT_RUNS = 4;

/**
 * Decrypts entries for the readers of a node. They take turns, so that many of them together do not
 * block the event loop longer than one does. Those who read the same entries share the result.
 */
export class RunDecrypter {
  readonly #encryption: PayloadCipher | undefined;
  readonly #scheduler: Pick<Scheduler, "defer">;
  readonly #turns = new Sequencer();
  /** What all readers together have decrypted since other events had their turn. */
  #costBytes = 0;
  /** The runs that are being decrypted, and the last ones that were. */
  readonly #runs = new Map<string, Promise<FrameRun>>();
  /** Names of the runs that are decrypted, oldest first. */
  readonly #kept: string[] = [];

  constructor({ encryption, scheduler }: Pick<ReplicaContext, "encryption" | "scheduler">) {
    this.#encryption = encryption;
    this.#scheduler = scheduler;
  }

  /**
   * The same entries as plain frames, for readers, who must not change them.
   * @throws LogError UNAVAILABLE without their key, CORRUPT when they are not what was encrypted
   */
  decrypt(run: FrameRun): Promise<FrameRun> {
    const { byteLength, first, last, prevChain } = run;
    if (byteLength === 0) return Promise.resolve(run);
    // Compaction may split an entry: then the chain tells its frames apart.
    const name = `${first} ${last.index} ${prevChain} ${byteLength}`;
    const known = this.#runs.get(name);
    if (known !== undefined) return known;
    const plain = this.#decrypt(run);
    this.#runs.set(name, plain);
    plain.then(
      () => this.#keep(name),
      () => this.#runs.delete(name),
    );
    return plain;
  }

  #keep(name: string): void {
    this.#kept.push(name);
    if (this.#kept.length > MAX_KEPT_RUNS) this.#runs.delete(this.#kept.shift() ?? "");
  }

  async #decrypt(run: FrameRun): Promise<FrameRun> {
    const [only] = run.chunks;
    const bytes = run.chunks.length === 1 && only !== undefined ? only : Buffer.concat(run.chunks);
    const view = viewOf(bytes);
    // Decrypted frames are shorter.
    const plain = Buffer.allocUnsafe(bytes.length);
    let length = 0;
    let at = 0;
    const takeTurn = async (): Promise<void> => {
      while (at < bytes.length && this.#costBytes < TURN_BYTES) {
        const end = at + frameLengthAt(view, at);
        const isEncrypted = (headerFlagsAt(view, at) & ENCRYPTED_FLAG) !== 0;
        length += this.#write(plain, length, bytes.subarray(at, end), isEncrypted);
        at = end;
      }
      if (this.#costBytes < TURN_BYTES) return;
      this.#costBytes = 0;
      await new Promise<void>((resolve) => this.#scheduler.defer(resolve));
    };
    while (at < bytes.length) await this.#turns.run(takeTurn);
    return { ...run, chunks: [plain.subarray(0, length)], byteLength: length };
  }

  /** Writes `frame` as a plain one. @returns its length */
  #write(into: Uint8Array, at: number, frame: Uint8Array, isEncrypted: boolean): number {
    if (!isEncrypted) {
      into.set(frame, at);
      return frame.length;
    }
    if (this.#encryption === undefined) throw new LogError("UNAVAILABLE", "this node has no keys");
    this.#costBytes += frame.length + FRAME_COST_BYTES;
    return writeDecrypted(into, at, frame, this.#encryption.open(frame));
  }
}
