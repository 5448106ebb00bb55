// Makes the entry of "balsa/testing", with the simulator's hundreds of modules in one file. They
// cannot be loaded on demand, because the constructor of `TestCluster` is synchronous.
import { dirname, join, relative, resolve, sep } from "node:path";
import { build } from "esbuild";

const root = resolve(import.meta.dirname, "..");
const outfile = join(root, "dist/testing/bundle.js");
/**
 * These modules and all that they import stay outside the bundle, so that a class such as
 * `LogError` is the same in every entry of the package.
 */
const SHARED = [
  "dist/index.js",
  "dist/embedding/not-applied-error.js",
  "dist/testing/real/start-cluster.js",
];

/** @satisfies {import("esbuild").BuildOptions} */
const COMMON = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  format: "esm",
  target: "node20",
  packages: "external",
  logLevel: "warning",
};

const { metafile } = await build({
  ...COMMON,
  entryPoints: SHARED,
  outdir: "unused",
  write: false,
  metafile: true,
});
const shared = new Set(Object.keys(metafile.inputs).map((path) => resolve(root, path)));

/** @type {import("esbuild").Plugin} */
const withoutShared = {
  name: "without shared modules",
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
      const module = resolve(resolveDir, path);
      if (!shared.has(module)) return undefined;
      return {
        path: `./${relative(dirname(outfile), module).replaceAll(sep, "/")}`,
        external: true,
      };
    });
  },
};

await build({
  ...COMMON,
  entryPoints: ["dist/testing/index.js"],
  outfile,
  // With `node --enable-source-maps`, stack traces then name the files of src/.
  sourcemap: true,
  sourcesContent: false,
  plugins: [withoutShared],
});
