import { createHash } from "node:crypto";
import { LogError } from "../../common/errors.ts";
import { hashOfFile, readWhole } from "../disk/files.ts";
import type { FilePool } from "../disk/file-pool.ts";
import { type File, type FileSystem, isAbsent, isNoRoom } from "../disk/file-system.ts";
import { join } from "../disk/layout.ts";
import {
  type CompactedFile,
  compactedName,
  decodeManifest,
  encodeManifest,
  fetchedName,
  isFetchedName,
  type Manifest,
  manifestIndex,
  manifestName,
  writeManifest,
} from "./manifest.ts";
import { checkFile } from "./open-compacted-log.ts";
import { type CompactedExport, type ExportedFile, fileInMemory, type StagedFile } from "./types.ts";

/** The compacted files of a node. A removed file stays on disk until its last reader is done. */
export class CompactedFiles {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #pool: FilePool;
  /** The number of readers of each file. */
  readonly #readers = new Map<string, number>();
  /** The files to delete when their last reader is done. */
  readonly #leaving = new Set<string>();
  /** The files of each open export, by the function that releases them. */
  readonly #exports = new Map<() => Promise<void>, readonly CompactedFile[]>();

  constructor(fileSystem: FileSystem, directory: string, pool: FilePool) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#pool = pool;
  }

  /**
   * Whether a file that was removed from the manifest (the list of current compacted files) is
   * still on disk, because a reader is using it.
   */
  get hasRemovedFilesInUse(): boolean {
    return this.#leaving.size > 0;
  }

  async use<T>(name: string, read: (file: File) => Promise<T>): Promise<T> {
    this.pin([name]);
    try {
      return await this.#pool.use(join(this.#directory, name), read);
    } finally {
      await this.unpin([name]);
    }
  }

  pin(names: readonly string[]): void {
    for (const name of names) this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1);
  }

  async unpin(names: readonly string[]): Promise<void> {
    for (const name of names) {
      const count = (this.#readers.get(name) ?? 1) - 1;
      if (count > 0) this.#readers.set(name, count);
      else this.#readers.delete(name);
    }
    const free = names.filter((name) => this.#leaving.has(name) && !this.#readers.has(name));
    if (free.length > 0) await this.#unlink(free);
  }

  /** Deletes the files now, or when the last reader is done. */
  async remove(names: readonly string[]): Promise<void> {
    for (const name of names) this.#leaving.add(name);
    await this.#unlink(names.filter((name) => !this.#readers.has(name)));
  }

  /** Ends the exports that keep removed files, if those take more than `maxBytes`. */
  async limitRemoved(maxBytes: number): Promise<void> {
    const isRemoved = ({ name }: CompactedFile): boolean => this.#leaving.has(name);
    const removed = [...this.#exports.values()].flat().filter(isRemoved);
    const sizes = new Map(removed.map(({ name, bytes }) => [name, bytes]));
    if (sizes.values().reduce((sum, bytes) => sum + bytes, 0) <= maxBytes) return;

    for (const [release, files] of this.#exports) if (files.some(isRemoved)) await release();
  }

  /** Makes later readers open `name` again, because another file has taken that name. */
  reopen(name: string): Promise<void> {
    return this.#pool.forget(join(this.#directory, name));
  }

  close(): Promise<void> {
    return this.#pool.close(this.#directory);
  }

  /** Exports the manifest and the given files, and pins the files so that they are not deleted. */
  export(manifest: Manifest, files: readonly CompactedFile[]): CompactedExport {
    const names = files.map(({ name }) => name);
    const release = async (): Promise<void> => {
      if (this.#exports.delete(release)) await this.unpin(names);
    };
    this.#exports.set(release, files);
    this.pin(names);

    const exported = files.map(
      ({ name, bytes, sha256 }): ExportedFile => ({
        name,
        bytes,
        sha256: Buffer.from(sha256, "hex"),
        read: async (into, position) => {
          if (!this.#exports.has(release)) throw notKept(name);
          return await this.use(name, (opened) => opened.read(into, position));
        },
      }),
    );

    return {
      index: manifest.index,
      files: [fileInMemory(manifestName(manifest.index), encodeManifest(manifest)), ...exported],
      release,
    };
  }

  /**
   * Gives received files unused names, then writes their manifest.
   * @param used The files of the current manifest, whose names must not be reused.
   * @throws LogError CORRUPT if the set is incomplete
   */
  async placeStaged(
    staged: readonly StagedFile[],
    used: readonly CompactedFile[],
  ): Promise<Manifest> {
    const found = staged.find(({ name }) => manifestIndex(name) !== undefined);
    if (found === undefined) throw incomplete("it has no manifest");
    const manifest = decodeManifest(await readWhole(this.#fileSystem, found.path));
    if (typeof manifest === "string") throw incomplete("its manifest is corrupt");

    const fetched = new Map<string, string>();
    for (const { name, sha256 } of manifest.files) {
      const path = staged.find((file) => file.name === name)?.path;
      if (path !== undefined) fetched.set(sha256, path);
    }

    return this.place(manifest, new Map(), fetched, used);
  }

  /**
   * Gives fetched files unused names, then writes `manifest` with the local names of its files.
   * @param held The names of the files that stay as they are, by SHA-256.
   * @param fetched The paths of the other files, by SHA-256.
   * @param used The files of the current manifest, whose names must not be reused.
   * @throws LogError CORRUPT if a file is missing
   */
  async place(
    manifest: Manifest,
    held: ReadonlyMap<string, string>,
    fetched: ReadonlyMap<string, string>,
    used: readonly CompactedFile[],
  ): Promise<Manifest> {
    const names = (await this.#fileSystem.list(this.#directory)) ?? [];
    const taken = new Set([...names, ...used.map(({ name }) => name)]);

    const files: CompactedFile[] = [];
    const moved: CompactedFile[] = [];
    for (const file of manifest.files) {
      const heldName = held.get(file.sha256);
      if (heldName !== undefined) {
        files.push({ ...file, name: heldName });
        continue;
      }

      const path = fetched.get(file.sha256);
      if (path === undefined) throw incomplete(`it lacks ${file.name}`);
      const placed = { ...file, name: freeName(file, taken) };
      taken.add(placed.name);
      await this.#fileSystem.rename(path, join(this.#directory, placed.name));
      files.push(placed);
      moved.push(placed);
    }

    await this.#fileSystem.syncDirectory(this.#directory);
    for (const file of moved) await checkFile(this.#fileSystem, this.#directory, file);

    const written = { ...manifest, files };
    await writeManifest(this.#fileSystem, this.#directory, written);
    return written;
  }

  async #unlink(names: readonly string[]): Promise<void> {
    if (names.length === 0) return;

    for (const name of names) this.#leaving.delete(name);
    for (const name of names) {
      const path = join(this.#directory, name);
      await this.#pool.forget(path);
      try {
        await this.#fileSystem.unlink(path);
      } catch (thrown) {
        // The file's last reader may have deleted it since its name was listed.
        if (!isAbsent(thrown)) throw thrown;
      }
    }

    await this.#fileSystem.syncDirectory(this.#directory);
  }
}

function freeName({ name, baseOffset }: CompactedFile, taken: ReadonlySet<string>): string {
  const index = Number(name.split(/[-.]/)[1]) as Manifest["index"];
  let copy = 0;
  while (taken.has(compactedName(baseOffset, index, copy))) copy++;
  return compactedName(baseOffset, index, copy);
}

function notKept(name: string): LogError {
  const cause = "a compaction has replaced the files, and the disk has no room to keep them";
  return new LogError("ABORTED", `${name} is no longer served: ${cause}`);
}

function incomplete(what: string): LogError {
  return new LogError("CORRUPT", `the snapshot received cannot be installed: ${what}`);
}

/** Reads a piece of a file from `position`. Returns undefined if the peer does not have it. */
type ReadPiece = (position: number) => Promise<Uint8Array | undefined>;

/**
 * The files fetched from other nodes to replace corrupt ones. Each is named `mending.<n>` and is
 * complete, verified and synced. At startup, the node removes those of an earlier process.
 */
export class FetchedFiles {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #paths = new Map<string, string>();
  #made = 0;

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
  }

  /** The paths of the fetched files, by SHA-256 in hex. */
  get paths(): ReadonlyMap<string, string> {
    return this.#paths;
  }

  /**
   * Fetches `file` piece by piece.
   * @returns False if the received bytes are not those of that file.
   * @throws LogError STORAGE_FULL | FatalError("io")
   */
  async fetch({ bytes, sha256 }: CompactedFile, read: ReadPiece): Promise<boolean> {
    if (this.#paths.has(sha256)) return true;

    const path = join(this.#directory, fetchedName(this.#made++));
    const file = await this.#fileSystem.open(path, "create");
    try {
      if (await fill(file, bytes, sha256, read)) this.#paths.set(sha256, path);
      else await this.#fileSystem.unlink(path);
      return this.#paths.has(sha256);
    } catch (thrown) {
      if (!isNoRoom(thrown)) throw thrown;
      await this.#fileSystem.unlink(path);
      throw new LogError("STORAGE_FULL", "there is no room to repair the compacted log");
    } finally {
      await file.close();
    }
  }

  /** Deletes the fetched files that no repair has used. */
  async discard(): Promise<void> {
    this.#paths.clear();
    const names = (await this.#fileSystem.list(this.#directory)) ?? [];
    const ours = names.filter(isFetchedName);
    for (const name of ours) await this.#fileSystem.unlink(join(this.#directory, name));
    if (ours.length > 0) await this.#fileSystem.syncDirectory(this.#directory);
  }
}

async function fill(file: File, bytes: number, sha256: string, read: ReadPiece): Promise<boolean> {
  for (let at = 0; at < bytes;) {
    const piece = await read(at);
    if (piece === undefined || piece.length === 0 || at + piece.length > bytes) return false;
    await file.write([piece], at);
    at += piece.length;
  }
  await file.sync();
  const hash = createHash("sha256");
  return (await hashOfFile(file, 0, bytes, hash)) && hash.digest("hex") === sha256;
}
