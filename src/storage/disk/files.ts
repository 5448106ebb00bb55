import type { Hash } from "node:crypto";
import { assert } from "../../common/assert.ts";
import { MAX_CHECKPOINT_BYTES } from "../../common/limits.ts";
import { type File, type FileSystem, withFile } from "./file-system.ts";
import { directoryOf, join } from "./layout.ts";

/**
 * Replaces a file atomically: writes the new file as `beside`, which must not exist, and renames it
 * to `path`. Readers that have the old file open keep reading the old file.
 */
export async function replaceFile(
  fileSystem: FileSystem,
  path: string,
  beside: string,
  write: (file: File) => Promise<void>,
): Promise<void> {
  await withFile(fileSystem, beside, "create", async (file) => {
    await write(file);
    await file.sync();
  });
  await fileSystem.rename(beside, path);
  await fileSystem.syncDirectory(directoryOf(path));
}

export async function exists(fileSystem: FileSystem, path: string): Promise<boolean> {
  return fileSystem.exists(path);
}

export async function removeIfPresent(fileSystem: FileSystem, path: string): Promise<void> {
  if (await exists(fileSystem, path)) await fileSystem.unlink(path);
  else fileSystem.forget?.(path);
}

/** Runs `read`. Returns undefined if it failed because a running node has deleted `path`. */
export async function unlessDeleted<T>(
  fileSystem: FileSystem,
  path: string,
  read: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await read();
  } catch (error) {
    if (await exists(fileSystem, path)) throw error;
    return undefined;
  }
}

/**
 * Reads a file that has a checksum, such as a manifest. None is larger than a checkpoint may be, so
 * a larger one is not read: the result is empty, which its decoder reports as corrupt.
 */
export async function readWhole(fileSystem: FileSystem, path: string): Promise<Uint8Array> {
  return withFile(fileSystem, path, "read", async (file) => {
    const size = await file.size();
    return readAt(file, 0, size > MAX_CHECKPOINT_BYTES ? 0 : size);
  });
}

/** Reads `length` bytes from `position`, or fewer if the file ends first. */
export async function readAt(
  file: Pick<File, "read">,
  position: number,
  length: number,
): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  return bytes.subarray(0, await file.read(bytes, position));
}

const PIECE_BYTES = 1 << 20;

/** Feeds `length` bytes from `position` into `hash`. Returns false if the file ends first. */
export async function hashOfFile(
  file: File,
  position: number,
  length: number,
  hash: Hash,
): Promise<boolean> {
  const piece = new Uint8Array(Math.min(PIECE_BYTES, length));
  for (let at = 0; at < length; at += piece.length) {
    const wanted = piece.subarray(0, Math.min(piece.length, length - at));
    if ((await file.read(wanted, position + at)) < wanted.length) return false;
    hash.update(wanted);
  }
  return true;
}

/** Reads `length` bytes from `position`, and asserts that the file has them all. */
export async function readExactly(
  file: File,
  position: number,
  length: number,
): Promise<Uint8Array> {
  const bytes = await readAt(file, position, length);
  assert(bytes.length === length, `${file.path} ends before ${position + length}`);
  return bytes;
}

/** Copies the bytes start..end-1 to the same place in another file. */
export async function copyBytes(from: File, to: File, start: number, end: number): Promise<void> {
  for (let at = start; at < end; at += PIECE_BYTES) {
    const piece = new Uint8Array(Math.min(PIECE_BYTES, end - at));
    await from.read(piece, at);
    await to.write([piece], at);
  }
}

/** Copies the wanted files of a folder, and makes the copies durable. */
export async function copyFiles(
  fileSystem: FileSystem,
  from: string,
  to: string,
  isWanted: (name: string) => boolean,
): Promise<void> {
  await fileSystem.makeDirectory(to);
  for (const name of ((await fileSystem.list(from)) ?? []).filter(isWanted)) {
    await withFile(fileSystem, join(from, name), "read", (source) =>
      withFile(fileSystem, join(to, name), "create", async (target) => {
        await copyBytes(source, target, 0, await source.size());
        await target.sync();
      }),
    );
  }
  await fileSystem.syncDirectory(to);
}
