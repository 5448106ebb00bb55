import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { readTextFileSync } from "../../common/system-text-file.ts";
import { isWildcardAddress, portOf } from "../../common/address.ts";
import {
  type ClusterFile,
  clusterFilePath,
  lastRunPath,
  readClusterFile,
} from "../supervisor/cluster-file.ts";

/** A folder that has a local cluster. With neither file, it has the nodes that come with Balsa. */
export interface Project {
  readonly directory: string;
  /** The file of the supervisor, while one runs. */
  readonly file?: ClusterFile;
  /** The text of the Procfile, while no supervisor runs. */
  readonly procfile?: string;
}

/** Returns the nearest folder with a local cluster: the current one, or one above it. */
export function findProject(): Project | undefined {
  try {
    const start = process.cwd();
    for (let directory = start; ; directory = dirname(directory)) {
      const project = projectIn(directory, directory !== start);
      if (project !== undefined || directory === dirname(directory)) return project;
    }
  } catch {
    // The current folder was deleted, or its Procfile is not for this user to read.
    return undefined;
  }
}

/** Above the current folder only the user's own files count, so that nobody redirects a command. */
export function projectIn(directory: string, mustOwn: boolean): Project | undefined {
  const has = (path: string): boolean => {
    try {
      const stats = statSync(path);
      return stats.isFile() && (!mustOwn || stats.uid === process.getuid?.());
    } catch {
      // There is no such file.
      return false;
    }
  };

  const [running, procfilePath] = [clusterFilePath(directory), join(directory, "Procfile")];
  const file = has(running) ? readClusterFile(running) : undefined;
  // Another program may have a file of this name.
  if (file?.supervisor !== undefined) {
    return { directory, file: { ...file, endpoints: file.endpoints.map(localAddress) } };
  }

  const procfile = has(procfilePath) ? readTextFileSync(procfilePath) : "";
  if (procfile.split("\n").some(mentionsNode)) return { directory, procfile };
  return has(lastRunPath(directory)) ? { directory } : undefined;
}

/** Replaces the address that stands for all interfaces, because no certificate names it. */
export function localAddress(listen: string): string {
  return isWildcardAddress(listen) ? `127.0.0.1:${portOf(listen)}` : listen;
}

/** Whether a line has the words `balsa start` outside a comment. */
export function mentionsNode(line: string): boolean {
  return /^[^#]*\b(?:balsa(?:\.js)?|cli\/main\.js)["']?\s+start\b/.test(line);
}

/** Returns the folder of the project if the command runs in a folder below it. */
export function projectAbove(): string | undefined {
  const directory = findProject()?.directory;
  return directory === undefined || directory === process.cwd() ? undefined : directory;
}
