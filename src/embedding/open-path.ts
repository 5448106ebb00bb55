import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { shownOption } from "../client/shown-values.ts";
import { invalid } from "../common/errors.ts";
import { messageOf } from "../common/realms.ts";
import { withHome } from "../common/system-text-file.ts";
import { bareFileSystem } from "../storage/system/file-system.ts";

const EXAMPLE = 'write open("./orders")';

/** Returns an absolute path, so that the program may change its working directory. */
export async function pathOf(directory: string | URL): Promise<string> {
  if (directory instanceof URL) return pathOfUrl(directory);
  if (typeof directory !== "string" || directory === "") {
    throw invalid(`the directory is ${shownOption(directory)}`, EXAMPLE);
  }

  if (directory === ":memory:") {
    throw invalid(
      'a log is always on disk, so ":memory:" would keep its records for the next run',
      'open a folder from fs.mkdtemp(), and remove it; "./:memory:" opens a folder of this name',
    );
  }

  const path = resolve(withHome(directory));
  if (!directory.startsWith("file:/")) return path;

  // Earlier releases took such a URL for a relative path, and their records are still there.
  const isTaken = await bareFileSystem.exists(path).catch(() => true);
  return isTaken ? path : pathOfUrl(directory);
}

function pathOfUrl(url: string | URL): string {
  try {
    return resolve(fileURLToPath(url));
  } catch (thrown) {
    throw invalid(`${String(url)} names no directory: ${messageOf(thrown)}`, EXAMPLE);
  }
}
