import fs from "node:fs/promises";
import { dirname } from "node:path";
import type { FatalError } from "../../common/errors.ts";
import { codeOf, ioError, type Reason } from "../disk/file-system.ts";

/** With these codes, the cause may be any part of the path, and the system does not say which. */
const PATH_CODES: readonly unknown[] = ["EACCES", "EEXIST", "ELOOP", "ENOENT", "ENOTDIR"];
/** These actions change the directory of a file, so the file itself is not in their way. */
const DIRECTORY_ACTIONS: readonly string[] = ["remove", "rename"];

/** Turns any error of `work` into an {@link explainedError}. */
export async function failing<T>(action: string, path: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw await explainedError(action, path, codeOf(error), error);
  }
}

/** Creates an {@link ioError} that names the file, directory or link that is in the way. */
export async function explainedError(
  action: string,
  path: string,
  code: string | undefined,
  cause?: unknown,
): Promise<FatalError> {
  const start = DIRECTORY_ACTIONS.includes(action) ? dirname(path) : path;
  const obstacle = PATH_CODES.includes(code) ? await obstacleAt(start, code) : undefined;
  return ioError(action, path, code, cause, obstacle);
}

/** Describes the last part of the path that can be reached, if that part explains the error. */
async function obstacleAt(path: string, code: string | undefined): Promise<Reason | undefined> {
  const stats = await fs.stat(path).catch(() => undefined);
  if (stats === undefined) {
    const target = await fs.readlink(path).catch(() => undefined);
    if (target === undefined) {
      return dirname(path) === path ? undefined : obstacleAt(dirname(path), code);
    }
    return [
      `${path} is a link to ${target}, which cannot be reached`,
      "mount its target or make it accessible, or correct the link",
    ];
  }

  if (code === "ENOTDIR" && !stats.isDirectory()) {
    return [
      `${path} is a file, not a directory`,
      "check the path, or put the directory in its place",
    ];
  }

  if (code !== "EACCES") return undefined;
  const mode = (stats.mode & 0o777).toString(8).padStart(3, "0");
  return [
    `permission denied: ${path} belongs to user ${stats.uid} and has mode ${mode}`,
    `give user ${process.geteuid?.()}, who runs Balsa, access to it, or use another directory`,
  ];
}
