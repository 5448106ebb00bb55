// Bundles the entries "balsa/node" and "balsa/testing". Each has hundreds of modules, and Node's
// module loader costs more than most of them.
import { readdir, rm } from "node:fs/promises";
import { dirname, join, relative, resolve, sep } from "node:path";
import { build } from "esbuild";

const root = resolve(import.meta.dirname, "..");
/**
 * These modules have state, or a class or value such as `LogError` that must be the same in every
 * entry of the package. "balsa/node" has its own copy of the rest of the client.
 */
const SHARED = [
  "client/client-warnings",
  "client/queues/job-verdicts",
  "client/record",
  "common/assert",
  "common/system-ports",
  "embedding/not-applied-error",
  "wire/grpc/grpc-internals",
  "wire/grpc/name-resolver",
  "wire/name-lookup",
  "wire/tracing",
].map((name) => `dist/${name}.js`);

/** @satisfies {import("esbuild").BuildOptions} */
const COMMON = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  format: "esm",
  target: "es2025",
  packages: "external",
  metafile: true,
  logLevel: "warning",
};

/**
 * Keeps these modules and all that they import outside a bundle in `folder`.
 * @param {string[]} entryPoints
 * @param {string} folder
 * @returns {Promise<import("esbuild").Plugin>}
 */
async function without(entryPoints, folder) {
  const { metafile } = await build({ ...COMMON, entryPoints, outdir: "unused", write: false });
  const shared = new Set(Object.keys(metafile.inputs).map((path) => resolve(root, path)));

  return {
    name: "without shared modules",
    setup(bundler) {
      bundler.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
        const module = resolve(resolveDir, path);
        if (!shared.has(module)) return undefined;
        return { path: `./${relative(folder, module).replaceAll(sep, "/")}`, external: true };
      });
    },
  };
}

/** Most nodes with a port need most of these modules, and `open` needs none. */
const FOR_PORTS = [
  "client/client",
  "embedding/replicated-state",
  "runtime/config/config-file",
  "server/in-process-channel",
  "service/http/server",
  "service/server",
  "transport/grpc-peer-transport",
].map((name) => join(root, `dist/${name}.js`));

/**
 * Loads those modules as one. esbuild makes a file for each combination of late imports that share
 * some code, and every program would have to load dozens of such files.
 * @type {import("esbuild").Plugin}
 */
const portsTogether = {
  name: "ports together",
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) =>
      kind === "dynamic-import" && FOR_PORTS.includes(resolve(resolveDir, path))
        ? { namespace: "together", path: "ports" }
        : undefined,
    );
    bundler.onLoad({ filter: /./, namespace: "together" }, () => ({
      resolveDir: root,
      contents: FOR_PORTS.map((path) => `export * from ${JSON.stringify(path)};`).join("\n"),
    }));
  },
};

/**
 * Writes bundle.js beside `entry`. At that depth, the modules still find the package's files.
 * @param {string} entry
 * @param {string[]} shared
 * @param {import("esbuild").Plugin[]} plugins
 */
async function buildEntry(entry, shared, plugins = []) {
  const folder = join(root, dirname(entry));
  const { metafile } = await build({
    ...COMMON,
    entryPoints: { bundle: entry },
    outdir: folder,
    // In one file, the packages of a module that is loaded on demand would be loaded at once.
    splitting: true,
    chunkNames: "bundle.[name]-[hash]",
    // This import must stay the first, and esbuild puts those of its chunks before all others.
    banner: { js: 'import "../common/missing-globals.js";' },
    // With `node --enable-source-maps`, stack traces then name the files of src/.
    sourcemap: true,
    sourcesContent: false,
    plugins: [await without(shared, folder), ...plugins],
  });

  for (const name of await readdir(folder)) {
    const isCurrent = `${dirname(entry)}/${name}` in metafile.outputs;
    if (name.startsWith("bundle.") && !isCurrent) await rm(join(folder, name));
  }
}

await Promise.all([
  buildEntry("dist/embedding/create-node.js", SHARED, [portsTogether]),
  buildEntry("dist/testing/index.js", [
    ...SHARED,
    "dist/index.js",
    "dist/testing/real/start-cluster.js",
  ]),
]);
