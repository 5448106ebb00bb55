import type { NodeId } from "../../../src/common/brand.ts";

/** The kinds of events that a bound limits. Requests for corrupt entries are not limited. */
export const KINDS = [
  "elections",
  "heartbeats",
  "proposals",
  "changes",
  "snapshots",
  "crashes",
  "hangs",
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
  /** The most moves on one path, if the budget is not the only limit. */
  readonly depth?: number;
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

const EVERYTHING = {
  elections: 2,
  heartbeats: 1,
  proposals: 1,
  changes: 2,
  snapshots: 1,
  crashes: 1,
  hangs: 1,
  newDisks: 1,
  corruptions: 1,
  partitions: 2,
  interruptions: 1,
  delays: 1,
};

/** These run with the long tests. Short paths have all kinds, and longer ones have a few. */
export const SMALL_BOUNDS: readonly Bound[] = [
  {
    name: "crashes",
    voters: 3,
    joiners: 0,
    budget: {
      elections: 2,
      proposals: 1,
      crashes: 1,
      hangs: 1,
      partitions: 1,
      interruptions: 1,
      delays: 1,
    },
    depth: 4,
  },
  {
    name: "elections",
    voters: 3,
    joiners: 0,
    budget: { elections: 4, partitions: 2, interruptions: 3 },
    entriesPerMessage: 1,
  },
  {
    name: "snapshots",
    voters: 3,
    joiners: 0,
    budget: {
      elections: 2,
      heartbeats: 1,
      proposals: 1,
      snapshots: 1,
      corruptions: 1,
      partitions: 2,
    },
    depth: 6,
  },
  {
    name: "members",
    voters: 2,
    joiners: 1,
    budget: { elections: 2, changes: 2, partitions: 1, interruptions: 1 },
  },
  {
    name: "disks",
    voters: 2,
    joiners: 0,
    budget: { elections: 2, changes: 2, newDisks: 1, corruptions: 1, partitions: 2 },
  },
  {
    name: "joiner",
    voters: 3,
    joiners: 1,
    budget: { elections: 2, changes: 1, corruptions: 1, partitions: 2 },
  },
  { name: "all-two", voters: 2, joiners: 1, budget: EVERYTHING, depth: 4 },
  { name: "all-three", voters: 3, joiners: 1, budget: EVERYTHING, depth: 3 },
];

/** No disk hangs, and no message is late. */
const PROMPT = { ...EVERYTHING, hangs: 0, delays: 0 };

export const LARGE_BOUNDS: readonly Bound[] = [
  {
    name: "elections",
    voters: 3,
    joiners: 0,
    budget: { elections: 5, partitions: 2, interruptions: 3 },
    entriesPerMessage: 1,
  },
  {
    name: "crashes",
    voters: 3,
    joiners: 0,
    budget: {
      elections: 2,
      proposals: 1,
      crashes: 1,
      hangs: 1,
      partitions: 1,
      interruptions: 1,
      delays: 1,
    },
  },
  {
    name: "disks",
    voters: 2,
    joiners: 0,
    budget: { elections: 2, changes: 2, snapshots: 1, newDisks: 1, corruptions: 1, partitions: 2 },
  },
  {
    name: "joiner",
    voters: 2,
    joiners: 1,
    budget: { elections: 2, changes: 2, newDisks: 1, corruptions: 1, partitions: 2 },
    depth: 6,
  },
  {
    name: "all-two",
    voters: 2,
    joiners: 1,
    budget: PROMPT,
    depth: 5,
  },
  { name: "all-three", voters: 3, joiners: 1, budget: PROMPT, depth: 4 },
];
