// This file describes snapshots to the user. A snapshot *covers* the entries that a node may
// delete, and *replaces* those that the node has actually deleted.
import type { SnapshotCleanup, TriggeredSnapshot } from "../../client/admin/segments.ts";
import { sizeText } from "../../common/text/event-text.ts";
import { pluralize } from "./numbers.ts";

/** Describes what `snapshot trigger` did, and how much disk space the snapshot freed. */
export function triggeredText(snapshot: TriggeredSnapshot): string {
  const { index, cleanup } = snapshot;
  const ofState = stateLines(snapshot);
  if (index === 0) {
    return ofState[0] ?? "took no snapshot and freed nothing: the log holds no record";
  }
  return [...ofState, headline(snapshot), ...cleanupLines(cleanup)].join("\n");
}

function stateLines({ cleanup, state }: TriggeredSnapshot): readonly string[] {
  if (state !== undefined && state !== null) {
    return [
      `saved the program's state (${sizeText(state.bytes)}), ` +
        `and trimmed the records before offset ${state.offset}`,
    ];
  }
  if (cleanup.reason !== "embedded state") return [];
  return [`did NOT save the program's state: the program of ${cleanup.nodeId} is still starting`];
}

function headline({ index, offset, cleanup }: TriggeredSnapshot): string {
  const range = `entries 1 to ${index} (the records before offset ${offset})`;
  if (cleanup.snapshot === "taken") return `took a snapshot that covers ${range}`;
  if (cleanup.snapshot === "unchanged") {
    return `no record is new: the last snapshot already covers ${range}`;
  }
  return `sealed ${range}, but took no snapshot: with remote storage, only retention takes one`;
}

function cleanupLines(cleanup: SnapshotCleanup): readonly string[] {
  const { nodeId, deletedSegments, keptSegments, freedBytes, reason, explanation } = cleanup;
  const segments = (count: number, bytes: number): string =>
    `${pluralize(count, "segment")} (${sizeText(bytes)})`;
  const facts: string[] = [];
  if (deletedSegments > 0) facts.push(`deleted ${segments(deletedSegments, cleanup.deletedBytes)}`);
  if (keptSegments > 0) facts.push(`keeps ${segments(keptSegments, cleanup.keptBytes)}`);
  if (reason === "compacted") {
    facts.push(`keeps ${sizeText(cleanup.compactedBytes)} of compacted records`);
  }
  const amount = freedBytes === 0 ? "nothing" : sizeText(freedBytes);
  const freed = `${nodeId} freed ${amount}${reason === "in progress" ? " so far" : ""}`;
  if (facts.length === 0) return [`${freed}: ${explanation}`];
  return [`${freed}: it ${facts.join(", and ")}`, explanation];
}

/**
 * Returns the index up to which a node has deleted its entries in favour of a snapshot. It is below
 * `snapshotIndex` while the log keeps segments that the newest snapshot covers.
 */
export function replacedUpTo(
  snapshotIndex: number,
  segments: readonly { readonly firstIndex: number; readonly state: string }[],
): number {
  const first = segments.find(({ state }) => state !== "compacted" && state !== "remote");
  return first === undefined ? snapshotIndex : Math.min(snapshotIndex, first.firstIndex - 1);
}

/**
 * Returns a note that a node still keeps some entries that its newest snapshot covers. The note
 * also says what a lagging follower gets: either just those entries, or an older snapshot and then
 * those entries.
 */
export function stillKeptText(nodeId: string, covered: number, replaced: number): string {
  const sent =
    replaced === 0
      ? "needs no snapshot"
      : `gets the snapshot that replaces entries 1 to ${replaced}, and then the rest`;
  return (
    `The newest snapshot covers entries 1 to ${covered}, but ${nodeId} still keeps ` +
    `${replaced + 1} to ${covered}; \`balsa segments list ${nodeId}\` says why.\n` +
    `So a follower that is far behind ${sent}.`
  );
}
