// Raft saves one value, but its parts are stored in different places.
import { isDeepStrictEqual } from "node:util";
import type { Entry, Saved, Snapshot } from "../raft/starter.ts";

export interface Parts {
  /** It is `null` until the first save. */
  readonly termAndVote: Pick<Saved, "term" | "vote"> | null;
  readonly snapshot: Snapshot | null;
  /** The entries after the snapshot. */
  readonly entries: readonly Entry[];
  /** All the rest: the student's own fields, and in `log` a dummy entry or covered entries. */
  readonly added: Pick<Saved, "log" | "snapshot">;
}

export const NOTHING_ADDED: Parts["added"] = { log: [], snapshot: null };

export function snapshotIndexOf({ snapshot }: Pick<Parts, "snapshot">): number {
  return snapshot?.lastIncludedIndex ?? 0;
}

/** `saved.log` does not say at which index it begins, so this counts back from `lastIndex`. */
export function split(saved: Saved, lastIndex: number): Parts {
  // Without type checks, a solution can save a text or an array, which has no parts.
  if (typeof saved !== "object" || Array.isArray(saved)) {
    return { termAndVote: null, snapshot: null, entries: [], added: saved };
  }
  const { term, vote, ...added } = saved;
  const snapshot = snapshotIndexOf(saved) > 0 ? saved.snapshot : null;
  if (snapshot !== null) added.snapshot = null;
  const count = lastIndex - snapshotIndexOf(saved);
  const entries = Array.isArray(saved.log) && count > 0 ? saved.log.slice(-count) : [];
  if (entries.length > 0) added.log = saved.log.slice(0, -entries.length);
  return { termAndVote: { term, vote }, snapshot, entries, added };
}

export function join({ termAndVote, snapshot, entries, added }: Parts): Saved | null {
  if (termAndVote === null) {
    return isDeepStrictEqual(added, NOTHING_ADDED) ? null : (added as Saved);
  }
  const saved = { ...termAndVote, ...added };
  if (snapshot !== null) saved.snapshot = snapshot;
  if (entries.length > 0) saved.log = [...added.log, ...entries];
  return saved;
}

/** Whether the student saves more than the paper does, in any place. */
export function hasAdditions({ snapshot, entries, added }: Parts): boolean {
  return (
    !isDeepStrictEqual(added, NOTHING_ADDED) ||
    entries.some((entry) => hasOtherFields(entry, ["term", "command"])) ||
    hasOtherFields(snapshot, ["lastIncludedIndex", "lastIncludedTerm", "state"])
  );
}

function hasOtherFields(value: object | null, known: readonly string[]): boolean {
  return Object.keys(value ?? {}).some((field) => !known.includes(field));
}

/** Makes a copy as JSON. It shares the strings, or each save would cost as much as a snapshot. */
export function copyOf(saved: Saved): Saved {
  const strings: string[] = [];
  const json = JSON.stringify(saved, (_, value: unknown) =>
    typeof value === "string" ? String(strings.push(value) - 1) : value,
  );
  return JSON.parse(json, (_, value: unknown) =>
    typeof value === "string" ? strings[Number(value)] : value,
  ) as Saved;
}
