import { CLUSTER_VERSION } from "../../../common/cluster-version.ts";
import { FatalError, LogError } from "../../../common/errors.ts";
import { DEFAULT_LOG, type LogId, sequenceOf } from "../../../common/log-id.ts";
import type { Cancel } from "../../../common/ports.ts";
import { sizeText } from "../../../common/text/event-text.ts";
import { isBackupFile } from "../../../storage/backup/backup-folder.ts";
import type { IncomingDirectories } from "../../../storage/backup/incoming-directories.ts";
import { IoError, isNoRoom } from "../../../storage/disk/file-system.ts";
import type { DirectorySpace } from "../../../storage/disk/reserve.ts";
import type { NamedDirectories } from "../../../storage/named-directories.ts";
import type {
  ReceiveLogResponse,
  WireIncomingLog,
  WriteFileRequest,
} from "../../../wire/messages/admin-messages.ts";
import type { LocalLog } from "../../local-log.ts";
import type { IncomingApi } from "../../node-api.ts";
import { type IncomingPartition, keyPrefixOf, partitionsOfIncoming } from "./incoming-log.ts";

/** Files that no log has claimed are deleted when no call has used them for this long. */
export const UNCLAIMED_MS = 86_400_000;
const SWEEP_EVERY_MS = 3_600_000;

/**
 * Receives the files of restored and copied logs on this node
 * (docs/internals/logs.md#a-log-that-begins-with-files).
 */
export class IncomingLogs implements IncomingApi {
  readonly #defaultLog: LocalLog;
  readonly #named: NamedDirectories;
  readonly #directories: IncomingDirectories;
  readonly #space: DirectorySpace;
  /** When each directory was last used, or first seen by this process. */
  readonly #usedMs = new Map<string, number>();
  #cancelSweep: Cancel | undefined;
  #isStarted = false;

  constructor(defaultLog: LocalLog, named: NamedDirectories, space: DirectorySpace) {
    this.#defaultLog = defaultLog;
    this.#named = named;
    this.#directories = named.incoming;
    this.#space = space;
  }

  /** The number of directories that wait for their logs. */
  get count(): number {
    return this.#directories.steps.size;
  }

  /** Call it when the directories on the disk are known. */
  start(): void {
    this.#isStarted = true;
    for (const key of this.#directories.steps.keys()) this.#use(key);
  }

  stop(): void {
    this.#isStarted = false;
    this.#cancelSweep?.();
  }

  /** The logs that exist need the space more than one that has not arrived yet. */
  diskIsLow(): void {
    if (this.#isStarted && this.count > 0) this.#discard((_, step) => step === "receiving");
  }

  receive(log: WireIncomingLog, onlyChecks: boolean): Promise<ReceiveLogResponse["partitions"]> {
    return this.#serve(async () => {
      const partitions = partitionsOfIncoming(log);
      const keys = partitions.flatMap(({ files }) => files?.key ?? []);
      const isPublished = this.#catalogue.some(({ origin }) => keys.includes(origin?.key ?? ""));
      if (isPublished) return partitions.map(() => ({ key: "", step: "staged" }));

      this.#checkSupport(log, partitions);
      if (onlyChecks) {
        await this.#checkRoom(log.name, partitions);
        return [];
      }

      await this.#directories.discard((key, step) => isOutdated(log.name, keys, key, step));
      await this.#named.createList();
      const steps: { key: string; step: string }[] = [];
      for (const { files } of partitions) {
        if (files !== undefined) this.#use(files.key);
        const step = files && (await this.#directories.advance(files.key, files.completion));
        steps.push({ key: files?.key ?? "", step: step ?? "staged" });
      }
      return steps;
    });
  }

  write({ content, file, key, name, position }: WriteFileRequest): Promise<number> {
    return this.#serve(async () => {
      const isOwn = key.startsWith(keyPrefixOf(name));
      if (!isOwn || !isBackupFile(file) || position + content.length > file.bytes) {
        throw new LogError("INVALID_ARGUMENT", `the log ${name} has no file with this piece`, {
          hint: "ReceiveLog gives the key",
        });
      }
      if (!(await this.#space.hasRoomFor(content.length))) {
        this.diskIsLow();
        throw this.#noRoom(name);
      }

      const next = await this.#directories.write(key, file, position, content);
      if (next === undefined) {
        const why = `another command may be sending the log ${name}`;
        throw new LogError("UNAVAILABLE", `${this.#nodeId} does not wait for this file: ${why}`, {
          hint: "call ReceiveLog again",
        });
      }
      this.#use(key);
      return next;
    });
  }

  /** Whether this node has all files of these partitions. */
  hasStaged(partitions: readonly IncomingPartition[]): Promise<boolean> {
    return this.#serve(async () => {
      for (const key of partitions.flatMap(({ files }) => files?.key ?? [])) {
        if (!(await this.#directories.isStaged(key))) return false;
        this.#use(key);
      }
      return true;
    });
  }

  get hasKeys(): boolean {
    return this.#defaultLog.context.encryption !== undefined;
  }

  decryptName(text: string, hash: string, cipherId: LogId = DEFAULT_LOG.id): string | undefined {
    return this.#defaultLog.context.encryption?.forLog(cipherId).decryptName(text, hash);
  }

  get #nodeId(): string {
    return this.#defaultLog.nodeId;
  }

  get #catalogue() {
    return this.#defaultLog.replica().state.catalogue.logs;
  }

  /** A node that opened a log which it cannot read would halt at every start. */
  #checkSupport(log: WireIncomingLog, partitions: readonly IncomingPartition[]): void {
    const { encryption, remoteStore } = this.#defaultLog.context;
    if (log.clusterVersion > CLUSTER_VERSION) {
      throw new LogError(
        "INVALID_ARGUMENT",
        `the log needs cluster version ${log.clusterVersion}, which ${this.#nodeId} does not know`,
        { hint: "start a newer Balsa there" },
      );
    }

    const keyId = log.keyIds.find((id) => encryption?.keyIds.includes(id) !== true);
    if (keyId !== undefined) throw lackedKey(keyId, `${this.#nodeId} lacks it`);

    if (remoteStore === undefined && partitions.some((one) => one.settings.remoteStorageEnable)) {
      throw new LogError(
        "INVALID_ARGUMENT",
        `the log has remote.storage.enable, and ${this.#nodeId} has no remote storage`,
        { hint: "set remote.storage.location on every node first" },
      );
    }
  }

  async #checkRoom(name: string, partitions: readonly IncomingPartition[]): Promise<void> {
    const { steps } = this.#directories;
    const keys = partitions.flatMap(({ files }) => files?.key ?? []);
    const left = partitions.filter(
      ({ files }) => (steps.get(files?.key ?? "") ?? "receiving") === "receiving",
    );
    let bytes = left.reduce((sum, one) => sum + one.bytes, 0);
    // Each segment gets an index file.
    const count = left.reduce((sum, { files }) => sum + 2 * (files?.completion.files ?? 0), 0);
    if (await this.#space.hasRoomFor(bytes, count)) return;

    // The files of earlier attempts are either kept or replaced.
    for (const [key, step] of steps) {
      const isReused = keys.includes(key) || isOutdated(name, keys, key, step);
      if (isReused) bytes -= await this.#directories.bytesOf(key);
    }
    if (!(await this.#space.hasRoomFor(bytes, count))) throw this.#noRoom(name, bytes);
  }

  #noRoom(name: string, bytes?: number): LogError {
    const size = bytes === undefined ? "" : `, which needs ${sizeText(Math.max(0, bytes))}`;
    const message = `the disk of ${this.#nodeId} has too little space for the log ${name}${size}`;
    return new LogError("STORAGE_FULL", message, {
      hint: "free some space there; `balsa status` shows how much each node has",
    });
  }

  #use(key: string): void {
    const { clock, scheduler } = this.#defaultLog.context;
    this.#usedMs.set(key, clock.nowMs());
    if (this.#isStarted) this.#cancelSweep ??= scheduler.after(SWEEP_EVERY_MS, () => this.#sweep());
  }

  #sweep(): void {
    const { clock, scheduler } = this.#defaultLog.context;
    for (const key of this.#usedMs.keys()) {
      if (!this.#directories.steps.has(key)) this.#usedMs.delete(key);
    }
    this.#cancelSweep =
      this.count === 0 ? undefined : scheduler.after(SWEEP_EVERY_MS, () => this.#sweep());

    // A node whose disk is nearly full opens a new log only later.
    const { created, logs } = this.#named.list;
    const isAwaited = (key: string): boolean =>
      this.#catalogue.some(
        ({ id, origin }) =>
          origin?.key === key && (logs.get(id) === "creating" || sequenceOf(id) > created),
      );
    const isOld = (key: string): boolean =>
      clock.nowMs() - (this.#usedMs.get(key) ?? 0) >= UNCLAIMED_MS;
    this.#discard((key) => isOld(key) && !isAwaited(key));
  }

  #discard(isUnwanted: Parameters<IncomingDirectories["discard"]>[0]): void {
    this.#directories.discard(isUnwanted).catch(this.#defaultLog.unexpected);
  }

  /** No log uses these files yet, so their errors fail the call and do not halt the node. */
  async #serve<T>(work: () => Promise<T>): Promise<T> {
    const nodeId = this.#nodeId;
    if (!this.#isStarted) throw new LogError("UNAVAILABLE", `${nodeId} is starting or stopping`);
    try {
      return await work();
    } catch (thrown) {
      if (!(thrown instanceof FatalError)) throw thrown;
      if (isNoRoom(thrown)) this.diskIsLow();

      const code = isNoRoom(thrown) ? "STORAGE_FULL" : "CORRUPT";
      const why = thrown instanceof IoError ? thrown.fact : thrown.message;
      throw new LogError(this.#isStarted ? code : "CLOSED", `${nodeId} cannot store it: ${why}`, {
        hint: "check the disk of that node, and repeat the command",
      });
    }
  }
}

/** @param who says which node lacks the key */
export function lackedKey(keyId: string, who: string): LogError {
  return new LogError("INVALID_ARGUMENT", `the log needs the encryption key ${keyId}, and ${who}`, {
    hint: "put the key first in the file of encryption.key.file on every node, and restart them",
  });
}

/**
 * Whether a directory has an unfinished attempt to send other files for the same name. A staged one
 * stays, because its log may be published at any moment.
 */
function isOutdated(name: string, keys: readonly string[], key: string, step: string): boolean {
  return step === "receiving" && key.startsWith(keyPrefixOf(name)) && !keys.includes(key);
}
