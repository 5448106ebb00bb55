import { GROUP_NAME, GROUP_SOURCE } from "../clients/groups.ts";
import type { AppendOperation, RunRecord } from "../history.ts";
import { defineCheck, type Findings } from "./check.ts";
import { type FinalLog, finalLog, withoutFinalLog } from "./final-log.ts";

export const conditions = defineCheck({
  name: "conditions",
  id: "K27 conditions",
  sentence: "An append with a condition is in the log only where it expected to be.",
  skips: withoutFinalLog,
  check(record, found) {
    const offsets = finalLog(record)?.offsets(record.appends) ?? [];
    for (const [position, append] of record.appends.entries()) {
      const { expectedOffset, offset = offsets[position] ?? Number.NaN, values } = append;
      if (expectedOffset === undefined || Number.isNaN(offset) || offset === expectedOffset)
        continue;
      found.add(`${values[0]} expected offset ${expectedOffset} and is at ${offset}`, {
        operations: [append],
        offset,
      });
    }
  },
});

/** `duplicate` finds what is in the log twice, and `session-order` what is in another order. */
export const names = defineCheck({
  name: "names",
  id: "K26 names",
  sentence:
    "The sequence of a named producer and the position of a group agree with the log on all nodes.",
  skips: (record) => [
    ...withoutFinalLog(record),
    record.names === undefined && "the run did not record the nodes' tables of names",
  ],
  check(record, found) {
    const log = finalLog(record);
    const { names: tables = [] } = record;
    const [first, ...others] = tables;
    if (log === undefined || first === undefined) return;
    for (const table of others)
      if (table.appliedIndex === first.appliedIndex && textOf(table) !== textOf(first))
        found.add(`${first.nodeId} knows ${textOf(first)}, and ${table.nodeId} ${textOf(table)}`, {
          nodes: [first.nodeId, table.nodeId],
        });
    for (const { kind, name, next } of first.names)
      if (kind === "producer") checkInputs(record, log, name, next, found);
      else if (name === GROUP_NAME) checkResults(record, log, next, found);
  },
});

function textOf({ names: known }: NonNullable<RunRecord["names"]>[number]): string {
  const parts = known.map(({ kind, name, next }) => `${kind} ${name}: ${next}`);
  return parts.toSorted().join(", ");
}

/** Every input below `next` whose condition was true is in the log, unless it may be deleted. */
function checkInputs(
  { appends }: RunRecord,
  log: FinalLog,
  name: string,
  next: number,
  found: Findings,
): void {
  const offsets = log.offsets(appends);
  let before: { readonly append: AppendOperation; readonly offset: number } | undefined;
  const missing: AppendOperation[] = [];
  for (const [position, append] of appends.entries()) {
    const { client, outcome, sequence = 0 } = append;
    if (client !== name || outcome === "failed" || sequence >= next) continue;
    const offset = offsets[position] ?? Number.NaN;
    if (!Number.isNaN(offset)) before = { append, offset };
    // What comes after a record that is left was not trimmed. Compaction may have deleted it.
    else if (before !== undefined && before.offset >= log.compactedTo) missing.push(append);
  }
  for (const append of missing)
    found.add(`${name} has passed ${append.values[0]}, which is not in the log`, {
      operations: [append],
    });
}

/** Every record of the source below the group's position has one result. */
function checkResults(
  { appends, logs }: RunRecord,
  log: FinalLog,
  position: number,
  found: Findings,
): void {
  const offsets = log.offsets(appends);
  const results = new Set<number | undefined>();
  for (const [at, { client, sequence }] of appends.entries())
    if (client === GROUP_NAME && !Number.isNaN(offsets[at])) results.add(sequence);
  // The first entry may have records that are trimmed.
  const { snapshotEnd = 0 } = logs.find(({ nodeId }) => nodeId === log.nodeId) ?? {};
  const first = Math.max(log.start, snapshotEnd, log.compactedTo);
  for (let offset = first; offset < position; offset++) {
    const value = log.valueAt(offset);
    if (value?.startsWith(`${GROUP_SOURCE}-`) !== true || results.has(offset)) continue;
    found.add(`the group has passed ${value} at ${offset}, and there is no result`, { offset });
  }
}
