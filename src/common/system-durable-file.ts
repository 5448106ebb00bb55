import { open, readlink, realpath, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { FatalError } from "./errors.ts";

/**
 * These codes mean that the disk has lost or refused data. Any other means that the file cannot be
 * synced at all, as on a read-only mount, or in a folder that the user may not list.
 */
const DISK_FAILURES: readonly unknown[] = ["EIO", "ENOSPC", "EDQUOT"];

/**
 * Makes files outlive a power cut, with every folder and link that leads to them, because those may
 * be new too. Leaves out what cannot be synced, such as a pipe.
 * @throws FatalError("io") if the disk fails
 */
export async function makeDurable(...files: readonly string[]): Promise<void> {
  // The loop also visits the paths that it adds.
  const paths = new Set(files);
  for (const path of paths) {
    await sync(path);

    const folder = dirname(resolve(path));
    paths.add(folder);
    const target = await readlink(path).catch(() => undefined);
    if (target === undefined) continue;

    // A relative path works even where the user may not enter the folders above it.
    paths.add(resolve(await realpath(dirname(path)).catch(() => folder), target));
  }
}

/** Replaces a file atomically and durably. It gets `mode`, whatever mode the old file had. */
export function replaceFile(path: string, text: string, mode: number): Promise<void> {
  return replaceFiles([{ path, text, mode }]);
}

/** Replaces files that belong together, such as a key and its certificate, once all are written. */
export async function replaceFiles(
  files: readonly { readonly path: string; readonly text: string; readonly mode: number }[],
): Promise<void> {
  for (const { path, text, mode } of files) {
    await rm(`${path}.new`, { force: true });
    await writeFile(`${path}.new`, text, { mode, flag: "wx" });
    await sync(`${path}.new`);
  }

  for (const { path } of files) await rename(`${path}.new`, path);
  await makeDurable(...files.map(({ path }) => dirname(path)));
}

async function sync(path: string): Promise<void> {
  try {
    // Opening a pipe would wait for a writer.
    const stats = await stat(path);
    if (!stats.isFile() && !stats.isDirectory()) return;

    const file = await open(path, "r");
    try {
      await file.sync();
    } finally {
      await file.close();
    }
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (!DISK_FAILURES.includes(code)) return;

    const fact = `cannot sync ${path} (${code}), so a power cut could lose it`;
    throw new FatalError("io", `${fact}; check the disk and its free space`, thrown);
  }
}
