import type { LogId } from "../../common/log-id.ts";
import { printable } from "../../common/text/printable.ts";
import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { gapText, readersIn, readerText } from "../../wire/answers/log-readers.ts";
import { say } from "../output/terminal.ts";
import { callNode } from "./call-node.ts";
import type { ClusterArguments } from "./cluster-client.ts";
import { resolveEndpoints } from "./endpoints.ts";

const TIMEOUT_MS = 2000;

/**
 * Returns the names of the groups and queues that read one of the `sources`, but store their
 * position in a log that is not among them. It warns if a log does not answer.
 */
export async function askReaders(
  sources: readonly LogId[],
  { connection, endpoints, timeout }: ClusterArguments,
): Promise<readonly string[]> {
  const timeoutMs = Math.min(timeout, TIMEOUT_MS);
  const request = { consistency: "CONSISTENCY_LOCAL", brief: true } as const;
  const lists = (await resolveEndpoints(endpoints)).map(async (address) => {
    const access = await connection.access();
    const { logs } = listedLogs(await callNode(address, "ListLogs", request, timeoutMs, access));
    return { address, logs };
  });
  const { address, logs } = await Promise.any(lists).catch(() => ({ address: "", logs: [] }));
  if (address === "") say(`warning: ${gapText("no node lists the logs")}`);

  const local = { local: true };
  const { gap, readers } = await connection.sharing(() =>
    readersIn(logs, {
      names: async ({ id }) =>
        callNode(address, "Names", local, timeoutMs, await connection.access(id)),
      queues: async ({ id }) =>
        callNode(address, "Queues", local, timeoutMs, await connection.access(id)),
    }),
  );
  if (gap !== undefined) say(`warning: ${gap}`);

  const outside = readers.filter(
    ({ log, sourceId }) => sources.some((id) => id === sourceId) && !sources.includes(log.id),
  );
  return [...new Set(outside.map((reader) => printable(readerText(reader))))];
}
