import fs from "node:fs";
import { createRequire, enableCompileCache, flushCompileCache } from "node:module";
import { basename, dirname, join } from "node:path";
import { Script } from "node:vm";
import { crc32 } from "node:zlib";
import { packagePath } from "../server/package-files.ts";

/** A node has run most of its code by then, and may be killed before it exits. */
const WARM_MS = 10_000;
const CRC_BYTES = 4;

/**
 * Runs a bundle, and returns its exports. Node's own cache has only the code that V8 compiles
 * before a module runs, which leaves out nearly every function. This one is written after a command
 * has run, so each command has a file of its own.
 */
export function loadBundle(
  path: string,
  words: readonly string[],
  modules: string = packagePath("node_modules"),
): unknown {
  const require = createRequire(path);
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  const isOff = NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE || process.sourceMapsEnabled;
  const folder = isOff ? undefined : cacheFolderIn(modules);
  if (folder === undefined) return require(path);
  // The packages outside the bundle still use Node's cache.
  enableCompileCache(folder);

  // The build writes only ASCII, and the wrapper keeps the numbers of the lines.
  const source = fs.readFileSync(path);
  const code = source.toString("latin1");
  const text = `(function (module, require, __filename, __dirname) {${code}\n})`;
  const sourceCrc = crc32(source);
  const file = join(folder, `${basename(path)}-${cacheName(words)}`);
  const script = new Script(text, { filename: path, cachedData: readCache(file, sourceCrc) });

  if (script.cachedDataRejected !== false) {
    const save = (): void => writeCache(file, sourceCrc, script);
    // A command that has failed has left out most of its code.
    process.once("exit", (status) => status === 0 && save());
    setTimeout(save, WARM_MS).unref();
  }

  const module = { exports: {} };
  (script.runInThisContext() as (...args: unknown[]) => void)(module, require, path, dirname(path));
  return module.exports;
}

/** V8 rejects a cache that was made with other flags, so a node with flags has its own. */
function cacheName(words: readonly string[]): string {
  const [command = ""] = words;
  const runs = /^[a-z]{1,20}$/.test(command) && !words.includes("--help") && !words.includes("-h");
  return `${runs ? command : "help"}${process.execArgv.length > 0 ? "-flags" : ""}`;
}

/** V8 checks its version and flags, but neither the source nor the bytes. One CRC covers both. */
function readCache(file: string, sourceCrc: number): Buffer | undefined {
  try {
    const bytes = fs.readFileSync(file);
    const code = bytes.subarray(0, -CRC_BYTES);
    return bytes.readUInt32LE(code.length) === crc32(code, sourceCrc) ? code : undefined;
  } catch {
    return undefined;
  }
}

/** Two processes may write at once. The CRC then fails, and the next one writes the file again. */
function writeCache(file: string, sourceCrc: number, script: Script): void {
  try {
    fs.accessSync(dirname(file), fs.constants.W_OK);
    const code = script.createCachedData();
    const crc = Buffer.alloc(CRC_BYTES);
    crc.writeUInt32LE(crc32(code, sourceCrc));
    fs.writeFileSync(file, Buffer.concat([code, crc]), { mode: 0o644 });
  } catch {
    // Without the cache, a start only takes longer.
  }
}

/** Writes Node's cache now. Node writes it at the exit, which a killed process never reaches. */
export function saveCompileCache(): void {
  flushCompileCache();
}

/**
 * Creates the cache's folder in `modules`. Returns undefined if that fails, or is another user's.
 *
 * There the cache is deleted with the installation, and whoever can change it can change the code
 * anyway. The home directory would not do: a service's home is often its data directory, which
 * must be empty at the first start.
 */
export function cacheFolderIn(modules: string): string | undefined {
  try {
    // Under `sudo`, the owner would be left with files that only root can delete.
    if (fs.statSync(modules).uid !== process.geteuid?.()) return undefined;
    const folder = join(modules, ".cache/balsa");
    fs.mkdirSync(folder, { recursive: true, mode: 0o755 });
    return folder;
  } catch {
    // Without the cache, a start only takes longer.
    return undefined;
  }
}
