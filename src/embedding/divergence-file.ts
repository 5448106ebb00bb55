import { type FileSystem, withFile } from "../storage/disk/file-system.ts";
import { exists } from "../storage/disk/files.ts";
import { directoryOf, DIVERGENCE_FILE, join } from "../storage/disk/layout.ts";

/**
 * An empty file that exists while a state on disk is known to have diverged. Such a state cannot
 * repeat the comparison after a restart, because it already includes later records.
 */
export class DivergenceFile {
  readonly #fileSystem: FileSystem;
  readonly #path: string;

  constructor(fileSystem: FileSystem, dataDirectory: string) {
    this.#fileSystem = fileSystem;
    this.#path = join(dataDirectory, DIVERGENCE_FILE);
  }

  exists(): Promise<boolean> {
    return exists(this.#fileSystem, this.#path);
  }

  async set(hasDiverged: boolean): Promise<void> {
    if (hasDiverged === (await this.exists())) return;
    if (hasDiverged) await withFile(this.#fileSystem, this.#path, "create", (file) => file.sync());
    else await this.#fileSystem.unlink(this.#path);
    await this.#fileSystem.syncDirectory(directoryOf(this.#path));
  }
}
