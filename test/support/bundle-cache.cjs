// Node 20 keeps no compiled code, so each of Balsa's processes would parse megabytes again. This
// keeps it for the bundles of the checkout. Installed packages are loaded as a user's are.
const fs = require("node:fs");
const Module = require("node:module");
const path = require("node:path");
const { cachedDataVersionTag } = require("node:v8");
const { Script } = require("node:vm");

const ROOT = path.join(__dirname, "../..");
const BUNDLES = path.join(ROOT, "dist/bin");
const CACHE = path.join(ROOT, "node_modules/.cache/balsa-bundles");
const PARAMETERS = "exports, require, module, __filename, __dirname, importModule";

/** Returns the cached code, unless the bundle has changed since it was saved. */
function read(cacheFile, bundle) {
  try {
    const isCurrent = fs.statSync(cacheFile).mtimeMs > fs.statSync(bundle).ctimeMs;
    return isCurrent ? fs.readFileSync(cacheFile) : undefined;
  } catch {
    return undefined;
  }
}

/** Renames a complete file, because other processes may read it at any time. */
function save(cacheFile, script) {
  const partial = `${cacheFile}.${process.pid}`;
  try {
    fs.mkdirSync(CACHE, { recursive: true });
    fs.writeFileSync(partial, script.createCachedData());
    fs.renameSync(partial, cacheFile);
  } catch {
    // Without the cache, a start only takes longer.
  }
}

require.extensions[".cjs"] = (module, filename) => {
  if (path.dirname(filename) !== BUNDLES) return require.extensions[".js"](module, filename);
  // The tag depends on the version and the flags of V8.
  const cacheFile = path.join(CACHE, `${path.basename(filename)}-${cachedDataVersionTag()}`);
  const cachedData = read(cacheFile, filename);
  // Code from a cache cannot call `import()` itself.
  const source = fs.readFileSync(filename, "utf8").replaceAll("await import(", "await importModule(");
  const script = new Script(`(function (${PARAMETERS}) {${source}\n})`, { filename, cachedData });
  const load = Module.createRequire(filename);
  script.runInThisContext()(module.exports, load, module, filename, BUNDLES, (name) => import(name));
  if (cachedData === undefined) save(cacheFile, script);
};
