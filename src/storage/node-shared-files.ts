// The lock covers only its own directory, so no file in it may also belong to another one.
import fs from "node:fs/promises";
import path from "node:path";
import { FatalError } from "../common/errors.ts";
import { codeOf } from "./disk/file-system.ts";
import { HARD_STATE_FILE, pairOf } from "./disk/layout.ts";
import { failing } from "./node-io-error.ts";
import { sortFiles } from "./own-files.ts";

/**
 * Refuses a directory whose folders or state files are links. `cp -R` and `cp -al` give a copy the
 * same ones, and nothing tells the copy from its original.
 * @param at the path by which this process reaches `directory`
 */
export async function refuseLinks(at: string, directory: string): Promise<void> {
  const list = (folder: string) => failing("list", folder, fs.readdir(folder).catch(unlessAbsent));
  const { folders, own } = await sortFiles({ list }, at);
  const states = own.filter((one) => pairOf(HARD_STATE_FILE).includes(path.basename(one)));

  for (const one of [...folders, ...states]) {
    const stats = await failing("look at", one, fs.lstat(one).catch(unlessAbsent));
    const shown = path.join(directory, path.relative(at, one));
    if (stats?.isSymbolicLink() === true) {
      throw refusal(`${shown} is a link`, "mount the other disk there, or use a full copy");
    }
    if (stats?.isFile() === true && stats.nlink > 1) {
      throw refusal(`${shown} has a hard link`, "delete the other copy, or use a full copy");
    }
  }
}

function refusal(fact: string, fix: string): FatalError {
  const risk = "so another directory may write the same records";
  return new FatalError(
    "config",
    `${fact}, ${risk}; ${fix}, as cp -RL makes (nothing was changed)`,
  );
}

function unlessAbsent(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
  return undefined;
}
