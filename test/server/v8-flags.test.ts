import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";

const FLAGS = new URL("../../dist/server/v8-flags.js", import.meta.url);

/** Keeps objects alive for a while, which makes V8 grow its young generation. */
const script = (logs: number) => `
  import { getHeapSpaceStatistics } from "node:v8";
  import { fitHeap, pauseOptimizer, setV8Flags } from ${JSON.stringify(FLAGS)};
  setV8Flags();
  fitHeap(() => ${logs}, () => false);
  if (${logs} > 1) for (const isPaused of [true, false]) pauseOptimizer(isPaused);
  const kept = [];
  for (let at = 0; at < 1e6; at++) kept[at % 50_000] = { at, list: [at] };
  const young = getHeapSpaceStatistics().find((space) => space.space_name === "new_space");
  console.log((young.space_used_size + young.space_available_size) / 2 ** 20);`;

async function youngMebibytes(logs: number, ...nodeFlags: readonly string[]): Promise<number> {
  const words = [...nodeFlags, "--input-type=module", "--eval", script(logs)];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words);
  // V8 would report an unknown flag on stderr.
  expect(stderr).toBe("");
  return Number(stdout);
}

describe("the flags of V8", () => {
  it("keep the young generation small", async () => {
    expect(await youngMebibytes(1)).toBeLessThanOrEqual(2);
  });

  it("let it grow for a node with many logs", async () => {
    expect(await youngMebibytes(100)).toBeGreaterThan(4);
  });

  it("leave the young generation alone if the user has set its size", async () => {
    expect(await youngMebibytes(1, "--max-semi-space-size=8")).toBeGreaterThan(2);
  });
});

describe("a node that runs for some seconds", () => {
  /** Each check of the heap finds the next number of logs. The script prints the flags it sets. */
  const watching = `
    import { syncBuiltinESMExports } from "node:module";
    import v8 from "node:v8";
    v8.setFlagsFromString = console.log;
    v8.getHeapSpaceStatistics = () => [];
    syncBuiltinESMExports();
    let check;
    globalThis.setInterval = (run) => ((check = run), { unref() {} });
    const { fitHeap, pauseOptimizer, setV8Flags } = await import(${JSON.stringify(FLAGS)});
    const logs = [1, 1, 1, 100, 100, 100, 1, 1];
    setV8Flags();
    fitHeap(() => logs.shift(), () => false);
    for (const isPaused of [false, true, true, false, false]) pauseOptimizer(isPaused);
    while (logs.length > 0) check();`;

  async function flagsSetWith(env: object): Promise<string[]> {
    const words = ["--input-type=module", "--eval", watching];
    const { stdout } = await promisify(execFile)(process.execPath, words, { env });
    return stdout.split("\n").slice(0, -1);
  }

  it("sets a flag only when its value changes", async () => {
    expect(await flagsSetWith({})).toEqual([
      "--semi-space-growth-factor=1",
      "--no-incremental-marking",
      "--heap-growing-percent=100",
      "--no-allocation-site-pretenuring",
      "--no-turbofan",
      "--turbofan",
      "--incremental-marking",
      "--heap-growing-percent=25",
      "--heap-growing-percent=100",
    ]);
  });

  it("sets no flag at all with BALSA_V8_DEFAULTS", async () => {
    expect(await flagsSetWith({ BALSA_V8_DEFAULTS: "1" })).toEqual([]);
  });
});
