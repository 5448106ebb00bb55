/** The time. It is injected, so that the simulator can replace it. */
export interface Clock {
  /** Monotonic milliseconds; elections and timeouts use nothing else. */
  nowMs(): number;
  /** Milliseconds since 1970. It may be wrong: a majority of the voters must agree with it. */
  wallMs(): number;
}

/** Stops what was scheduled; calling it twice, or too late, does nothing. */
export type Cancel = () => void;

/** Timers, injected. The scheduler of a node that the simulator has crashed never calls back. */
export interface Scheduler {
  /** Calls `run` once, `delayMs` from now at the earliest. */
  after(delayMs: number, run: () => void): Cancel;
  /** Calls `run` once, after all events that have already arrived: later ones gather meanwhile. */
  defer(run: () => void): void;
}

/** Milliseconds since a slow link last made calls wait behind moving data; infinite: never. */
export type SinceCongested = () => number;

/** Calls `run` after `delayMs`, but not before the link has been free of congestion for as long. */
export function afterCongestion(
  scheduler: Pick<Scheduler, "after">,
  delayMs: number,
  sinceCongested: SinceCongested | undefined,
  run: () => void,
): Cancel {
  const look = (): void => {
    const leftMs = delayMs - (sinceCongested?.() ?? Number.POSITIVE_INFINITY);
    if (leftMs > 0) cancel = scheduler.after(leftMs, look);
    else run();
  };
  let cancel = scheduler.after(delayMs, look);
  return () => cancel();
}

/** Random numbers, injected, so that a seed reproduces a run. */
export interface Random {
  /** A float in [0, 1). */
  next(): number;
}

/** A random integer from `min` to `max`, both included. */
export function randomInteger(random: Random, min: number, max: number): number {
  return min + Math.floor(random.next() * (max - min + 1));
}

/** `bytes` random bytes as lower-case hex: disk ids and cluster ids. */
export function randomHex(random: Random, bytes: number): string {
  let hex = "";
  for (let i = 0; i < bytes; i++)
    hex += randomInteger(random, 0, 255).toString(16).padStart(2, "0");
  return hex;
}

/** mulberry32: one 32-bit word of state, good enough to draw faults and timeouts from a seed. */
export function seededRandom(seed: number): Random {
  // Signed, so that it stays a small integer to the engine; the bits are the same.
  let state = seed | 0;
  return {
    next() {
      state = (state + 0x6d2b79f5) | 0;
      let mixed = state;
      mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
      return ((mixed ^ (mixed >>> 14)) >>> 0) / 0x1_0000_0000;
    },
  };
}
