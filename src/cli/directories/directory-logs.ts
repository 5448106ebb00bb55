import { basename, dirname, resolve } from "node:path";
import { DEFAULT_LOG, DEFAULT_LOG_NAME, type LogId } from "../../common/log-id.ts";
import { coversLog } from "../../common/partition-name.ts";
import { logsOfTopic, namesText } from "../../common/topics.ts";
import { cipherIdOfCut, LOG_DIRECTORY, nameOf } from "../../storage/disk/layout.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { isCorruption, losesEntries } from "../../storage/recovery/finding.ts";
import { type Journals, logDirectoryOf } from "../../storage/recovery/journal-scan.ts";
import { storedIdentity, storedLogs } from "../../storage/recovery/stored-logs.ts";
import { EXIT, invalidValue } from "../failure.ts";
import { givenLog, type LogArguments } from "../arguments/log-flag.ts";
import { shellWord } from "../../common/shell-word.ts";
import { withPartitionNames } from "../../common/stored-name.ts";
import { say } from "../output/terminal.ts";

/** One log of a data directory. */
export interface LogPlace {
  /** The name of the log, or its id if the files do not have the name. */
  readonly name: string;
  readonly path: string;
}

/** The flag of commands that go through all logs. `BALSA_LOG` does not make them skip any. */
export const onlyLogFlag = {
  log: { describe: "Only the log of this name (default: all)" },
} as const;

/**
 * Returns the logs of a data directory, the default log first. Any other path is returned as one
 * log.
 * @param only the name of the only log to return. The name of a topic means all partitions.
 * @throws Failure if there is no log of that name
 */
export async function logsIn(path: string, only?: string): Promise<readonly LogPlace[]> {
  const { findings, ready } = await storedLogs(nodeFileSystem, path);
  for (const { file, what } of findings.filter(isCorruption)) {
    say(`warning: the log in ${file} is left out: ${what}`);
  }
  const own = (await storedIdentity(nodeFileSystem, path))?.log?.name ?? DEFAULT_LOG_NAME;
  const stored: LogPlace[] = [{ name: own, path }];
  for (const log of ready) {
    stored.push({ name: log.identity?.log?.name ?? nameOf(log.path), path: log.path });
  }
  const all = withPartitionNames(stored);
  if (only === undefined) return all;

  const named = logsOfTopic(all, only).filter(({ name }) => coversLog(only, name));
  if (named.length > 0) return named;
  const hint = `it has ${namesText(all.map(({ name }) => name))}`;
  throw invalidValue("--log", `${path} has no log ${only}`, hint);
}

/**
 * Returns the path of the log that a command shows. If the user chose none, it mentions the others.
 */
export async function pathOfLog(path: string, args: LogArguments): Promise<string> {
  const identity = await storedIdentity(nodeFileSystem, path);
  const isDataDirectory = identity !== undefined && identity.log === undefined;
  // `BALSA_LOG` says nothing about a file, or about the directory of a log.
  const name = isDataDirectory ? givenLog(args) : args.log;
  const [first, ...others] = await logsIn(path, name);
  if (others.length > 0) {
    const names = namesText(others.map((log) => log.name));
    const which = name === undefined ? "the default log" : first?.name;
    say(`${path}: this is ${which}; --log chooses another: ${names}`);
  }

  // Only its name leads from `log/` to the journal, and a path such as `.` hides the name.
  const hidesName = basename(path) !== LOG_DIRECTORY && basename(resolve(path)) === LOG_DIRECTORY;
  return hidesName && identity === undefined ? resolve(path) : (first?.path ?? path);
}

/** Reports if the newest entries of the log at `path` may be missing from the output. */
export async function reportLostEnd(path: string, journals: Journals): Promise<void> {
  const problem = (await journals.check(path))?.find(losesEntries);
  if (problem === undefined) return;

  const what = `the newest entries may be missing: ${problem.file}: ${problem.what}`;
  reportPartial(await logDirectoryOf(nodeFileSystem, path), what);
}

/** Lets the command print what it can read, but makes it end with the exit code for corruption. */
export function reportPartial(path: string, what: string): void {
  say(`balsa: ${what}`);
  say(`next: balsa verify ${shellWord(path)}`);
  process.exitCode = EXIT.corruption;
}

/** Returns the id from which the log in or around `path` derives its cipher keys. */
export async function logIdAt(path: string): Promise<LogId> {
  for (const directory of [path, dirname(path), dirname(dirname(path))]) {
    const ofCut = cipherIdOfCut(basename(resolve(directory)));
    if (ofCut !== undefined) return ofCut;

    const identity = await storedIdentity(nodeFileSystem, directory);
    if (identity !== undefined) return identity.log?.cipherId ?? (identity.log ?? DEFAULT_LOG).id;
  }
  return DEFAULT_LOG.id;
}
