import { assert } from "../../../src/common/assert.ts";
import type { NodeId } from "../../../src/common/brand.ts";

/** The kinds of events that a bound limits. Requests for corrupt entries are not limited. */
export const KINDS = [
  "elections",
  "heartbeats",
  "proposals",
  "reads",
  "transfers",
  "changes",
  "snapshots",
  "crashes",
  // After a restart, unlike a crash, the node knows what it had committed.
  "restarts",
  "hangs",
  // A disk that hung finishes its writes.
  "recoveries",
  "newDisks",
  "corruptions",
  "partitions",
  "interruptions",
  "delays",
] as const;

export type Kind = (typeof KINDS)[number];

export interface Bound {
  readonly name: string;
  readonly voters: number;
  /** Nodes that know no members at first. */
  readonly joiners: number;
  readonly entriesPerMessage?: number;
  /** How often each kind may happen on one path. A kind that is left out never happens. */
  readonly budget: Readonly<Partial<Record<Kind, number>>>;
}

export function entriesPerMessageOf({ entriesPerMessage = 10 }: Bound): number {
  return entriesPerMessage;
}

export function idsOf({ joiners, voters }: Bound): readonly NodeId[] {
  return Array.from({ length: voters + joiners }, (_, at) => `n${at + 1}`);
}

export function foundersOf(bound: Bound): readonly NodeId[] {
  return idsOf(bound).slice(0, bound.voters);
}

function within(name: string, voters: number, budget: Bound["budget"], joiners = 0): Bound {
  return { name, voters, joiners, budget };
}

/** This often needs fewer states than a high limit, because it need not distinguish paths. */
const ANY = Number.POSITIVE_INFINITY;

/** These run with the long tests. Each has so few kinds of event that every path is finished. */
export const SMALL_BOUNDS: readonly Bound[] = [
  within("late-appends", 2, { elections: 2, proposals: 2, heartbeats: 1, delays: 1 }),
  within("votes", 3, { elections: 2, crashes: 1, partitions: 2, delays: 1 }),
  within("syncs", 2, {
    elections: 2,
    proposals: 1,
    crashes: 1,
    hangs: 1,
    recoveries: 1,
    interruptions: 1,
  }),
  {
    ...within("elections", 3, { elections: 4, partitions: 2, interruptions: 1 }),
    entriesPerMessage: 1,
  },
  {
    ...within("conflicts", 3, { elections: 2, proposals: 2, heartbeats: 1, partitions: 3 }),
    entriesPerMessage: 1,
  },
  within("reads", 3, { elections: 2, reads: 1, partitions: 2, interruptions: 1 }),
  within("late-reads", 2, {
    elections: 1,
    proposals: 1,
    reads: 2,
    heartbeats: 1,
    crashes: 1,
    delays: 1,
  }),
  within("transfers", 3, {
    elections: 1,
    proposals: 1,
    reads: 1,
    transfers: 2,
    partitions: 1,
    delays: 1,
  }),
  within("restarts", 3, { elections: 2, proposals: 1, restarts: 1, corruptions: 1, partitions: 2 }),
  within("repairs", 3, { elections: 2, corruptions: 1, partitions: 2, interruptions: 1 }),
  within("snapshots", 3, {
    elections: 2,
    proposals: 1,
    heartbeats: 1,
    snapshots: 1,
    partitions: ANY,
  }),
  within("late-snapshots", 2, {
    elections: 1,
    proposals: 1,
    heartbeats: 2,
    snapshots: 1,
    corruptions: 1,
    delays: 1,
  }),
  within("slow-snapshots", 3, {
    elections: 1,
    proposals: 2,
    snapshots: 2,
    hangs: 1,
    partitions: ANY,
  }),
  within("members", 2, { elections: 2, changes: 2, partitions: 1, interruptions: 1 }, 1),
  within("lost-change", 3, { elections: 2, changes: 1, heartbeats: 1, partitions: ANY }),
  within("growth", 1, { elections: 1, changes: 2, heartbeats: 1, snapshots: 1, partitions: 1 }, 1),
  within("lost-disk", 3, { elections: 2, proposals: 1, heartbeats: 1, newDisks: 1, partitions: 1 }),
  within("replacement", 1, { elections: 2, changes: 1, partitions: 1, interruptions: 1 }, 1),
  within("disks", 2, { elections: 1, changes: 2, newDisks: 1, corruptions: 1, partitions: 2 }),
  within("promotion", 2, { elections: 2, changes: 1, corruptions: 1, partitions: 2 }, 1),
];

const PAIRED: readonly Kind[] = [
  "reads",
  "transfers",
  "changes",
  "snapshots",
  "restarts",
  "hangs",
  "newDisks",
  "corruptions",
];

/** The other bounds were chosen for known bugs. These let each two features meet. */
const PAIRS = PAIRED.flatMap((one, at) =>
  PAIRED.slice(at + 1).map((other) =>
    within(`${one}+${other}`, 2, { elections: 2, proposals: 1, delays: 1, [one]: 1, [other]: 1 }),
  ),
);

const LARGE_BOUNDS: readonly Bound[] = [
  ...PAIRS,
  within("hidden-change", 2, { elections: 1, changes: 2, newDisks: 1, corruptions: 2 }),
  within("joiner", 3, { elections: 2, changes: 1, corruptions: 1, partitions: 2 }, 1),
  {
    ...within("five-elections", 3, { elections: 5, partitions: 2, interruptions: 3 }),
    entriesPerMessage: 1,
  },
  within("crashes", 3, {
    elections: 2,
    proposals: 1,
    crashes: 1,
    hangs: 1,
    partitions: 1,
    interruptions: 1,
    delays: 1,
  }),
  within("trimmed-disks", 2, {
    elections: 2,
    changes: 2,
    snapshots: 1,
    newDisks: 1,
    corruptions: 1,
    partitions: 2,
  }),
];

export const BOUNDS: readonly Bound[] = [...SMALL_BOUNDS, ...LARGE_BOUNDS];

export function boundNamed(name: string): Bound {
  const bound = BOUNDS.find((one) => one.name === name);
  assert(bound !== undefined, `there is a bound named ${name}`);
  return bound;
}
