import { AssertionError } from "../common/assert.ts";
import { bugIn, type FatalError } from "../common/errors.ts";
import { isError } from "../common/realms.ts";
import type { NodeLogger } from "../server/node-logger.ts";
import { EXIT, reportOf } from "./failure.ts";
import { say } from "./output/terminal.ts";
import { onHangup } from "./hangup.ts";
import { onStopSignal } from "./stop-signals.ts";

/** Ends the process at once, without cleaning up: recovery does that at the next start. */
export function exitBecause(error: FatalError): never {
  sayReason(error.message, error);
  process.exit(error.exitCode);
}

/** The stack of a bug comes second, because a supervisor takes the first line for the reason. */
function sayReason(reason: string, thrown: unknown): void {
  const wantsAny = process.env["BALSA_DEBUG"] && isError(thrown);
  const stack = (bugIn(thrown) ?? (wantsAny ? thrown : undefined))?.stack;
  say(stack === undefined ? `balsa: ${reason}` : `balsa: ${reason}\n${stack}`);
}

/** Ends the process at any exception that nothing catches. */
export function exitOnUnexpected(logger: NodeLogger): void {
  const exit = (thrown: unknown) => {
    logger.fatal(thrown);
    const { message, exitCode } = reportOf(thrown);
    sayReason(`unexpected: ${message}`, thrown);
    process.exit(thrown instanceof AssertionError ? EXIT.invariant : exitCode);
  };
  process.on("uncaughtException", exit).on("unhandledRejection", exit);
}

/**
 * Resolves to an exit code when the process is asked to stop. A second signal ends it at once. Call
 * this only when the node runs: until then signals should have their default effect, and a start
 * that fails must not wait for its stdin.
 */
export function stopRequests(): Promise<number> {
  const requested = Promise.withResolvers<number>();
  let count = 0;
  const request = (exitCode: number) => {
    if (++count > 1) process.exit(exitCode);
    requested.resolve(exitCode);
  };
  onStopSignal(request);
  onHangup(() => requested.resolve(EXIT.terminated));
  if (process.env["BALSA_SUPERVISED"] !== undefined) {
    // The supervisor holds the other end and never writes, so the end of stdin means that it is
    // gone.
    process.stdin.on("end", () => request(EXIT.terminated)).resume();
    process.stdin.on("error", () => request(EXIT.terminated));
  }
  return requested.promise;
}
