import { isNoRoom, withFile } from "../storage/disk/file-system.ts";
import { join, STATE_MARK_FILE } from "../storage/disk/layout.ts";
import { nodeFileSystem } from "../storage/node-file-system.ts";

/** Marks a data directory, so that a node that runs there without the program keeps its records. */
export async function markState(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, STATE_MARK_FILE);
  if (await nodeFileSystem.exists(path)) return;

  try {
    await withFile(nodeFileSystem, path, "create", (file) => file.sync());
    await nodeFileSystem.syncDirectory(dataDirectory);
  } catch (thrown) {
    // A node must start on a full disk. The next start tries again.
    if (!isNoRoom(thrown)) throw thrown;
  }
}
