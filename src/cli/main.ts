#!/usr/bin/env node
// This runs the command from the compiler's output. `launcher.ts` runs it from a bundle.
import { runProcess } from "./run-process.ts";

await runProcess();
