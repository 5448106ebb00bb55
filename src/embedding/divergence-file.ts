import { withFile } from "../storage/disk/file-system.ts";
import { exists } from "../storage/disk/files.ts";
import { directoryOf, DIVERGENCE_FILE, join } from "../storage/disk/layout.ts";
import { nodeFileSystem } from "../storage/node-file-system.ts";

/**
 * An empty file that exists while a state on disk is known to have diverged. Such a state cannot
 * repeat the comparison after a restart, because it already includes later records.
 */
export class DivergenceFile {
  readonly #path: string;

  constructor(dataDirectory: string) {
    this.#path = join(dataDirectory, DIVERGENCE_FILE);
  }

  exists(): Promise<boolean> {
    return exists(nodeFileSystem, this.#path);
  }

  async set(hasDiverged: boolean): Promise<void> {
    if (hasDiverged === (await this.exists())) return;
    if (hasDiverged) await withFile(nodeFileSystem, this.#path, "create", (file) => file.sync());
    else await nodeFileSystem.unlink(this.#path);
    await nodeFileSystem.syncDirectory(directoryOf(this.#path));
  }
}
