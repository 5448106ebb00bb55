import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { Semaphore } from "../../common/semaphore.ts";
import type { NamesResponse, QueuesResponse } from "../messages/log-messages.ts";

const LOGS_AT_ONCE = 16;

/** A consumer of a log: a group, a Kafka group or a queue. */
export interface Reader {
  readonly kind: string;
  readonly name: string;
  /** The log that stores the reader's position. */
  readonly log: { readonly id: LogId; readonly name: string };
  /** The log whose records the reader consumes. Undefined if the caller has no right to see it. */
  readonly sourceId: LogId | undefined;
}

/** The two calls that list the readers which a log stores. */
export interface ReaderCalls {
  names(log: Reader["log"]): Promise<NamesResponse>;
  queues(log: Reader["log"]): Promise<QueuesResponse>;
}

export interface FoundReaders {
  readonly readers: readonly Reader[];
  /** Says why some readers may be missing. Logs to which the caller has no right do not count. */
  readonly gap: string | undefined;
}

export function readerText({ kind, log, name }: Reader): string {
  if (kind === "kafkaGroup") return `the Kafka group ${name}`;
  return `the ${kind} ${name} of the log ${log.name}`;
}

export function gapText(cause: string): string {
  return `not all groups and queues are known, because ${cause}`;
}

/** Returns the groups and queues that these logs store. */
export async function readersIn(
  logs: readonly Reader["log"][],
  calls: ReaderCalls,
): Promise<FoundReaders> {
  let gap: string | undefined;
  const storedIn = async (log: Reader["log"]): Promise<readonly Reader[]> => {
    const failed = (thrown: unknown): undefined => {
      const { code, message } = LogError.from(thrown);
      const isExpected = code === "PERMISSION_DENIED" || code === "LOG_NOT_FOUND";
      if (!isExpected) gap ??= gapText(`the log ${log.name} does not list them: ${message}`);
    };

    const [names, queues] = await Promise.all([
      calls.names(log).catch(failed),
      calls.queues(log).catch(failed),
    ]);
    const all = [
      ...(names?.names ?? []).filter(({ kind }) => kind === "group" || kind === "kafkaGroup"),
      ...(queues?.queues ?? []).map((queue) => ({ ...queue, kind: "queue" })),
    ];
    return all.map(({ kind, name = "(encrypted)", source }) => ({
      kind,
      name,
      log,
      sourceId: source ? source.id : log.id,
    }));
  };

  const turns = new Semaphore(LOGS_AT_ONCE);
  const found = await Promise.all(logs.map((log) => turns.run(() => storedIn(log))));
  return { readers: found.flat(), gap };
}
