import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { BenchmarkName } from "../benchmarks.ts";
import { HEAVY_LOADS } from "../load.ts";
import { runLoad } from "../child.ts";
import { measureCatchUp } from "./catch-up.ts";
import type {
  CatchUpFigures,
  LookupFigures,
  MemoryFigures,
  RestartFigures,
  ScaleFigures,
  TailFigures,
} from "./figures.ts";
import { GrownCluster } from "./grown-cluster.ts";
import { measureLookups } from "./lookup-cost.ts";
import { measurePeaks } from "./memory-peaks.ts";
import { measureRestarts } from "./restart-time.ts";
import { measureTail } from "./tail-rate.ts";

const ON_GROWN_LOG: readonly BenchmarkName[] = ["tail", "restart", "memory", "catch-up"];

export interface ScaleOptions {
  /** The benchmarks to run. Those that need no long log are measured elsewhere. */
  readonly names: ReadonlySet<BenchmarkName>;
  /** Lengths of the log, ascending. */
  readonly gigabytes: readonly number[];
  readonly seconds: number;
  readonly rounds: number;
  readonly directory: string;
  /** Flags for Node itself, by node id. */
  readonly nodeFlags: (nodeId: string) => readonly string[];
}

/** Measures every figure at every length of the log, and then removes the files. */
export async function measureScale(options: ScaleOptions): Promise<ScaleFigures> {
  const found = new Found();
  const { names, gigabytes, directory } = options;
  mkdirSync(directory, { recursive: true });
  if (names.has("lookup")) {
    for (const length of gigabytes) {
      for (const one of await measureLookups(join(directory, "lookups"), length)) {
        found.tell(found.lookups, one);
      }
    }
  }
  if (!ON_GROWN_LOG.some((name) => names.has(name))) return found;
  const grown = await GrownCluster.start(join(directory, "grown"), options.nodeFlags);
  try {
    for (const length of gigabytes) await measureLength(grown, length, options, found);
  } finally {
    await grown.remove();
  }
  return found;
}

class Found implements ScaleFigures {
  readonly tails: TailFigures[] = [];
  readonly restarts: RestartFigures[] = [];
  readonly memory: MemoryFigures[] = [];
  readonly catchUps: CatchUpFigures[] = [];
  readonly lookups: LookupFigures[] = [];

  tell<T>(figures: T[], figure: T): void {
    figures.push(figure);
    console.error(JSON.stringify(figure));
  }
}

async function measureLength(
  grown: GrownCluster,
  length: number,
  { names, seconds, rounds }: ScaleOptions,
  found: Found,
): Promise<void> {
  await grown.grow(length);
  if (names.has("restart")) {
    found.tell(found.restarts, await measureRestarts(grown, length, rounds));
  }
  if (names.has("tail") || names.has("memory")) {
    await grown.restart();
    const tail = () => measureTail(grown, length, seconds, rounds);
    const { memory, result } = await measurePeaks(grown, length, "tail", tail);
    if (names.has("tail")) found.tell(found.tails, result);
    if (names.has("memory")) found.tell(found.memory, memory);
  }
  if (names.has("memory")) {
    for (const name of ["own-entries", "batches"] as const) {
      await grown.restart();
      const run = () => runLoad(grown.cluster, { ...HEAVY_LOADS[name], seconds });
      found.tell(found.memory, (await measurePeaks(grown, length, name, run)).memory);
    }
  }
  if (names.has("catch-up")) {
    await grown.restart();
    found.tell(found.catchUps, await measureCatchUp(grown, length));
  }
}
