// `npm run fuzz [-- [--except] PART-OF-A-PATH...]`: the tests that have a second tier, with a new
// seed and in full size.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";

const root = resolve(import.meta.dirname, "..");
const SEED_MODULE = "test/support/seed.ts";

/**
 * Tells whether a test imports fast-check or the module with the seed, also through its helpers.
 * @param {string} test
 */
function takesSeed(test) {
  const files = new Set([test]);
  // The loop also visits what it adds.
  for (const path of files) {
    if (!path.startsWith("test/") || !existsSync(join(root, path))) continue;
    const text = readFileSync(join(root, path), "utf8");
    if (path === SEED_MODULE || text.includes('from "fast-check"')) return true;
    for (const [, specifier = ""] of text.matchAll(/from "(\.[^"]+)"/g)) {
      files.add(join(dirname(path), specifier));
    }
  }
  return false;
}

const { values, positionals: parts } = parseArgs({
  options: { except: { type: "boolean", default: false } },
  allowPositionals: true,
});
const files = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
  .map((name) => join("test", name))
  .filter((path) => path.endsWith(".test.ts"))
  .filter(
    (path) => parts.length === 0 || parts.some((part) => path.includes(part)) !== values.except,
  )
  .filter(takesSeed);
const wanted = process.argv.slice(2);
if (files.length === 0) {
  console.error(`fuzz: no test with a second tier matches ${wanted.join(" ")}`);
  process.exit(1);
}

const env = {
  ...process.env,
  FUZZ_SEED: process.env.FUZZ_SEED || String(randomInt(2, 100_000_000)),
  FUZZ_FACTOR: process.env.FUZZ_FACTOR || "5",
};
const settings = Object.entries(env)
  .filter(([name]) => name.startsWith("FUZZ_"))
  .map(([name, value]) => `${name}=${value}`);
const command = [...settings, "npm run fuzz", ...(wanted.length > 0 ? ["--", ...wanted] : [])];
const replay = `fuzz: seed ${env.FUZZ_SEED}. To replay: ${command.join(" ")}`;

// The command is also printed before the run, because that may hang or be interrupted.
console.log(replay);
const vitest = join(root, "node_modules/vitest/vitest.mjs");
const options = { cwd: root, env, stdio: "inherit" };
const { status } = spawnSync(
  process.execPath,
  [vitest, "run", "--testTimeout=0", ...files],
  options,
);
console.log(replay);
process.exit(status ?? 1);
