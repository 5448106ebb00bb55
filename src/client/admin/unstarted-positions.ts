import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionName, type TopicName } from "../../common/partition-name.ts";
import { type NonEmptyArray, topicOf } from "../../common/topics.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";
import { byGroup, type Position } from "./joined-groups.ts";

/** A partition that takes longer to answer leaves the lag unconfirmed. */
const TIMEOUT_MS = 2000;

/**
 * Adds a position at the start of each partition that a group of the whole topic has yet to begin,
 * so that its lag counts those records.
 * @param countOf returns the number of partitions of a topic
 */
export async function withUnstartedPositions(
  { forLog }: ClientContext,
  positions: readonly Position[],
  countOf: (topic: TopicName) => Promise<number> | number,
  { signal }: CallOptions = {},
): Promise<readonly Position[]> {
  const counts = new Map<TopicName, Promise<number> | number>();
  const ranges = new Map<string, ReturnType<typeof rangeOf>>();
  const rangeOf = (log: string) => {
    const request = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
    const limits = { signal, timeoutMs: TIMEOUT_MS };
    return callCluster(forLog(log), "read", "Offsets", request, limits).catch(() => undefined);
  };

  const unstarted = async (all: NonEmptyArray<Position>): Promise<readonly Position[]> => {
    const [first] = all;
    const { name, source } = first.group;
    const topic = topicOf(source === undefined ? first.log : (source ?? ""));
    if (name === undefined || topic === "" || topic === DEFAULT_LOG_NAME) return [];
    if (!all.some(({ readsWholeTopic }) => readsWholeTopic)) return [];

    const length = await counts.getOrInsertComputed(topic, countOf);
    const missing = Array.from({ length }, (_, partition) => partition).filter((partition) =>
      all.every((one) => one.partition !== partition),
    );
    const added = missing.map(async (partition) => {
      const read = partitionName(topic, partition);
      const range = await ranges.getOrInsertComputed(read, rangeOf);
      const { highWatermark = 0, logStartOffset = 0 } = range ?? {};
      const group = {
        id: 0,
        name,
        nextOffset: logStartOffset,
        lag: highWatermark - logStartOffset,
        usedTimestamp: 0,
        notStarted: true,
        ...(source !== undefined && { source: read }),
        ...(range === undefined && { unconfirmed: true as const }),
      } as const;
      const log = source === undefined ? read : first.log;
      return { ...first, group, log, storedName: undefined, partition };
    });
    return Promise.all(added);
  };

  return [...positions, ...(await Promise.all(byGroup(positions).map(unstarted))).flat()];
}
