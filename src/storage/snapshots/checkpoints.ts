import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { Sequencer } from "../../common/promises.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { replaceFile } from "../disk/files.ts";
import { directoryOf, join } from "../disk/layout.ts";
import type { Checkpoint, CheckpointStatus } from "../types.ts";
import {
  checkpointBytes,
  checkpointName,
  faultIn,
  isSameCheckpoint,
  isUnfinishedCheckpoint,
  parseCheckpointName,
  type ReadCheckpoint,
  readCheckpoint,
  unfinishedName,
  writeCheckpoint,
} from "./checkpoint-file.ts";

/** The number of checkpoints that are read concurrently. A long log has one for each segment. */
const LOOKS_AT_ONCE = 16;

/** Whether a checkpoint exists at `index` and is not known to be corrupt. */
export function isIntact(checkpoints: Pick<CheckpointStore, "list">, index: LogIndex): boolean {
  return checkpoints.list().some((one) => one.index === index && one.corruption === undefined);
}

/**
 * Stores the checkpoints in `snapshots/`. A corrupt checkpoint is never reported as missing. The
 * first save creates the directory.
 */
export class CheckpointStore {
  readonly directory: string;
  /**
   * The checkpoint that was last computed for an upload. It is only in memory. Without it, each of
   * many waiting uploads would replay the log from its start.
   */
  derived: Checkpoint | undefined;
  readonly #fileSystem: FileSystem;
  readonly #known = new Map<LogIndex, CheckpointStatus>();
  /** Runs one job at a time, so that no file is deleted while it is being read. */
  readonly #jobs = new Sequencer();
  #failure: { readonly cause: unknown } | undefined;

  private constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem;
    this.directory = directory;
  }

  /**
   * Verifies every checkpoint, and deletes the files that interrupted saves have left.
   * @param notes Receives one sentence for each problem that was found.
   */
  static async open(
    fileSystem: FileSystem,
    directory: string,
    notes: string[],
  ): Promise<CheckpointStore> {
    const store = new CheckpointStore(fileSystem, directory);
    const names = await fileSystem.list(directory);
    if (names === undefined) return store;

    const indexes = names.flatMap((name) => parseCheckpointName(name) ?? []);
    for (let at = 0; at < indexes.length; at += LOOKS_AT_ONCE) {
      const some = indexes.slice(at, at + LOOKS_AT_ONCE);
      const looks = await Promise.all(some.map((index) => store.#readAndCheck(index)));
      for (const [of, { found }] of looks.entries()) {
        const corruption = faultIn(found);
        const path = store.#path(some[of] as LogIndex);
        if (corruption !== undefined) {
          notes.push(`${path}: ${corruption}; kept until it can be written again`);
        }
      }
    }

    for (const name of names.filter(isUnfinishedCheckpoint)) {
      await fileSystem.unlink(join(directory, name));
      notes.push(`removed ${join(directory, name)}: a checkpoint that was not finished`);
    }

    // The hard state is about to rely on these file names and on the directory's name. Sync them,
    // because they may exist only in the page cache.
    await fileSystem.syncDirectory(directory);
    await fileSystem.syncDirectory(directoryOf(directory));
    return store;
  }

  /** Lists the checkpoints, oldest first. */
  list(): readonly CheckpointStatus[] {
    return [...this.#known.values()].sort((a, b) => a.index - b.index);
  }

  /** Reads the newest intact checkpoint with an index of at most `atMost`. */
  newest(atMost: LogIndex): Promise<Checkpoint | undefined> {
    return this.#jobs.run(async () => {
      for (const { index } of [...this.list()].reverse()) {
        if (index > atMost) continue;
        const { found } = await this.#readAndCheck(index);
        if (found.kind === "valid") return found.checkpoint;
      }
      return undefined;
    });
  }

  /**
   * Reads the checkpoint at `index`. Returns undefined if there is none.
   * @throws LogError CORRUPT with the file's name, if the checkpoint is corrupt.
   */
  read(index: LogIndex): Promise<Checkpoint | undefined> {
    return this.#jobs.run(async () => {
      if (!this.#known.has(index)) return undefined;
      const { found } = await this.#intact(index);
      return found.kind === "valid" ? found.checkpoint : undefined;
    });
  }

  /**
   * Returns the verified bytes of a checkpoint file, which InstallSnapshot sends.
   * @throws LogError CORRUPT if the file is corrupt, or UNAVAILABLE if it does not exist.
   */
  readFile(index: LogIndex): Promise<Uint8Array> {
    return this.#jobs.run(async () => {
      if (this.#known.has(index)) return (await this.#intact(index)).bytes;
      throw new LogError("UNAVAILABLE", `${this.#path(index)}: absent; a newer one is there`);
    });
  }

  /** Saves a checkpoint durably. Replaces a corrupt checkpoint with the same index. */
  save(checkpoint: Checkpoint): Promise<void> {
    return this.#jobs.run(() => this.#writing(() => this.#save(checkpoint)));
  }

  /**
   * Deletes the checkpoints for which `keeps` returns false. A corrupt checkpoint stays until a
   * save replaces it, or until it lies before `logStart`, where none will.
   */
  prune(keeps: (index: LogIndex) => boolean, logStart = 0): Promise<void> {
    return this.#jobs.run(() => this.#writing(() => this.#prune(keeps, logStart)));
  }

  /** Waits for all pending jobs. */
  close(): Promise<void> {
    return this.#jobs.run(() => Promise.resolve());
  }

  #path(index: LogIndex): string {
    return join(this.directory, checkpointName(index));
  }

  async #readAndCheck(index: LogIndex): Promise<ReadCheckpoint> {
    const read = await readCheckpoint(this.#fileSystem, this.#path(index), index);
    this.#know(index, read.bytes.length, faultIn(read.found));
    return read;
  }

  #know(index: LogIndex, bytes: number, corruption: string | undefined): void {
    this.#known.set(index, { file: checkpointName(index), index, bytes, corruption });
  }

  async #intact(index: LogIndex): Promise<ReadCheckpoint> {
    const read = await this.#readAndCheck(index);
    const corruption = faultIn(read.found);
    if (corruption === undefined) return read;
    const place = `${this.#path(index)}: ${corruption}`;
    throw new LogError("CORRUPT", `${place}; next: nothing, the node writes it again when it can`);
  }

  async #save(checkpoint: Checkpoint): Promise<void> {
    const { index } = checkpoint.start.last;
    if (this.#known.has(index)) {
      const { found } = await this.#readAndCheck(index);
      if (found.kind === "valid" && isSameCheckpoint(found.checkpoint, checkpoint)) return;
    }

    const fileSystem = this.#fileSystem;
    await fileSystem.makeDirectory(this.directory);
    const path = this.#path(index);
    await replaceFile(fileSystem, path, unfinishedName(path), (file) =>
      writeCheckpoint(file, checkpoint),
    );
    this.#know(index, checkpointBytes(checkpoint), undefined);
  }

  async #prune(keeps: (index: LogIndex) => boolean, logStart: number): Promise<void> {
    const going = this.list().filter(({ index, corruption }) =>
      corruption === undefined ? !keeps(index) : index < logStart,
    );
    for (const { index } of going) {
      this.#known.delete(index);
      await this.#fileSystem.unlink(this.#path(index));
    }
    if (going.length > 0) await this.#fileSystem.syncDirectory(this.directory);
  }

  /** Runs a write. After one write has failed, every later write fails too. */
  async #writing(work: () => Promise<void>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    try {
      await work();
    } catch (cause) {
      this.#failure = { cause };
      throw cause;
    }
  }
}
