import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";

/** Maps each name below a folder to the digest of that file, or to its kind. */
export function contentsOf(folder: string): Record<string, string> {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true }).map((entry) => {
    const path = join(entry.parentPath, entry.name);
    const digest = entry.isFile() && createHash("md5").update(readFileSync(path)).digest("hex");
    return [relative(folder, path), digest || (entry.isDirectory() ? "folder" : "special")];
  });
  return Object.fromEntries(entries);
}
