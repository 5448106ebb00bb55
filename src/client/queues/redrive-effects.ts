// This file finds what a redrive would do besides running its queue's jobs again.
import { DEFAULT_LOG_NAME, idIfNamed } from "../../common/log-id.ts";
import { exactName, partitionOf } from "../../common/partition-name.ts";
import { nameOfPosition } from "../../common/position-of-partition.ts";
import { joinNames } from "../../common/text/event-text.ts";
import { type ListedLog, listedLogs } from "../../wire/answers/listed-logs.ts";
import { type Reader, readersIn, readerText } from "../../wire/answers/log-readers.ts";
import type { QueueInfo } from "../../wire/answers/queue-info.ts";
import { confirmedSettings } from "../admin/settings.ts";
import { callCluster, type CallOptions, type ClientContext, logIdOf } from "../connection/calls.ts";

/** The part of a queue that reads one partition. */
export interface RedrivenPart {
  /** The log that stores it. */
  readonly home: ClientContext;
  readonly source: ClientContext;
  readonly info: QueueInfo;
}

export async function allLogs(
  { forLog }: ClientContext,
  call: CallOptions,
): Promise<readonly ListedLog[]> {
  const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: true } as const;
  const cluster = forLog(DEFAULT_LOG_NAME);
  return listedLogs(await callCluster(cluster, "read", "ListLogs", request, call)).logs;
}

/** Says whether an old job would become the newest record of its key. */
export async function effectsOnKeys(source: ClientContext, call: CallOptions): Promise<string[]> {
  const { cleanupPolicy, keyIndex } = await confirmedSettings(source, call);
  if (cleanupPolicy === "delete" && !keyIndex) return [];

  const { topic } = source.binding;
  const kind = cleanupPolicy === "delete" ? "has a key index" : "is compacted";
  return [`the log ${topic} ${kind}, so each letter becomes the newest record of its key`];
}

/** Says which other groups and queues would get the jobs again. */
export async function effectsOnReaders(
  context: ClientContext,
  parts: readonly RedrivenPart[],
  call: CallOptions,
): Promise<string[]> {
  const contextOf = ({ id, name }: Reader["log"]) => context.forLog(exactName(name), idIfNamed(id));
  const { gap, readers } = await readersIn(await allLogs(context, call), {
    names: (log) => callCluster(contextOf(log), "read", "Names", { local: true }, call),
    queues: (log) => callCluster(contextOf(log), "read", "Queues", { local: true }, call),
  });

  const others = new Set<string>();
  for (const { home, info, source } of parts) {
    const [homeId, sourceId] = await Promise.all([logIdOf(home, call), logIdOf(source, call)]);
    const { partition } = source.binding;
    for (const reader of readers.filter((one) => one.sourceId === sourceId)) {
      const name = nameOfPosition(reader.name, partition);
      if (reader.kind === "queue" && reader.log.id === homeId && name === info.name) continue;
      const log = { ...reader.log, name: partitionOf(reader.log.name).topic };
      others.add(readerText({ ...reader, name, log }));
    }
  }

  const repeats = others.size > 0 ? `${joinNames([...others])} will get these records again` : [];
  return [repeats, gap ?? []].flat();
}
