import type { Mutant } from "../mutant.ts";

/** Bugs that lose nothing, but let one fault that stays stop the healthy rest. */
export const LASTING_BUGS: readonly Mutant[] = [
  {
    name: "unfit-leader-stays",
    title: "a leader keeps its log although a follower is fitter",
    source: "Balsa 0.2.0",
    breaks: "One nearly full disk stops the appends of every log that its node leads.",
    edits: [
      {
        file: "raft/transfer.ts",
        find: "best.follower.handicap < own",
        replace: "best.follower.handicap < FIT",
      },
    ],
    simulation: { faults: "stays-full" },
  },
  {
    name: "stream-stays-paused",
    title: "a stream that is paused already does not wait for room on the node",
    source: "Balsa 0.2.0",
    breaks: "After an overload, all appends of a producer time out.",
    edits: [
      {
        file: "service/append.ts",
        find: "if (pending.full) pending.whenRoom",
        replace: "if (pending.full && !this.#isPaused) pending.whenRoom",
      },
    ],
    simulation: { faults: "flood" },
  },
  {
    name: "tail-stays-on-laggard",
    title: "a follower that gets no entries keeps its tails",
    source: "Balsa 0.2.0",
    breaks: "Tails and groups get no further record, and no error.",
    edits: [
      {
        file: "service/follower-watch.ts",
        find: "lagMs > MAX_TAIL_LAG_MS",
        replace: "lagMs > 1000 * MAX_TAIL_LAG_MS",
      },
    ],
    simulation: { faults: "stays-full" },
  },
];
