#!/usr/bin/env node
import { runCommandLine } from "./program.ts";
import { exitWhenOutputFails, neverWaitForTerminal } from "./output/terminal.ts";

exitWhenOutputFails();
neverWaitForTerminal();
process.exitCode = await runCommandLine(process.argv.slice(2));
