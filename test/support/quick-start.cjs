// Loaded into the processes that tests start. Most live for less than a second, and would spend
// much of their CPU time on compiling.
const { enableCompileCache } = require("node:module");
const path = require("node:path");

const ROOT = path.join(__dirname, "../..");

const [, script] = process.argv;
const isBalsa = /\bbin\/balsa(\.js)?$/.test(script ?? "");
const isNode20 = process.version.startsWith("v20.");

// Node applies source maps only to what it has loaded itself.
const loadsBundles = isBalsa || script?.endsWith("command-server.mjs");
const hasSourceMaps = [...process.execArgv, process.env.NODE_OPTIONS].join().includes("source-maps");
if (isNode20 && loadsBundles && !hasSourceMaps) require("./bundle-cache.cjs");

// Later versions have a cache, which Balsa's command turns on itself. A script outside the checkout
// is temporary, and would only fill it.
if (!isBalsa && (script === undefined || script.startsWith(ROOT + path.sep))) {
  enableCompileCache?.(path.join(ROOT, "node_modules/.cache/balsa-code"));
}
