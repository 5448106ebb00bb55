import { type FileSystem, isNoRoom, withFile } from "./file-system.ts";
import { directoryOf, join } from "./layout.ts";

/** An empty file whose existence tells later starts one fact about a data directory. */
export class MarkFile {
  readonly #fileSystem: FileSystem;
  readonly #path: string;

  constructor(fileSystem: FileSystem, dataDirectory: string, name: string) {
    this.#fileSystem = fileSystem;
    this.#path = join(dataDirectory, name);
  }

  exists(): Promise<boolean> {
    return this.#fileSystem.exists(this.#path);
  }

  async set(isMarked: boolean): Promise<void> {
    if (isMarked === (await this.exists())) return;
    if (isMarked) await withFile(this.#fileSystem, this.#path, "create", (file) => file.sync());
    else await this.#fileSystem.unlink(this.#path);
    await this.#fileSystem.syncDirectory(directoryOf(this.#path));
  }

  /** A node must run on a full disk, so it may leave a mark to its next start. */
  async setIfRoom(): Promise<void> {
    try {
      await this.set(true);
    } catch (thrown) {
      if (!isNoRoom(thrown)) throw thrown;
    }
  }
}
