import { guardStderr } from "../common/system-stderr.ts";
import { UsageChecks } from "./usage-checks.ts";

/** Gives a warning to the process, or to where it is redirected. */
export let warn = (text: string): void => {
  guardStderr();
  process.emitWarning(text, "BalsaWarning");
};

/** All clients of this process share it, so that they do not repeat each other's warnings. */
export const usageChecks = new UsageChecks((text) => warn(text));

/** Sends the client library's warnings to `to`, so that the `balsa` command can format them. */
export function redirectWarnings(to: (text: string) => void): void {
  warn = to;
}
