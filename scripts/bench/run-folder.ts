import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";

/**
 * Calls `use` with a new folder in `parent`, and removes that folder afterwards. `parent` itself
 * may hold the user's files, or the clusters of a run that was interrupted.
 */
export async function withRunFolder<T>(
  parent: string,
  use: (folder: string) => Promise<T>,
): Promise<T> {
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, "run-"));
  try {
    return await use(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
