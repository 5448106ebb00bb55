// `npm run fuzz [-- PART-OF-A-PATH...]`: the random tests, with a new seed and in full size.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const root = resolve(import.meta.dirname, "..");
/** A test takes the seed through fast-check, imports it, or imports a file that draws samples. */
const TAKES_SEED = /from "(fast-check|.*\/(seed|sample|corruption-bench|tracked-prefix)\.ts)"/;

const wanted = process.argv.slice(2);
const files = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
  .map((name) => join("test", name))
  .filter((path) => path.endsWith(".test.ts"))
  .filter((path) => wanted.length === 0 || wanted.some((part) => path.includes(part)))
  .filter((path) => TAKES_SEED.test(readFileSync(join(root, path), "utf8")));
if (files.length === 0) {
  console.error(`fuzz: no random test has ${wanted.join(" or ")} in its path`);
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
