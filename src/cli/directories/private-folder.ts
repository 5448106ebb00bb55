import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { lstat, mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { FatalError } from "../../common/errors.ts";
import { codeOf } from "../../storage/disk/file-system.ts";
import { LOCK_FILE } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { EXIT } from "../failure.ts";
import { onStopSignal } from "../stop-signals.ts";

const ONLY_OWNER = 0o700;

/**
 * Runs `use` with a folder in `parent` that only this user can read, and removes the folder
 * however the process ends. Only SIGKILL leaves it behind. Its name depends on `purpose`, so the
 * next run of the command then finds it, and empties it first.
 */
export async function withPrivateFolder<T>(
  parent: string,
  prefix: string,
  purpose: string,
  use: (folder: string) => Promise<T>,
): Promise<T> {
  const user = process.getuid?.();
  const hash = createHash("sha256").update(`${user} ${purpose}`).digest("hex");
  const folder = join(parent, `${prefix}-${hash.slice(0, 16)}`);
  await mkdir(folder, ONLY_OWNER).catch((thrown: unknown) => {
    const code = codeOf(thrown);
    if (code === "EEXIST") return;
    throw new FatalError("io", `cannot create ${folder} (${code}): choose another --temp-dir`);
  });

  // Another user may have guessed the name.
  const found = await lstat(folder);
  if (!found.isDirectory() || found.uid !== user || (found.mode & 0o777) !== ONLY_OWNER) {
    throw new FatalError("config", `${folder} is not yours alone: choose another --temp-dir`);
  }

  const lock = await nodeFileSystem.lock(folder);
  const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  const hangUp = (): void => process.exit(EXIT.terminated);
  process.on("exit", remove).on("SIGHUP", hangUp);
  using _signals = onStopSignal((exitCode) => process.exit(exitCode));

  try {
    // The disk may have no room beside what a killed run has left.
    for (const name of await readdir(folder)) {
      if (!name.startsWith(LOCK_FILE)) await rm(join(folder, name), { recursive: true });
    }
    return await use(folder);
  } finally {
    await lock.release();
    remove();
    process.off("exit", remove).off("SIGHUP", hangUp);
  }
}
