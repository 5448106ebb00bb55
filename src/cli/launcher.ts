#!/usr/bin/env node
// The build turns this file into dist/bin/balsa.js, which lies beside the bundles.
import { join } from "node:path";
import { bundleFor } from "./bundles.ts";
import { loadBundle } from "./compile-cache.ts";
import { restartWithFlags } from "./engine-flags.ts";
import type * as program from "./run-process.ts";

const words = process.argv.slice(2);
const bundle = bundleFor(words);
if (bundle === "node") await restartWithFlags();

const loaded = loadBundle(join(import.meta.dirname, `${bundle}.cjs`), words);
await (loaded as typeof program).runProcess();
