import { LogError } from "../../common/errors.ts";
import type { Clock, Scheduler } from "../../common/ports.ts";
import { Sequencer } from "../../common/promises.ts";
import { systemClock } from "../../common/system-ports.ts";
import { type File, type FileSystem, isAbsent, withFile } from "../disk/file-system.ts";
import { readAt, removeIfPresent, replaceFile } from "../disk/files.ts";
import { directoryOf, join } from "../disk/layout.ts";

/**
 * Where old segments are kept. All nodes use the same one. A name is written once, and never again
 * after it was deleted. Any call may fail, or never answer. `signal` says that nobody waits for the
 * call any more.
 */
export interface RemoteStore {
  /** For messages; without credentials. */
  readonly place: string;
  /** Stores an object of `bytes`. It may exist afterwards although this rejects. */
  put(
    name: string,
    content: AsyncIterable<Uint8Array>,
    bytes: number,
    signal?: AbortSignal,
  ): Promise<void>;
  /** `length` bytes from `position`, fewer only at the end. Absent: there is no such object. */
  get(
    name: string,
    position: number,
    length: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined>;
  /** Also resolves when there is no such object. */
  delete(name: string, signal?: AbortSignal): Promise<void>;
  /** The names in the folder of one log, without those in the folders below it. */
  list(folder: string, signal?: AbortSignal): Promise<readonly string[]>;
}

/** A store that has not answered by then counts as away. */
const ANSWER_MS = 10_000;

/** A call to a share that works is faster. */
const HANGS_MS = 1000;

/** An object gets its name when it is complete. */
const PART = ".part";

/**
 * Keeps objects as files in a folder that all nodes share. It is never created: in a share that is
 * not mounted it does not exist, and nothing may be written in its place.
 */
export class FolderStore implements RemoteStore {
  readonly place: string;
  readonly #calls: ShareCalls;
  readonly #fileSystem: FileSystem;

  constructor(fileSystem: FileSystem, place: string, clock: Pick<Clock, "nowMs"> = systemClock) {
    this.#calls = new ShareCalls(clock);
    this.#fileSystem = oneAtATime(fileSystem, this.#calls);
    this.place = place;
  }

  /** Whether a thread of this process seems to be blocked. */
  get hangs(): boolean {
    return this.#calls.lastsMs > HANGS_MS;
  }

  async put(name: string, content: AsyncIterable<Uint8Array>): Promise<void> {
    const path = join(this.place, name);
    await this.#needFolder();
    await this.#fileSystem.makeDirectory(directoryOf(path));
    await replaceFile(this.#fileSystem, path, path + PART, (file) => write(content, file));
  }

  async get(name: string, position: number, length: number): Promise<Uint8Array | undefined> {
    const path = join(this.place, name);
    try {
      return await withFile(this.#fileSystem, path, "read", async (file) => {
        const heldBytes = Math.max(0, (await file.size()) - position);
        return readAt(file, position, Math.min(length, heldBytes));
      });
    } catch (thrown) {
      if (!isAbsent(thrown)) throw thrown;
      await this.#needFolder();
      return undefined;
    }
  }

  async delete(name: string): Promise<void> {
    const path = join(this.place, name);
    await this.#needFolder();
    if ((await this.#fileSystem.list(directoryOf(path))) === undefined) return;
    // Without its unfinished file, an upload that still runs cannot complete.
    for (const one of [path + PART, path]) await removeIfPresent(this.#fileSystem, one);
    await this.#fileSystem.syncDirectory(directoryOf(path));
  }

  async list(folder: string): Promise<readonly string[]> {
    await this.#needFolder();
    const names = (await this.#fileSystem.list(join(this.place, folder))) ?? [];
    return names.map((name) => `${folder}/${name.replace(PART, "")}`);
  }

  async #needFolder(): Promise<void> {
    if ((await this.#fileSystem.list(this.place)) === undefined)
      throw new Error("there is no such folder; mount the share, or create the folder in it");
  }
}

/**
 * A share that hangs blocks a thread for each call under way, and the node's own disk needs those
 * threads: so there is only one such call.
 */
class ShareCalls {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #calls = new Sequencer();
  #startedMs = Number.POSITIVE_INFINITY;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** How long the call under way lasts. */
  get lastsMs(): number {
    return this.#clock.nowMs() - this.#startedMs;
  }

  /** After a call that hung, those behind it fail: nobody waits for them any more. */
  run<T>(call: () => Promise<T>): Promise<T> {
    const endMs = this.#clock.nowMs() + ANSWER_MS;
    return this.runAnyway(async () => {
      if (this.#clock.nowMs() > endMs) throw new Error("the share did not answer in time");
      return call();
    });
  }

  runAnyway<T>(call: () => Promise<T>): Promise<T> {
    return this.#calls.run(async () => {
      this.#startedMs = this.#clock.nowMs();
      try {
        return await call();
      } finally {
        this.#startedMs = Number.POSITIVE_INFINITY;
      }
    });
  }
}

function oneAtATime(beneath: FileSystem, calls: ShareCalls): FileSystem {
  const fileOf = (file: File): File => ({
    path: file.path,
    size: () => calls.run(() => file.size()),
    read: (into, position) => calls.run(() => file.read(into, position)),
    write: (chunks, position) => calls.run(() => file.write(chunks, position)),
    writeAndSync: (chunks, position) => calls.run(() => file.writeAndSync(chunks, position)),
    sync: () => calls.run(() => file.sync()),
    truncate: (length) => calls.run(() => file.truncate(length)),
    close: () => calls.runAnyway(() => file.close()),
  });
  return {
    open: (path, mode) => calls.run(async () => fileOf(await beneath.open(path, mode))),
    list: (path) => calls.run(() => beneath.list(path)),
    makeDirectory: (path) => calls.run(() => beneath.makeDirectory(path)),
    rename: (from, to) => calls.run(() => beneath.rename(from, to)),
    unlink: (path) => calls.run(() => beneath.unlink(path)),
    removeDirectory: (path) => calls.run(() => beneath.removeDirectory(path)),
    syncDirectory: (path) => calls.run(() => beneath.syncDirectory(path)),
    freeBytes: (path) => calls.run(() => beneath.freeBytes(path)),
    lock: (directory) => calls.run(() => beneath.lock(directory)),
  };
}

async function write(content: AsyncIterable<Uint8Array>, file: File): Promise<void> {
  let position = 0;
  for await (const chunk of content) {
    await file.write([chunk], position);
    position += chunk.length;
  }
}

/** An upload may be slower: so many bytes in a millisecond, and it is in time. */
const SLOWEST_UPLOAD = 256;

/** After this time an upload is given up. */
export function uploadMs(bytes: number): number {
  return ANSWER_MS + Math.ceil(bytes / SLOWEST_UPLOAD);
}

/** The same store, whose calls end in time, and fail with a LogError that names the place. */
export function withDeadlines(store: RemoteStore, scheduler: Scheduler): RemoteStore {
  const { place } = store;
  const within = <T>(ms: number, call: (signal: AbortSignal) => Promise<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      const fail = (why: string, cause?: unknown) =>
        reject(
          new LogError("UNAVAILABLE", `the remote storage ${place} ${why}`, {
            hint: "newer records can be read; try again later for older ones",
            cause,
          }),
        );
      const late = new AbortController();
      const cancel = scheduler.after(ms, () => {
        fail(`did not answer within ${ms / 1000} seconds`);
        // A call that hangs would keep one of the store's few connections for ever.
        late.abort();
      });
      call(late.signal)
        .finally(cancel)
        .then(resolve, (thrown: unknown) => {
          const reason = thrown instanceof Error ? thrown.message : String(thrown);
          fail(`failed: ${reason}`, thrown);
        });
    });
  return {
    place,
    put: (name, content, bytes) =>
      within(uploadMs(bytes), (signal) => store.put(name, content, bytes, signal)),
    get: (name, position, length) =>
      within(ANSWER_MS, (signal) => store.get(name, position, length, signal)),
    delete: (name) => within(ANSWER_MS, (signal) => store.delete(name, signal)),
    list: (folder) => within(ANSWER_MS, (signal) => store.list(folder, signal)),
  };
}
