import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { usageWarnings } from "../client/client-warnings.ts";
import { shownOption } from "../client/producer/append-arguments.ts";
import { invalid } from "../common/errors.ts";
import { messageOf } from "../common/realms.ts";
import { withHome } from "../common/system-text-file.ts";

const EXAMPLE = 'write open("./orders")';

/** Returns an absolute path, so that the program may change its working directory. */
export function pathOf(directory: string | URL): string {
  if (directory instanceof URL) return pathOfUrl(directory);
  if (typeof directory !== "string" || directory === "") {
    throw invalid(`the directory is ${shownOption(directory)}`, EXAMPLE);
  }

  const path = resolve(withHome(directory));
  if (directory === ":memory:") {
    const advice = "For a log that does not last, open a folder from fs.mkdtemp(), and remove it.";
    usageWarnings.report(
      "open()",
      directory,
      () => `keeps ":memory:" on disk, in ${path}. ${advice}`,
    );
  }

  // Earlier releases took such a URL for a relative path, and their records are still there.
  return directory.startsWith("file:/") && !existsSync(path) ? pathOfUrl(directory) : path;
}

function pathOfUrl(url: string | URL): string {
  try {
    return resolve(fileURLToPath(url));
  } catch (thrown) {
    throw invalid(`${String(url)} names no directory: ${messageOf(thrown)}`, EXAMPLE);
  }
}
