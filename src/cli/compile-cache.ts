import { mkdirSync, statSync } from "node:fs";
import { enableCompileCache, flushCompileCache } from "node:module";
import { join } from "node:path";
import { packagePath } from "../server/package-files.ts";

/** Lets Node keep the compiled code of the modules that this process loads from now on. */
export function useCompileCache(): void {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  if (NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE) return;
  const folder = cacheFolderIn(packagePath("node_modules"));
  if (folder !== undefined) enableCompileCache(folder);
}

/** Writes the cache now. Node writes it at the exit, which a killed process never reaches. */
export function saveCompileCache(): void {
  flushCompileCache();
}

/**
 * Creates the cache's folder in `modules`. Returns undefined if that fails, or is another user's.
 *
 * There the cache is deleted with the installation, and whoever can change it can change the code
 * anyway. The home directory would not do: a service's home is often its data directory, which
 * must be empty at the first start.
 */
export function cacheFolderIn(modules: string): string | undefined {
  try {
    // Under `sudo`, the owner would be left with files that only root can delete.
    if (statSync(modules).uid !== process.geteuid?.()) return undefined;
    const folder = join(modules, ".cache/balsa");
    mkdirSync(folder, { recursive: true, mode: 0o755 });
    return folder;
  } catch {
    // Without the cache, a start only takes longer.
    return undefined;
  }
}
