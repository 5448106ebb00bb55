// This file asks all logs for their groups or queues. A reader may be stored in any log.
import { partitionHandle } from "../../client/topics/partition-handle.ts";
import type { Client, Log } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { coversLog } from "../../common/partition-name.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { EXIT } from "../failure.ts";
import { logsText } from "../health/named-logs.ts";
import { say } from "../output/terminal.ts";
import { askLogs, type LogCommandArguments } from "./cluster-logs.ts";

/** How long a command about one log waits for each other log. */
const OTHER_LOG_MS = 2000;
const LOGS_AT_ONCE = 64;

/** A group or a queue, with the log that stores it. */
export interface Stored {
  /** The value of `--log` that means that log, such as `orders`, or `orders@0` for a partition. */
  readonly log: string;
}

/** Whether `given`, which names a partition or a whole topic, covers the log `name`. */
export function covers(given: string, name: string | null | undefined): boolean {
  return name ? coversLog(given, name) : false;
}

/**
 * Returns the readers that the log of the command line stores or is read by. Without such a log, it
 * returns those of all logs that the caller may inspect. A log that does not answer is reported,
 * and changes the exit code.
 * @param what the plural for that report
 * @throws LogError if no log that the command line means answers
 */
export async function askEachLog<Reader extends { readonly source?: string | null }>(
  args: LogCommandArguments,
  client: Client,
  what: string,
  ask: (log: Log, options: { readonly timeoutMs: number }) => Promise<readonly Reader[]>,
): Promise<{ readonly readers: readonly (Reader & Stored)[]; readonly logs: readonly string[] }> {
  const given = givenLog(args);
  const isMeant = (log: string): boolean => given === undefined || covers(given, log);

  // The call for a missing log gives the proper error.
  const listed = (await askLogs(args)).logs.map(({ name }) => name);
  const logs: readonly string[] = listed.some(isMeant) ? listed : [given ?? DEFAULT_LOG_NAME];

  const errors = new Map<string, LogError>();
  const turns = new Semaphore(LOGS_AT_ONCE);
  const readersIn = async (log: string): Promise<readonly (Reader & Stored)[]> => {
    const timeoutMs = isMeant(log) ? args.timeout : Math.min(args.timeout, OTHER_LOG_MS);
    try {
      const readers = await ask(partitionHandle(client, log), { timeoutMs });
      return readers.map((reader) => ({ ...reader, log }));
    } catch (thrown) {
      errors.set(log, LogError.from(thrown));
      return [];
    }
  };
  const all = await Promise.all(logs.map((log) => turns.run(() => readersIn(log))));

  const failures = logs.filter(isMeant).map((log) => errors.get(log));
  if (failures.every((error) => error !== undefined)) {
    throw LogError.from(failures.find((error) => !isExpected(error)) ?? failures[0]);
  }
  reportGaps(what, errors);

  const readers = all
    .flat()
    .filter(({ log, source }) => isMeant(log) || covers(given ?? "", source));
  return { readers, logs };
}

/** A log may be deleted while the command runs, and the caller need not have a right to each. */
function isExpected({ code }: LogError): boolean {
  return code === "PERMISSION_DENIED" || code === "LOG_NOT_FOUND";
}

function reportGaps(what: string, errors: ReadonlyMap<string, LogError>): void {
  const gaps = [...errors].filter(([, error]) => !isExpected(error));
  if (gaps[0] === undefined) return;

  const logs = logsText(gaps.map(([log]) => log).sort());
  const kafka = what === "groups" && gaps.some(([log]) => log === DEFAULT_LOG_NAME);
  const which = kafka ? "the Kafka groups and the groups" : `the ${what}`;
  say(`balsa: ${which} of the ${logs} are left out: ${gaps[0][1].message}`);
  process.exitCode = EXIT.noQuorum;
}
