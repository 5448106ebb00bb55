#!/usr/bin/env node
// The build turns this file into dist/bin/balsa.js, which lies beside the bundles.
import { createRequire } from "node:module";
import { useCompileCache } from "./compile-cache.ts";
import { bundleFor } from "./bundles.ts";
import type * as program from "./run-process.ts";

const bundle = bundleFor(process.argv.slice(2));
useCompileCache();
const loaded: unknown = createRequire(import.meta.url)(`./${bundle}.cjs`);
await (loaded as typeof program).runProcess();
