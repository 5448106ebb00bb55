#!/usr/bin/env node
import { runCommandLine } from "./program.ts";
import { exitWhenOutputFails, neverWaitForTerminal } from "./output/terminal.ts";
import { ignoreHangupWithoutTerminal } from "./hangup.ts";

ignoreHangupWithoutTerminal();
exitWhenOutputFails();
neverWaitForTerminal();
process.exitCode = await runCommandLine(process.argv.slice(2));
