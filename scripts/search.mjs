// Runs the exhaustive search of the core. It is test code, which the build does not compile.
import { resolve } from "node:path";
import { build } from "esbuild";

const outfile = resolve(import.meta.dirname, "../dist/scripts/search.js");
const entryPoints = [resolve(import.meta.dirname, "../test/raft/search/main.ts")];
await build({
  entryPoints,
  outfile,
  bundle: true,
  packages: "external",
  platform: "node",
  format: "esm",
});
await import(outfile);
