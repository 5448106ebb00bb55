import { Worker, workerData } from "node:worker_threads";

/** The thread runs this file from `dist/`, also when the driver runs from `src/` or a bundle. */
const THIS_FILE = new URL("../../dist/chaos/throttle.js", import.meta.url);

/** Linux divides the time of a container into periods of this length. */
const PERIOD_MS = 100;
/** A system cannot time shorter turns, so a tiny share gets a longer period. */
const MIN_TURN_MS = 1;

/** The states of a throttle. Its thread sends a signal only in `SIGNALLING`. */
const WAITING = 0;
const SIGNALLING = 1;
const ENDED = 2;

interface ThreadData {
  readonly throttledPid: number;
  readonly share: number;
  readonly state: Int32Array;
}

/**
 * Lets a process run for only `share` of each period, by SIGSTOP and SIGCONT. That needs no
 * privileges, and works on macOS too. The cycle has a thread of its own, so that it goes on while
 * the driver is blocked. If the driver dies, its `Reaper` kills the process.
 */
export class Throttle {
  readonly #state = new Int32Array(new SharedArrayBuffer(4));

  constructor(throttledPid: number, share: number) {
    const data: ThreadData = { throttledPid, share, state: this.#state };
    // An error of the thread ends the driver, because the test would otherwise lack its fault.
    new Worker(THIS_FILE, { workerData: data, execArgv: [], env: {} }).unref();
  }

  /** No signal follows this call. The process may be stopped, so the caller must continue it. */
  end(): void {
    while (Atomics.compareExchange(this.#state, 0, WAITING, ENDED) === SIGNALLING)
      Atomics.wait(this.#state, 0, SIGNALLING, 1);
    Atomics.notify(this.#state, 0);
  }
}

function cycle({ throttledPid, share, state }: ThreadData): void {
  const turnMs = Math.max(MIN_TURN_MS, share * PERIOD_MS);
  const signalAndWait = (signal: NodeJS.Signals, ms: number): boolean => {
    if (Atomics.compareExchange(state, 0, WAITING, SIGNALLING) !== WAITING) return false;
    try {
      process.kill(throttledPid, signal);
    } catch {
      // The process has ended, and the driver has not noticed that yet.
      return false;
    } finally {
      Atomics.store(state, 0, WAITING);
    }
    Atomics.wait(state, 0, WAITING, ms);
    return true;
  };
  while (signalAndWait("SIGSTOP", turnMs / share - turnMs) && signalAndWait("SIGCONT", turnMs));
}

// A test runner may load this file in a thread of its own, which has other data.
if ((workerData as Partial<ThreadData> | null)?.throttledPid) cycle(workerData as ThreadData);
