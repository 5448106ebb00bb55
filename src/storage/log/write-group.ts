import type { LogIndex } from "../../common/brand.ts";
import type { OpenSegment } from "./segment.ts";

/** Consecutive entries of one segment that are written together. */
export interface WriteGroup {
  readonly segment: OpenSegment;
  readonly first: LogIndex;
  /** The last entry. A truncation can lower it. If it is below `first`, the group is empty. */
  last: LogIndex;
}

export function isEmptyGroup(group: WriteGroup): boolean {
  return group.last < group.first;
}

/** Removes the truncated entries, from `from` on, from a group. */
export function shrinkGroup(group: WriteGroup, from: LogIndex): void {
  if (group.last >= from) group.last = (from - 1) as LogIndex;
}
