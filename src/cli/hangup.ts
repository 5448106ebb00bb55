import { isatty } from "node:tty";

/** The descriptors that `nohup` takes off the terminal. On macOS, it leaves stdin there. */
const REDIRECTED = process.platform === "linux" ? [0, 1, 2] : [1, 2];

/** This is noted at the start, because a terminal that has closed is not recognized any more. */
const usesTerminal = REDIRECTED.some((descriptor) => isatty(descriptor));

/**
 * Lets a process that uses no terminal survive SIGHUP. `nohup` alone cannot do so, because Node
 * restores the default action of the signal when it starts.
 */
export function ignoreHangupWithoutTerminal(): void {
  // A supervised node must end at `cluster kill --signal HUP`.
  if (!usesTerminal && process.env["BALSA_SUPERVISED"] === undefined) {
    process.on("SIGHUP", () => {});
  }
}

/** Calls `stop` when the terminal that this process uses is closed, until it is disposed. */
export function onHangup(stop: () => void): Disposable {
  let isStopping = false;
  const listener = (): void => {
    // Both the shell and the kernel may send the signal, and a second stop would be a forced one.
    if (!isStopping) stop();
    isStopping = true;
  };
  if (usesTerminal) process.on("SIGHUP", listener);
  return { [Symbol.dispose]: () => void process.off("SIGHUP", listener) };
}
