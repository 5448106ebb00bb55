import { byteLengthOf, type File, type FileSystem } from "../../src/storage/disk/file-system.ts";

export interface FileCounts {
  /** A listing counts as one call, plus one for each name in it. */
  calls: number;
  bytesRead: number;
  bytesWritten: number;
}

/** Adds up the work of all the file systems that it wraps. */
export class FileCounter {
  #counts: FileCounts = { calls: 0, bytesRead: 0, bytesWritten: 0 };

  /** Returns the counts since the last call, and starts again from zero. */
  take(): FileCounts {
    const counts = this.#counts;
    this.#counts = { calls: 0, bytesRead: 0, bytesWritten: 0 };
    return counts;
  }

  /** To read compressed files, put `inflatingFileSystem` around the result. */
  wrap(beneath: FileSystem): FileSystem {
    return {
      open: async (...all) => this.#wrapFile(await this.#count(beneath.open(...all))),
      list: async (path) => {
        const names = await this.#count(beneath.list(path));
        this.#counts.calls += names?.length ?? 0;
        return names;
      },
      exists: (path) => this.#count(beneath.exists(path)),
      makeDirectory: (path) => this.#count(beneath.makeDirectory(path)),
      rename: (from, to) => this.#count(beneath.rename(from, to)),
      unlink: (path) => this.#count(beneath.unlink(path)),
      removeDirectory: (path) => this.#count(beneath.removeDirectory(path)),
      syncDirectory: (path) => this.#count(beneath.syncDirectory(path)),
      freeSpace: (path) => this.#count(beneath.freeSpace(path)),
      lock: (directory) => this.#count(beneath.lock(directory)),
    };
  }

  #wrapFile(file: File): File {
    return {
      path: file.path,
      size: () => this.#count(file.size()),
      read: async (into, position) => {
        const bytes = await this.#count(file.read(into, position));
        this.#counts.bytesRead += bytes;
        return bytes;
      },
      write: (chunks, position) => this.#count(file.write(chunks, position), chunks),
      writeAndSync: (chunks, position) => this.#count(file.writeAndSync(chunks, position), chunks),
      sync: () => this.#count(file.sync()),
      truncate: (length) => this.#count(file.truncate(length)),
      close: () => this.#count(file.close()),
    };
  }

  #count<T>(call: Promise<T>, written: readonly Uint8Array[] = []): Promise<T> {
    this.#counts.calls++;
    this.#counts.bytesWritten += byteLengthOf(written);
    return call;
  }
}
