// Makes dist/lib/: the entries that programs import, and the small programs that Balsa starts.
// Node's module loader costs more than most of the modules that it loads, so they are bundled.
// Every file lies two folders below the package's root, where the modules expect to be.
import { readFile, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { build } from "esbuild";
import { FOR_NODE, keepOnly, root } from "./bundling.mjs";

const folder = join(root, "dist/lib");
/** @param {string} module */
const compiled = (module) => join(root, `build/${module}.js`);

/** These share chunks, so each module exists once, with its state and classes such as `LogError`. */
const ENTRIES = {
  client: "client/index",
  node: "embedding/create-node",
  pino: "client/pino/transport",
  testcontainers: "testing/testcontainers/index",
  testing: "testing/index",
  tracing: "wire/tracing",
  "matrix-worker": "cli/workers/matrix-worker",
  "seed-worker": "cli/workers/seed-worker",
};

/** These share nothing with a program, so each is one file. */
const ALONE = {
  "command-guard": "cli/workers/command-guard",
  "compaction-worker": "server/system-compaction-worker",
  "disk-shim": "testing/chaos/disk-shim",
  "failpoint-shim": "testing/chaos/failpoint-shim",
  "link-thread": "testing/chaos/link-thread",
  "missing-globals": "common/missing-globals",
  throttle: "testing/chaos/throttle",
};

/** These must run before gRPC loads, and look for the `require` of a user's bundle. */
const UNBUNDLED = { index: "index", bundling: "wire/bundling" };

/**
 * The modules of each group are imported late, and loaded as one. esbuild makes a file for each
 * combination of late imports that share some code, and every program would load dozens of those.
 * @type {Record<string, string[]>}
 */
const TOGETHER = {
  // Most nodes with a port need most of these modules, and `open` needs none.
  ports: [
    "client/client",
    "embedding/replicated-state",
    "node/config/config-file",
    "server/in-process-channel",
    "service/http/server",
    "service/server",
    "transport/grpc-peer-transport",
  ].map(compiled),
  processes: [
    "testing/chaos/process-cluster",
    "testing/real/cluster",
    "testing/real/directory",
  ].map(compiled),
};

/**
 * protobufjs needs `TextDecoder` while it loads, which jsdom lacks. Jest runs CommonJS before any
 * ES module, so `missing-globals.js` would come too late.
 */
const PROTOBUF_LOADER = `globalThis.TextDecoder ??= require("node:util").TextDecoder;
module.exports = require("protobufjs/light.js");
`;

/** @type {import("esbuild").Plugin} */
const fewChunks = {
  name: "few chunks",
  setup(bundler) {
    bundler.onResolve({ filter: /\/missing-globals\.js$/ }, () => ({
      path: "./missing-globals.js",
      external: true,
    }));
    bundler.onResolve({ filter: /^protobufjs\/light\.js$/ }, () => ({
      path: "./protobuf.cjs",
      external: true,
    }));
    bundler.onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) => {
      if (kind !== "dynamic-import") return undefined;
      const module = resolve(resolveDir, path);
      const group = Object.keys(TOGETHER).find((name) => TOGETHER[name].includes(module));
      return group === undefined ? undefined : { namespace: "together", path: group };
    });
    bundler.onLoad({ filter: /./, namespace: "together" }, ({ path: group }) => ({
      resolveDir: root,
      contents: TOGETHER[group].map((path) => `export * from ${JSON.stringify(path)};`).join("\n"),
    }));
  },
};

/**
 * @param {Record<string, string>} modules
 * @param {import("esbuild").BuildOptions} [options]
 */
function bundle(modules, options) {
  const entryPoints = Object.entries(modules).map(([out, path]) => ({ in: compiled(path), out }));
  return build({ ...FOR_NODE, packages: "external", outdir: folder, entryPoints, ...options });
}

const results = await Promise.all([
  bundle(ALONE),
  bundle(ENTRIES, {
    splitting: true,
    // This import must stay the first, and esbuild puts those of its chunks before all others.
    banner: { js: 'import "./missing-globals.js";' },
    plugins: [fewChunks],
  }),
]);
await keepOnly(folder, results);
await writeFile(join(folder, "protobuf.cjs"), PROTOBUF_LOADER);

const everything = Object.entries({ ...ENTRIES, ...ALONE, ...UNBUNDLED });
const names = new Map(everything.map(([name, module]) => [compiled(module), name]));
for (const [name, module] of Object.entries(UNBUNDLED)) {
  const text = (await readFile(compiled(module), "utf8"))
    .replace(/^\/\/# source.*/m, "")
    .replaceAll(/"(\.\.?\/.*\.js)"/g, (_, path) => {
      const imported = names.get(resolve(dirname(compiled(module)), path));
      if (imported === undefined) throw new Error(`${module} imports ${path}: add it to ENTRIES`);
      return `"./${imported}.js"`;
    });
  await writeFile(join(folder, `${name}.js`), text);
}
