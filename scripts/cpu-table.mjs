// Prints what a run of `.ci/run` or `.ci/release` has cost.
// usage: cpu-table.mjs PARTS_FILE CPU_TIMES_FILE, or cpu-table.mjs --host
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";

const DEAREST_FILES = 20;

/** Like the tests, this computation allocates, looks up and sorts. It must never change. */
function fixedComputation() {
  const counts = new Map();
  for (let round = 0, state = 1; round < 3_000_000; round++) {
    state = (state * 48_271) % 2_147_483_647;
    const key = `key ${state % 200_000}`;
    counts.set(key, { times: (counts.get(key)?.times ?? 0) + 1 });
  }
  return [...counts].toSorted(([, a], [, b]) => a.times - b.times).length;
}

function printHost() {
  const before = process.cpuUsage();
  fixedComputation();
  const { user, system } = process.cpuUsage(before);
  const host = `${availableParallelism()} cores of ${cpus()[0]?.model}, Node ${process.version}`;
  console.log(`\n== The fixed computation took ${((user + system) / 1e6).toFixed(2)} s of CPU`);
  console.log(`on ${host}`);
}

/**
 * @param {string} path
 * @param {string} separator
 */
function rowsOf(path, separator) {
  const lines = existsSync(path) ? readFileSync(path, "utf8").trim().split("\n") : [];
  return lines.map((line) => line.split(separator));
}

/**
 * Prints the sum of the seconds for each name, the largest first.
 * @param {string} title
 * @param {[name: string, seconds: number][]} costs
 */
function printSums(title, costs, limit = Infinity) {
  const sums = new Map();
  for (const [name, seconds] of costs) sums.set(name, (sums.get(name) ?? 0) + seconds);
  const sorted = [...sums].toSorted(([, a], [, b]) => b - a);
  const total = costs.reduce((sum, [, seconds]) => sum + seconds, 0);
  console.log(`\n== ${title}`);
  for (const [name, seconds] of [...sorted.slice(0, limit), ["in all", total]]) {
    console.log(`${seconds.toFixed(0).padStart(6)}  ${name}`);
  }
}

const [partsFile = "", timesFile = ""] = process.argv.slice(2);
if (partsFile !== "--host") {
  const files = rowsOf(timesFile, "\t");
  if (files.length > 0) {
    printSums(
      "CPU seconds of the dearest test files, with their children",
      files.map(([seconds, file, , node]) => [`${file} (${node})`, Number(seconds)]),
      DEAREST_FILES,
    );
    printSums(
      "CPU seconds by folder",
      files.map(([seconds, file = ""]) => [
        /^test(\/[^/]+(?=\/))?/.exec(file)?.[0] ?? file,
        Number(seconds),
      ]),
    );
    printSums(
      "CPU seconds by project",
      files.map(([seconds, , project, node]) => [`${project} (${node})`, Number(seconds)]),
    );
  }
  printSums(
    "CPU seconds by part, with builds and Vitest itself",
    rowsOf(partsFile, " ").map(([name, real, user, system]) => [
      `${name}, which took ${Math.round(Number(real))} s`,
      Number(user) + Number(system),
    ]),
  );
}
printHost();
