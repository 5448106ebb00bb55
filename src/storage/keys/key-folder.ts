import type { FilePool } from "../disk/file-pool.ts";
import { type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt, removeIfPresent, replaceFile } from "../disk/files.ts";
import { join } from "../disk/layout.ts";
import { FileCorruption } from "../compaction/types.ts";
import {
  type KeyFile,
  keyFileName,
  type KeyRange,
  parseKeyFileName,
  readBlocks,
  readKeyFooter,
} from "./key-file.ts";

/** The range of a key file, which is also its name. */
export type KeySpan = Pick<KeyRange, "from" | "end">;
export type Content = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

const UNFINISHED = ".tmp";
const PIECE_BYTES = 1 << 20;

/** Whether the name is that of a key file, finished or not. */
export function isOfKeyIndex(name: string): boolean {
  const finished = name.endsWith(UNFINISHED) ? name.slice(0, -UNFINISHED.length) : name;
  return parseKeyFileName(finished) !== undefined;
}

/**
 * The key files of one log on this node's disk. They are derived from the log, so any of them may
 * be missing. Its methods throw IoError if the disk fails, and FileCorruption for a corrupt file.
 */
export class KeyFolder {
  readonly #fileSystem: FileSystem;
  readonly #pool: FilePool;
  readonly #path: string;

  constructor(fileSystem: FileSystem, pool: FilePool, path: string) {
    this.#fileSystem = fileSystem;
    this.#pool = pool;
    this.#path = path;
  }

  /** Lists the files by their first offset, the longest first. It deletes unfinished files. */
  async list(): Promise<KeySpan[]> {
    const names = (await this.#fileSystem.list(this.#path)) ?? [];
    for (const name of names.filter((one) => one.endsWith(UNFINISHED) && isOfKeyIndex(one))) {
      await this.#fileSystem.unlink(join(this.#path, name));
    }
    const spans = names.flatMap((name) => parseKeyFileName(name) ?? []);
    return spans.sort((a, b) => a.from - b.from || b.end - a.end);
  }

  async open(span: KeySpan): Promise<KeyFile> {
    const path = this.#pathOf(span);
    const file = await withFile(this.#fileSystem, path, "read", readKeyFooter);
    if (file.from === span.from && file.end === span.end) return file;
    throw new FileCorruption(path, 0, "it has other offsets than its name says");
  }

  /** Writes a file durably, and opens it. */
  async write(span: KeySpan, content: Content): Promise<KeyFile> {
    const path = this.#pathOf(span);
    await this.#fileSystem.makeDirectory(this.#path);
    await removeIfPresent(this.#fileSystem, path + UNFINISHED);

    try {
      await replaceFile(this.#fileSystem, path, path + UNFINISHED, async (file) => {
        let position = 0;
        for await (const chunk of content) {
          if (chunk.length > 0) await file.write([chunk], position);
          position += chunk.length;
        }
      });
    } catch (thrown) {
      await removeIfPresent(this.#fileSystem, path + UNFINISHED);
      throw thrown;
    }

    await this.#pool.forget(path);
    return this.open(span);
  }

  read(file: KeyFile, firstBlock: number, blocks = 1): Promise<DataView> {
    return this.#pool.use(this.#pathOf(file), (opened) =>
      readBlocks(opened, file, firstBlock, blocks),
    );
  }

  /** Yields the bytes of a file, without checking them. */
  async *contentOf(file: KeyFile, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < file.bytes; at += PIECE_BYTES) {
      signal.throwIfAborted();
      const length = Math.min(PIECE_BYTES, file.bytes - at);
      yield await this.#pool.use(this.#pathOf(file), (opened) => readAt(opened, at, length));
    }
  }

  /** Deletes a file. If a crash brings it back, the next start deletes it again. */
  async remove(span: KeySpan): Promise<void> {
    await removeIfPresent(this.#fileSystem, this.#pathOf(span));
    await this.#pool.forget(this.#pathOf(span));
  }

  /** Deletes the files of the index. The folder stays, because a user may keep other keys in it. */
  async removeAll(): Promise<void> {
    for (const span of await this.list()) await this.#fileSystem.unlink(this.#pathOf(span));
    await this.close();
  }

  close(): Promise<void> {
    return this.#pool.close(this.#path);
  }

  #pathOf(span: KeySpan): string {
    return join(this.#path, keyFileName(span));
  }
}
