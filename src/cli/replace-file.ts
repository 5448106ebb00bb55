import { renameSync, rmSync, writeFileSync } from "node:fs";

/** Replaces a file atomically. The new file has `mode`, whatever mode the old one had. */
export function replaceFile(path: string, text: string, mode: number): void {
  const next = `${path}.new`;
  rmSync(next, { force: true });
  writeFileSync(next, text, { mode, flag: "wx" });
  renameSync(next, path);
}
