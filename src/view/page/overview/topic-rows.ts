// This file merges the overview's rows for the partitions of a topic. The rows arrive with the
// least healthy partition first. The merged row takes that first row's health, hyperlink and place
// in the list.
import { type GroupRow, largest, type LogRow, type Row } from "../../../common/scene/overview.ts";
import { groupByKey, type NonEmptyArray, topicOf } from "../../../common/topics.ts";

/** A row that may stand for several partitions. */
export type Joined<R> = R & { readonly partitions?: number };

/**
 * Merges the rows of each topic's partitions into one row.
 * @param groups the merged rows of the consumer groups
 */
export function joinedLogs(
  logs: readonly LogRow[],
  groups: readonly GroupRow[],
): readonly Joined<LogRow>[] {
  return groupByKey(logs, ({ name }) => topicOf(name)).map((rows) => {
    const [{ name, what }] = rows;
    if (rows.length === 1) return rows[0];

    const readers = groups.filter(({ log }) => topicOf(log) === topicOf(name));
    const isOfAll = rows.every((row) => row.what === what);
    return {
      ...joined(rows),
      what: isOfAll || what?.includes(name) !== false ? what : `${name}: ${what}`,
      leader: [...new Set(rows.map(({ leader }) => leader ?? "none"))].sort().join(", "),
      records: sum(rows.map((row) => row.records)),
      bytes: sum(rows.map((row) => row.bytes)),
      rate: sum(rows.map((row) => row.rate)),
      lag: largest([...rows, ...readers].map((row) => row.lag)),
    };
  });
}

/**
 * Merges the rows that a Kafka consumer group has for the partitions of one topic. Balsa's own
 * groups never span partitions.
 */
export function joinedGroups(groups: readonly GroupRow[]): readonly Joined<GroupRow>[] {
  const keyOf = (row: GroupRow) => (row.isOfKafka ? `${topicOf(row.log)} ${row.name}` : row);
  return groupByKey(groups, keyOf).map((rows) => ({
    ...joined(rows),
    lag: sum(rows.map((row) => row.lag)),
    lagSeconds: largest(rows.map((row) => row.lagSeconds)),
    stalledSeconds: largest(rows.map((row) => row.stalledSeconds)),
    members: largest(rows.map((row) => row.members)),
    lost: sum(rows.map((row) => row.lost)),
  }));
}

function joined<R extends Row>(rows: NonEmptyArray<R>): Joined<R> {
  const isUnconfirmed = rows.some((row) => row.isUnconfirmed);
  return { ...rows[0], isUnconfirmed, partitions: rows.length };
}

/** Adds the values. Returns undefined if any of them is unknown. */
function sum(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce((a, b) => (a === undefined || b === undefined ? undefined : a + b));
}
