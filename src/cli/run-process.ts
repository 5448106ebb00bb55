import { useNameService } from "../wire/name-lookup.ts";
import { bundleFor } from "./bundles.ts";
import { LookupProcess } from "./connection/lookup-process.ts";
import { runCommandLine } from "./program.ts";
import { exitWhenOutputFails, neverWaitForTerminal } from "./output/terminal.ts";
import { ignoreHangupWithoutTerminal } from "./hangup.ts";

/** Runs the command line of this process, and sets its exit code. */
export async function runProcess(): Promise<void> {
  ignoreHangupWithoutTerminal();
  exitWhenOutputFails();
  neverWaitForTerminal();
  const words = process.argv.slice(2);
  using lookups = new LookupProcess();
  // A node runs for long, so a second process would cost it more than a late exit does.
  if (bundleFor(words) !== "node") useNameService(lookups);
  process.exitCode = await runCommandLine(words);
}
