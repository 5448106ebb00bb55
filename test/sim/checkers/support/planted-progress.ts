import { goodRun, PROGRESS } from "./good-run.ts";

const withClient = (changes: object) => () => ({
  ...goodRun(),
  progress: { ...PROGRESS, clients: [{ ...PROGRESS.clients[0], ...changes }] },
});

/** One run for each way in which a fault that stays can stop the healthy rest. */
export const PLANTED_PROGRESS = [
  {
    check: "progress",
    title: "a client waits too long between two steps",
    plant: withClient({ stepsMs: [1100, 2500, 2900] }),
    message: "writer makes no progress for 1400 ms",
  },
  {
    check: "progress",
    title: "a client goes on only after the fault has ended",
    plant: withClient({ stepsMs: [500, 3001] }),
    message: "writer makes no progress for 2000 ms",
  },
  {
    check: "progress",
    title: "a client ends with an error",
    plant: withClient({ error: { timeMs: 2950, text: "STORAGE_FULL" } }),
    message: "writer ends with STORAGE_FULL",
  },
  {
    check: "progress",
    title: "two nodes hand a log back and forth",
    plant: () => ({ ...goodRun(), progress: { ...PROGRESS, elections: { orders: 9 } } }),
    message: "the log orders gets a new leader 9 times",
  },
  {
    check: "liveness",
    title: "a stream stays paused after the faults",
    plant: () => {
      const run = goodRun();
      const pauses = [{ nodeId: "n1", call: "AppendStream", fromMs: 0, untilMs: 600_000 }];
      return { ...run, recovery: { ...run.recovery, pauses } };
    },
    message: "n1 leaves a stream of AppendStream paused",
  },
];
