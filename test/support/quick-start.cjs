// Loaded into the processes that tests start. Most live for less than a second, and would spend a
// fifth of their CPU time on compiling, optimizing and collecting garbage.
const { enableCompileCache } = require("node:module");
const path = require("node:path");
const { setFlagsFromString } = require("node:v8");

const ROOT = path.join(__dirname, "../..");
/** Nearly every command of Balsa loads these modules of Node. */
const BUILT_IN =
  "assert child_process crypto dns fs/promises http http2 https os perf_hooks readline " +
  "stream/promises timers/promises tls tty worker_threads zlib";
/** These commands simulate a cluster, and gain from optimized code. */
const SIMULATING = ["sim", "lesson", "view"];

const [, script, command] = process.argv;
const isBalsa = /\bbin\/balsa(\.js)?$/.test(script ?? "");
/** A node chooses its own flags for the garbage collector, and tests must see their effect. */
const isNode = isBalsa && command === "start";
const isBrief = isBalsa && !isNode && !SIMULATING.includes(command);
const isNode20 = process.version.startsWith("v20.");

// After a flag has changed, V8 refuses the compiled code that Node has for its own modules.
if (isBrief || (isBalsa && isNode20)) for (const name of BUILT_IN.split(" ")) require(`node:${name}`);

if (isNode20) setFlagsFromString("--interrupt-budget=1500000");
else if (isBrief) {
  setFlagsFromString("--invocation-count-for-maglev=5000 --invocation-count-for-turbofan=40000");
}
if (isBrief) setFlagsFromString("--no-incremental-marking --semi-space-growth-factor=16");

// Node applies source maps only to what it has loaded itself.
const loadsBundles = isBalsa || script?.endsWith("command-server.mjs");
const hasSourceMaps = [...process.execArgv, process.env.NODE_OPTIONS].join().includes("source-maps");
if (isNode20 && loadsBundles && !hasSourceMaps) require("./bundle-cache.cjs");

// Later versions have a cache, which Balsa's command turns on itself. A script outside the checkout
// is temporary, and would only fill it.
if (!isBalsa && (script === undefined || script.startsWith(ROOT + path.sep))) {
  enableCompileCache?.(path.join(ROOT, "node_modules/.cache/balsa-code"));
}
