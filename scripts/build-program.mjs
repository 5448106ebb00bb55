// Makes dist/bin/balsa.js, the program that people run, out of what tsc has made. A node then
// reads a third of the files at its start, which takes an eighth less time.
import { mkdir, readdir, rm, stat, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { build } from "esbuild";

const root = resolve(import.meta.dirname, "..");
const folder = join(root, "dist/bin");
/** Old parts are kept this long, because a running program may still load them after a rebuild. */
const OLD_PARTS_STAY_MS = 86_400_000;

const { metafile } = await build({
  absWorkingDir: root,
  // The input is not src/, because in a loop esbuild's code for `using` throws the error of an
  // earlier round again.
  entryPoints: { balsa: "dist/cli/main.js" },
  outdir: folder,
  bundle: true,
  // Code that only some commands need goes into separate files, which they load.
  splitting: true,
  platform: "node",
  format: "esm",
  target: "node20",
  packages: "external",
  // With `node --enable-source-maps`, stack traces then name the files of src/.
  sourcemap: true,
  metafile: true,
  logLevel: "warning",
});
for (const name of await readdir(folder)) {
  const path = join(folder, name);
  if (`dist/bin/${name}` in metafile.outputs) continue;
  if (Date.now() - (await stat(path)).mtimeMs > OLD_PARTS_STAY_MS) await rm(path);
}

// Teachers' grading scripts call the labs by this path.
await mkdir(join(root, "dist/scripts"), { recursive: true });
await writeFile(join(root, "dist/scripts/lab.js"), 'import "../labs/main.js";\n');
