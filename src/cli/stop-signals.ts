import { EXIT } from "./failure.ts";

/**
 * Ctrl-C reaches every process of the terminal's job. A parent such as npm, npx, `timeout` or
 * foreman then signals its child once more. So signals within this time count as one.
 */
export const SAME_SIGNAL_MS = 300;

const EXIT_OF_SIGNAL = { SIGINT: EXIT.interrupted, SIGTERM: EXIT.terminated } as const;

type StopSignal = keyof typeof EXIT_OF_SIGNAL;
type Stop = (exitCode: number, signal: StopSignal) => void;

const exit: Stop = (exitCode) => process.exit(exitCode);

/** Calls `stop` at the first Ctrl-C or SIGTERM, and `force` at each later one, until disposed. */
export function onStopSignal(stop: Stop, force: Stop = exit): Disposable {
  return listen(["SIGINT", "SIGTERM"], stop, force);
}

/** Calls `stop` at the first Ctrl-C. The second one ends the process, as SIGTERM always does. */
export function onCtrlC(stop: Stop): void {
  listen(["SIGINT"], stop, exit);
}

function listen(signals: readonly StopSignal[], stop: Stop, force: Stop): Disposable {
  let next = stop;
  let isRepetition = false;

  const listener = (signal: StopSignal): void => {
    if (isRepetition) return;
    isRepetition = true;
    // A busy process runs its timers before it sees a waiting signal, and its immediates after.
    setTimeout(() => setImmediate(() => (isRepetition = false)), SAME_SIGNAL_MS).unref();
    next(EXIT_OF_SIGNAL[signal], signal);
    next = force;
  };

  for (const signal of signals) process.on(signal, listener);
  return {
    [Symbol.dispose]() {
      for (const signal of signals) process.off(signal, listener);
    },
  };
}
