import { LogIndex, type Term } from "../../../common/brand.ts";
import { FIRST_CLUSTER_VERSION } from "../../../common/cluster-version.ts";
import { FatalError, LogError } from "../../../common/errors.ts";
import { type Frame, FRAME_HEADER_BYTES } from "../../../common/frame.ts";
import type { Configuration, EntryId, LogTerms } from "../../../raft/types.ts";
import {
  checkControl,
  decodeStateImage,
  encodeStateImage,
  type LogOrigin,
  LogState,
  type StateImage,
} from "../../../statemachine/log-state.ts";
import { configurationIn } from "../../../statemachine/members.ts";
import { newestInLog } from "../../../storage/recovery/recover-log.ts";
import type { WriteAheadLog } from "../../../storage/log/write-ahead-log.ts";
import { encodeCheckpoint } from "../../../storage/snapshots/checkpoint-file.ts";
import { type CheckpointStore, isIntact } from "../../../storage/snapshots/checkpoints.ts";
import type {
  Checkpoint,
  CheckpointStatus,
  DiskIdentity,
  LogStart,
  SegmentStatus,
} from "../../../storage/types.ts";
import type { ReplicaContext } from "../replica-context.ts";

/**
 * Saves a checkpoint at the end of every segment that is both sealed and applied. Only then is the
 * whole segment durable and committed.
 */
export class Checkpointer {
  readonly #context: ReplicaContext;
  readonly #saved: (durationMs: number) => void;
  /** The states at the ends of segments that are not sealed yet. */
  readonly #waiting = new Map<LogIndex, StateImage>();
  #saving: Promise<unknown> = Promise.resolve();
  #stopped = false;

  /** @param saved called when a checkpoint is durable, with the time that it took */
  constructor(context: ReplicaContext, saved: (durationMs: number) => void) {
    this.#context = context;
    this.#saved = saved;
  }

  /**
   * Receives the state at `index`, the end of a segment, and saves it once the segment is sealed.
   */
  captured(index: LogIndex, image: StateImage): void {
    const { directory, log } = this.#context;
    if (isIntact(directory.checkpoints, index)) return;
    this.#waiting.set(index, image);
    const segment = log.segmentEndingAt(index);
    if (segment?.state === "sealed") this.sealed(segment);
  }

  sealed(segment: SegmentStatus): void {
    const { lastIndex } = segment;
    const image = this.#waiting.get(lastIndex);
    if (image === undefined) return;
    this.#waiting.delete(lastIndex);
    this.save(segment, image).catch(this.#context.fail);
  }

  /**
   * Drops the waiting states up to `index`. A snapshot has replaced their segments, which will
   * never be sealed.
   */
  replaced(index: number): void {
    for (const end of [...this.#waiting.keys()]) if (end <= index) this.#waiting.delete(end);
  }

  stop(): void {
    this.#stopped = true;
    this.#waiting.clear();
  }

  /**
   * Saves the state at the end of `segment` and resolves when it is durable. Saves run in order.
   */
  save(segment: SegmentStatus, image: StateImage): Promise<void> {
    const { directory, log, clock } = this.#context;
    const done = this.#saving.then(async () => {
      const start = startAfter(log, segment);
      // A snapshot may have replaced the segment meanwhile.
      if (this.#stopped || start === undefined) return;
      const sinceMs = clock.nowMs();
      await directory.checkpoints.save({ start, state: encodeStateImage(image) });
      this.#saved(clock.nowMs() - sinceMs);
    });
    this.#saving = done.catch(() => undefined);
    return done;
  }
}

/**
 * Returns the bytes of the checkpoint file for the state before a segment of the log. The result is
 * empty if the segment begins with entry 1.
 * @throws LogError CORRUPT if an entry that is needed to compute the state is corrupt
 */
export async function checkpointBefore(
  context: Pick<ReplicaContext, "directory" | "log">,
  segment: SegmentStatus,
): Promise<Uint8Array> {
  const { directory, log } = context;
  const { firstIndex } = segment;
  const { checkpoints, identity } = directory;
  const index = LogIndex(firstIndex - 1);
  if (index === 0) return new Uint8Array(0);
  if (isIntact(checkpoints, index)) return checkpoints.readFile(index);
  const { start: logStart } = log;
  const image = await deriveImage(log, checkpoints, originOf(identity.current), index);
  // The cleaner may have deleted segments meanwhile, whose entries would be missing in the image.
  if (log.start !== logStart) return checkpointBefore(context, segment);
  const before = log.segmentEndingAt(index);
  const start = before && startAfter(log, before);
  if (start !== undefined) return encodeCheckpoint({ start, state: encodeStateImage(image) });
  throw new LogError("UNAVAILABLE", `entry ${index} has left the log`);
}

/** Returns the log start after `segment`, or undefined if the segment's end has left the log. */
function startAfter(log: WriteAheadLog, segment: SegmentStatus): LogStart | undefined {
  const { lastIndex: index, nextOffset, lastTimestamp } = segment;
  const term = termAt(log.terms(), index);
  const chain = log.chainAt(index);
  if (term === undefined || index <= log.start.last.index) return undefined;
  if (chain === undefined)
    throw new LogError("UNAVAILABLE", `the chain of entry ${index} is not available`);
  return { last: { index, term }, nextOffset, chain, timestamp: lastTimestamp };
}

/** Returns the state before the log's first entry: the initial voters and cluster version. */
export function originOf({ cluster }: DiskIdentity): LogOrigin {
  const { voters = [], initialVersion: clusterVersion = FIRST_CLUSTER_VERSION } = cluster ?? {};
  return { voters, clusterVersion };
}

/**
 * Computes the state after the committed entry at `index`, from the newest intact checkpoint before
 * it and the control entries in between. Only the newest checkpoints are kept, so the
 * checkpoint for a new log start is computed when it is needed.
 * @throws LogError CORRUPT if one of those entries is corrupt, or if there is no checkpoint
 */
export async function deriveImage(
  log: WriteAheadLog,
  store: CheckpointStore,
  origin: LogOrigin,
  index: LogIndex,
): Promise<StateImage> {
  const start = log.start.last.index;
  const newest = await store.newest(index);
  const base = newest !== undefined && newest.start.last.index >= start ? newest : undefined;
  if (base === undefined && start > 0)
    throw new LogError("CORRUPT", `there is no intact checkpoint between ${start} and ${index}`);
  const state = base === undefined ? new LogState(origin) : stateAt(base);
  const leftOut: LogIndex[] = [];
  for await (const frame of changesBehind(log, state, leftOut, index)) state.apply(frame);
  const torn = leftOut.find((at) => at <= index);
  if (torn === undefined) return state.image();
  throw new LogError("CORRUPT", `entry ${torn} is corrupt, and may change the state`);
}

/** What a starting node reads from its checkpoints and its log. */
export interface RestoredState {
  readonly state: LogState;
  /** The last entry of the newest intact checkpoint. It is committed, and applied in `state`. */
  readonly committed: EntryId | undefined;
  /** The entries after `committed` that change more than the high watermark, in order. */
  readonly changes: readonly Frame[];
  /** The configuration in effect at `committed`, followed by those in all later entries. */
  readonly configurations: readonly Configuration[];
  /** The corrupt entries after `committed` that may change the membership. */
  readonly unread: readonly LogIndex[];
  /**
   * The states at the ends of segments whose checkpoint is corrupt or missing, to be saved again.
   */
  readonly captured: readonly { readonly index: LogIndex; readonly image: StateImage }[];
  readonly corrupt: readonly CheckpointStatus[];
}

/**
 * Restores the state from the newest intact checkpoint. The entries that it covers are committed
 * and are not replayed. If an older checkpoint is corrupt, the replay begins before that one, so
 * that it can be written again.
 * @throws FatalError("corruption") if the log's start is deleted and no checkpoint has its state
 */
export async function restoreState(
  log: WriteAheadLog,
  store: CheckpointStore,
  origin: LogOrigin,
): Promise<RestoredState> {
  const start = log.start.last.index;
  // This ignores the checkpoint of a snapshot whose installation had not begun before a crash.
  const newest = await newestInLog(store, log);
  const corrupt = store.list().filter(({ corruption }) => corruption !== undefined);
  if (newest === undefined && start > 0) throw lost(start, store.directory, corrupt);
  const base = newest && (await replayFrom(log, store, newest, corrupt));
  const replayedTo = newest?.start.last.index ?? LogIndex(0);
  let state = base === undefined ? new LogState(origin) : stateAt(base);
  let behind = await allChangesBehind(log, state);
  if (newest !== undefined && behind.leftOut.some((index) => index <= replayedTo)) {
    // The replay found more corruption. The newest checkpoint does not need those entries.
    state = stateAt(newest);
    behind = await allChangesBehind(log, state);
  }
  const { changes } = behind;
  const captured = replay(log, state, changes, replayedTo);
  if (newest !== undefined) state.advance(replayedTo, newest.start.nextOffset);
  const open = changes.filter(({ header }) => header.index > replayedTo);
  const unread: LogIndex[] = [];
  for (const index of behind.leftOut)
    if (index > replayedTo && (await mayNameMembers(log, index))) unread.push(index);
  return {
    state,
    captured,
    corrupt,
    committed: newest?.start.last,
    changes: open,
    configurations: [state.configuration, ...open.map(configurationIn)].filter(
      (configuration) => configuration !== undefined,
    ),
    unread,
  };
}

/**
 * Whether a corrupt entry may be a configuration. If its header is unreadable, its index entry is
 * used to decide.
 */
async function mayNameMembers(log: WriteAheadLog, index: LogIndex): Promise<boolean> {
  const type = await log.entryType(index);
  if (type !== undefined) return type === "config";
  const { length, recordCount = 0 } = (await log.locateEntry(index)) ?? {};
  return recordCount === 0 && length !== FRAME_HEADER_BYTES;
}

interface Changes {
  readonly changes: readonly Frame[];
  /** Corrupt entries that may have changed the state, too. */
  readonly leftOut: readonly LogIndex[];
}

/**
 * Yields the entries up to `upTo` that change the given state and are not applied in it yet.
 * Corrupt entries, which might change the state too, are added to `leftOut`.
 */
async function* changesBehind(
  log: WriteAheadLog,
  { appliedIndex, cursors, queues }: LogState,
  leftOut: LogIndex[],
  upTo: LogIndex,
): AsyncGenerator<Frame, void, undefined> {
  const from = LogIndex(appliedIndex + 1);
  const note = (index: LogIndex) => void leftOut.push(index);
  // Data entries change the state only once the log has a cursor or a queue. A corrupt entry may
  // have created one.
  const hadNames = cursors.lastEpoch > 0 || queues.lastId > 0;
  const found = hadNames ? undefined : await changesWithoutNames(log, from, upTo, note);
  if (found !== undefined && leftOut.length === 0) return yield* found;
  for await (const frame of log.stateFrames(from, note)) {
    if (frame.header.index > upTo) return;
    yield frame;
  }
}

/**
 * Reads the entries without records one by one. Returns undefined as soon as one creates a cursor
 * or a queue, because then there may be very many.
 */
async function changesWithoutNames(
  log: WriteAheadLog,
  from: LogIndex,
  upTo: LogIndex,
  leftOut: (index: LogIndex) => void,
): Promise<readonly Frame[] | undefined> {
  const found: Frame[] = [];
  for await (const frame of log.nonDataFrames(from, leftOut)) {
    if (frame.header.index > upTo) break;
    if (opensName(frame)) return undefined;
    found.push(frame);
  }
  return found;
}

function opensName(frame: Frame): boolean {
  const { control } = checkControl(frame) ?? {};
  return control === "open" || control === "createQueue";
}

async function allChangesBehind(log: WriteAheadLog, state: LogState): Promise<Changes> {
  const changes: Frame[] = [];
  const leftOut: LogIndex[] = [];
  const { index } = log.tail.last;
  for await (const frame of changesBehind(log, state, leftOut, index)) changes.push(frame);
  return { changes, leftOut: [...new Set(leftOut)] };
}

/** The state that a checkpoint holds. */
function stateAt({ start, state }: Checkpoint): LogState {
  const { last, nextOffset } = start;
  return LogState.restore(decodeStateImage(state), { index: last.index, nextOffset });
}

/**
 * Returns the checkpoint at which the replay begins. That is the intact checkpoint before the
 * oldest corrupt one if the entries after it are intact, and otherwise `newest`.
 */
async function replayFrom(
  log: WriteAheadLog,
  store: CheckpointStore,
  newest: Checkpoint,
  corrupt: readonly CheckpointStatus[],
): Promise<Checkpoint | undefined> {
  const start = log.start.last.index;
  const until = newest.start.last.index;
  const oldest = corrupt.find(({ index }) => index > start && index < until);
  if (oldest === undefined) return newest;
  const older = notBefore(await store.newest(LogIndex(oldest.index - 1)), start);
  if (older === undefined && start > 0) return newest;
  const from = older?.start.last.index ?? 0;
  const torn = log.faulty.some(({ index }) => index > from && index <= until);
  return torn ? newest : older;
}

/** Applies the entries up to `upTo`; returns the states at the ends of segments on the way. */
function replay(
  log: WriteAheadLog,
  state: LogState,
  changes: readonly Frame[],
  upTo: LogIndex,
): RestoredState["captured"] {
  const captured: { index: LogIndex; image: StateImage }[] = [];
  const from = state.appliedIndex;
  let at = 0;
  const applyUpTo = (index: LogIndex) => {
    for (; at < changes.length; at++) {
      const change = changes[at];
      if (change === undefined || change.header.index > index) break;
      state.apply(change);
    }
  };
  for (const { lastIndex: index, state: kind } of log.segments()) {
    if (index <= from || index >= upTo || kind !== "sealed") continue;
    applyUpTo(index);
    captured.push({ index, image: state.image() });
  }
  applyUpTo(upTo);
  return captured;
}

function notBefore(found: Checkpoint | undefined, start: LogIndex): Checkpoint | undefined {
  return found !== undefined && found.start.last.index >= start ? found : undefined;
}

function lost(
  start: LogIndex,
  directory: string,
  corrupt: readonly CheckpointStatus[],
): FatalError {
  const files = corrupt
    .map(({ file, corruption }) => `${directory}/${file} (${corruption})`)
    .join(", ");
  return new FatalError(
    "corruption",
    `the log begins after entry ${start} and no checkpoint from there on is intact: ` +
      `${files === "" ? `${directory} has none` : files}; copy one of the same name from that ` +
      "folder of another node, or wipe this node, which deletes its copy of every log, and let " +
      "the leaders send it snapshots (docs/guide/troubleshooting.md)",
  );
}

/**
 * Returns the term of the entry at `index`, which may also be the entry just before the log start.
 */
export function termAt({ prev, runs }: LogTerms, index: LogIndex): Term | undefined {
  if (index === prev.index) return prev.term;
  let last: number = prev.index;
  for (const { term, count } of runs) {
    last += count;
    if (index > prev.index && index <= last) return term;
  }
  return undefined;
}
