import type { Clock, Random, Scheduler } from "./ports.ts";

/** The machine's clocks: monotonic for decisions, wall time for stamps. */
export const systemClock: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
};

/** Longest delay of `setTimeout`; Node runs a timer with a longer one at once. */
const MAX_DELAY_MS = 0x7fff_ffff;

/** The event loop's own timers. */
export const systemScheduler: Scheduler = {
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(delayMs, MAX_DELAY_MS));
    return () => clearTimeout(timer);
  },
  defer(run) {
    setImmediate(run);
  },
};

/** Timers that do not keep the process alive. */
export const backgroundScheduler: Pick<Scheduler, "after"> = {
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(delayMs, MAX_DELAY_MS)).unref();
    return () => clearTimeout(timer);
  },
};

/** Drawn in advance: a follower draws an election timeout for every message of its leader. */
const words = new Uint32Array(1024);
let used = words.length;

/** Not reproducible, hence different on every node: election timeouts, disk and cluster ids. */
export const systemRandom: Random = {
  next() {
    if (used === words.length) {
      crypto.getRandomValues(words);
      used = 0;
    }
    return (words[used++] ?? 0) / 0x1_0000_0000;
  },
};
