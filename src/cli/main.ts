#!/usr/bin/env node
import { runCommandLine } from "./program.ts";
import { leaveWhenOutputFails, neverWaitForTerminal } from "./output/terminal.ts";

leaveWhenOutputFails();
neverWaitForTerminal();
process.exitCode = await runCommandLine(process.argv.slice(2));
