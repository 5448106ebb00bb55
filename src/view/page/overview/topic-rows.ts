// This file merges the overview's rows for the partitions of a topic. The rows arrive with the
// least healthy partition first. The merged row takes that first row's health, and its place in
// the list.
import {
  type GroupRow,
  largest,
  type LogRow,
  type QueueRow,
  type Row,
} from "../../../common/scene/overview.ts";
import { groupByKey, type NonEmptyArray, topicOf } from "../../../common/topics.ts";

/** A row that may stand for a topic. It then has the rows of the partitions, in their order. */
export type Joined<R> = R & { readonly partitions?: readonly R[] };

/** A row about a log, or about a group or a queue in a log. */
type RowOfLog = Row & { readonly log?: string };
type RowOfReader = GroupRow | QueueRow;

const POSITION_SUFFIX = /@[1-9]\d*$/;

/**
 * Merges the rows of each topic's partitions into one row.
 * @param readers the merged rows of the consumer groups and the queues
 */
export function joinedLogs(
  logs: readonly LogRow[],
  readers: readonly RowOfReader[],
): readonly Joined<LogRow>[] {
  return join(
    logs,
    ({ name }) => topicOf(name),
    (rows) => {
      const ofTopic = readers.filter(({ log }) => topicOf(log) === topicOf(rows[0].name));
      return {
        leader: [...new Set(rows.map(({ leader }) => leader ?? "none"))].sort().join(", "),
        records: sum(rows.map((row) => row.records)),
        bytes: sum(rows.map((row) => row.bytes)),
        rate: sum(rows.map((row) => row.rate)),
        lag: largest([...rows, ...ofTopic].map((row) => row.lag)),
      };
    },
  );
}

/** Merges the rows that a consumer group has for the partitions of one topic. */
export function joinedGroups(groups: readonly GroupRow[]): readonly Joined<GroupRow>[] {
  const keyOf = readerKeys(groups);
  return join(
    groups,
    (row) => `${row.isOfKafka} ${keyOf(row)}`,
    (rows) => ({
      lag: sum(rows.map((row) => row.lag)),
      lagSeconds: largest(rows.map((row) => row.lagSeconds)),
      stalledSeconds: largest(rows.map((row) => row.stalledSeconds)),
      members: largest(rows.map((row) => row.members)),
      lost: sum(rows.map((row) => row.lost)),
    }),
  );
}

/** Merges the rows that a queue has for the partitions of one topic. */
export function joinedQueues(queues: readonly QueueRow[]): readonly Joined<QueueRow>[] {
  return join(queues, readerKeys(queues), (rows) => ({
    lag: sum(rows.map((row) => row.lag)),
    stalledSeconds: largest(rows.map((row) => row.stalledSeconds)),
    workers: largest(rows.map((row) => row.workers)),
    parked: sum(rows.map((row) => row.parked)),
    dead: sum(rows.map((row) => row.dead)),
  }));
}

/**
 * Returns the function that gives one key to all rows of a reader. A reader `model` whose source is
 * another topic has the further positions `model@1`, `model@2` and so on.
 */
function readerKeys(readers: readonly RowOfReader[]): (row: RowOfReader) => string {
  const keyOf = ({ name, log }: RowOfReader) => `${topicOf(log)} ${name}`;
  const keys = new Set(readers.map(keyOf));
  return (row) => {
    const first = keyOf(row).replace(POSITION_SUFFIX, "");
    return keys.has(first) ? first : keyOf(row);
  };
}

function join<R extends RowOfLog>(
  all: readonly R[],
  keyOf: (row: R) => string,
  numbersOf: (rows: NonEmptyArray<R>) => Partial<R>,
): readonly Joined<R>[] {
  return groupByKey(all, keyOf).map((rows) => {
    const [worst] = rows;
    if (rows.length === 1) return worst;

    // A finding about one partition has that partition's numbers, so it stays in its row.
    const isOfAll = rows.every(({ what }) => what === worst.what);
    const partitions = rows
      .map((row) => (isOfAll ? { ...row, what: undefined } : row))
      .sort((a, b) => placeOf(a).localeCompare(placeOf(b), "en", { numeric: true }));
    return {
      ...worst,
      ...numbersOf(rows),
      name: partitions[0]?.name ?? worst.name,
      what: isOfAll ? worst.what : undefined,
      isUnconfirmed: rows.some((row) => row.isUnconfirmed),
      partitions,
    };
  });
}

function placeOf({ name, log }: RowOfLog): string {
  return `${name} ${log}`;
}

/** Adds the values. Returns undefined if any of them is unknown. */
function sum(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce((a, b) => (a === undefined || b === undefined ? undefined : a + b));
}
