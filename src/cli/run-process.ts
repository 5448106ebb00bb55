import { runCommandLine } from "./program.ts";
import { exitWhenOutputFails, neverWaitForTerminal } from "./output/terminal.ts";
import { ignoreHangupWithoutTerminal } from "./hangup.ts";

/** Runs the command line of this process, and sets its exit code. */
export async function runProcess(): Promise<void> {
  ignoreHangupWithoutTerminal();
  exitWhenOutputFails();
  neverWaitForTerminal();
  process.exitCode = await runCommandLine(process.argv.slice(2));
}
