import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";

/** Removes the files in `directory` from the page cache, so that they are read from disk. */
export function dropPageCache(directory: string): void {
  for (const name of readdirSync(directory)) {
    execFileSync("dd", [`if=${join(directory, name)}`, "iflag=nocache", "count=0", "status=none"]);
  }
}
