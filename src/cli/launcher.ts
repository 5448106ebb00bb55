#!/usr/bin/env node
// The build turns this file into dist/bin/balsa.js, which lies beside the bundles.
import { createRequire } from "node:module";
import { useCompileCache } from "./compile-cache.ts";
import { bundleFor } from "./bundles.ts";
import type * as program from "./run-process.ts";

const bundle = bundleFor(process.argv.slice(2));
// Compiled code fits only one set of V8's flags, and a node changes them.
useCompileCache(bundle === "node" ? "node" : "commands");
const loaded: unknown = createRequire(import.meta.url)(`./${bundle}.cjs`);
await (loaded as typeof program).runProcess();
