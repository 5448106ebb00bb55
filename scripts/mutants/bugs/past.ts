import type { Mutant } from "../mutant.ts";

const SOURCE = "a bug of Balsa in release 50c5a4a1";

/** Bugs that need a cluster with a past, and then a restored disk. */
export const PAST_BUGS: readonly Mutant[] = [
  {
    name: "replay-forgets-marks",
    title: "a replay deletes the disk marks of members that an old configuration does not name",
    source: SOURCE,
    breaks: "An older copy of a newer member's disk votes.",
    edits: [
      {
        file: "runtime/replica/members/committed-members.ts",
        find: "if (replay.isOver && state.configuration !== undefined)",
        replace: "if (replay !== undefined && state.configuration !== undefined)",
      },
      {
        file: "runtime/peers/disk-marks.ts",
        find: "new Set([...membersOf(membership), ...members.peers])",
        replace: "membersOf(membership)",
      },
    ],
    simulation: { faults: "restores", past: "founders-gone,long-replay", faultsMs: 14_000 },
  },
  {
    name: "second-start-hides-copy",
    title: "a disk keeps what it held before a start only for the nodes that it knows",
    source: SOURCE,
    breaks: "An older copy that starts often enough passes the handshake with a newer member.",
    edits: [
      {
        file: "storage/disk/known-disks.ts",
        find: "beforeUnknown: beforeUnknown ?? held,",
        replace: "beforeUnknown: beforeUnknown && held,",
      },
    ],
    simulation: { faults: "restores", past: "grown", faultsMs: 14_000 },
  },
  {
    name: "old-founder-serves",
    title: "a copy from the founder's time as a single node ignores the later members",
    source: SOURCE,
    breaks: "It acknowledges appends beside its cluster.",
    edits: [
      {
        file: "runtime/guards/old-copy.ts",
        find: "configuration.index < committedConfiguration;",
        replace: "configuration.index < 0;",
      },
    ],
    simulation: { faults: "forks", past: "grown", faultsMs: 8000 },
  },
  {
    name: "start-forgets-commits",
    title: "a node that starts ignores the commits that its files record",
    source: SOURCE,
    breaks: "After a restore that nobody noticed, it deletes the last copy of committed records.",
    edits: [
      {
        file: "storage/log/log-contents.ts",
        find: "Math.max(this.committed, this.committedAtStart) as LogIndex",
        replace: "this.committed as LogIndex",
      },
    ],
    simulation: { faults: "forks", past: "grown", faultsMs: 8000 },
  },
];
