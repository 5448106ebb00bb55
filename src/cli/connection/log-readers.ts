import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { printable } from "../../common/text/printable.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { say } from "../output/terminal.ts";
import { callNode } from "./call-node.ts";
import type { ClusterArguments } from "./cluster-client.ts";
import { resolveEndpoints } from "./endpoints.ts";

const TIMEOUT_MS = 2000;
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

export function readerText({ kind, log, name }: Reader): string {
  if (kind === "kafkaGroup") return `the Kafka group ${printable(name)}`;
  return `the ${kind} ${printable(name)} of the log ${log.name}`;
}

/**
 * Returns the names of the groups and queues that read one of the `sources`, but store their
 * position in a log that is not among them.
 */
export async function askReaders(
  sources: readonly LogId[],
  args: ClusterArguments,
): Promise<readonly string[]> {
  const readers = await askAllReaders(args, (gap) => say(`warning: ${gap}`));
  const outside = readers.filter(
    ({ log, sourceId }) => sources.some((id) => id === sourceId) && !sources.includes(log.id),
  );
  return [...new Set(outside.map(readerText))];
}

/**
 * Returns the groups and queues of all logs, as far as one node knows them. The result is used only
 * for hints and warnings, so a log whose request fails is left out.
 * @param onGap is called if that has happened, unless the caller has no right to the log
 */
export async function askAllReaders(
  { connection, endpoints, timeout }: ClusterArguments,
  onGap?: (text: string) => void,
): Promise<readonly Reader[]> {
  const timeoutMs = Math.min(timeout, TIMEOUT_MS);
  const request = { consistency: "CONSISTENCY_LOCAL", brief: true } as const;
  const lists = (await resolveEndpoints(endpoints)).map(async (address) => {
    const access = await connection.access();
    const { logs } = listedLogs(await callNode(address, "ListLogs", request, timeoutMs, access));
    return { address, logs };
  });
  const { address, logs } = await Promise.any(lists).catch(() => ({ address: "", logs: [] }));

  let failure = address === "" ? "no node lists the logs" : undefined;
  const readersIn = async (log: Reader["log"]): Promise<readonly Reader[]> => {
    const access = await connection.access(log.id);
    const failed = (thrown: unknown): undefined => {
      const { code, message } = LogError.from(thrown);
      const isExpected = code === "PERMISSION_DENIED" || code === "LOG_NOT_FOUND";
      if (!isExpected) failure ??= `the log ${log.name} does not list them: ${message}`;
    };

    const [names, queues] = await Promise.all([
      callNode(address, "Names", { local: true }, timeoutMs, access).catch(failed),
      callNode(address, "Queues", { local: true }, timeoutMs, access).catch(failed),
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
  const found = await connection.sharing(() =>
    Promise.all(logs.map((log) => turns.run(() => readersIn(log)))),
  );
  if (failure !== undefined) onGap?.(`not all groups and queues are known, because ${failure}`);
  return found.flat();
}
