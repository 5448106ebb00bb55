import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

interface CallFrame {
  readonly functionName: string;
  readonly url: string;
  /** The line number, counted from 0. */
  readonly lineNumber: number;
}

/** The parts of V8's `.cpuprofile` that are read. */
interface CpuProfile {
  readonly nodes: readonly { readonly id: number; readonly callFrame: CallFrame }[];
  readonly samples: readonly number[];
  /** Microseconds before each sample. */
  readonly timeDeltas: readonly number[];
}

/** Idle time is left out: a slice counts only if the process was busy for `BUSY_SHARE` of it. */
const SLICE_US = 1_000_000;
const BUSY_SHARE = 0.3;
/** The slices before the load can have begun. They cover the start-up. */
const STARTUP_SLICES = 5;
const OWNERS_TOLD = 10;
const FUNCTIONS_TOLD = 14;

/** The lines of the files in `dist/bin/`, by their address. */
const bundles = new Map<string, readonly string[]>();

/**
 * Returns the folder of a function's module. In `dist/bin/`, a comment before each module names it.
 */
function sourceFolder({ url, lineNumber }: CallFrame): string | undefined {
  const folder = /\/dist\/([\w-]+)\//.exec(url)?.[1];
  if (folder !== "bin") return folder;
  const text = bundles.get(url) ?? readFileSync(fileURLToPath(url), "utf8").split("\n");
  bundles.set(url, text);
  const module = text.slice(0, lineNumber + 1).findLast((line) => /^\/\/ \S+js$/.test(line));
  return module?.startsWith("// dist/") ? module.split("/")[3] : "bundled packages";
}

/** Returns the owner of a function: a folder of Balsa, a package, or the platform. */
function ownerOf(frame: CallFrame): string {
  const { url, functionName } = frame;
  const packages = [...url.matchAll(/\/node_modules\/((?:@[\w-]+\/)?[\w.-]+)/g)];
  const ours = sourceFolder(frame);
  if (packages.length > 0) return packages.at(-1)?.[1] ?? "a package";
  if (ours !== undefined) return `balsa ${ours}`;
  if (url.startsWith("node:")) return url.split("/").slice(0, 2).join("/");
  return functionName.startsWith("(") ? functionName : "native";
}

class Times {
  readonly #times = new Map<string, number>();

  add(name: string, timeUs: number): void {
    this.#times.set(name, (this.#times.get(name) ?? 0) + timeUs);
  }

  lines(count: number, allUs: number): readonly string[] {
    return [...this.#times]
      .toSorted(([, a], [, b]) => b - a)
      .slice(0, count)
      .map(([name, time]) => `  ${((100 * time) / allUs).toFixed(1).padStart(5)} %  ${name}`);
  }
}

interface Sample {
  readonly frame: CallFrame;
  readonly timeUs: number;
}

/** Splits the samples into slices of one second. */
function slicesOf({ nodes, samples, timeDeltas }: CpuProfile): readonly (readonly Sample[])[] {
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, callFrame]));
  const slices: Sample[][] = [];
  let atUs = 0;
  samples.forEach((id, at) => {
    const timeUs = timeDeltas[at] ?? 0;
    atUs += timeUs;
    const frame = frames.get(id) ?? { functionName: "(unknown)", url: "", lineNumber: 0 };
    (slices[Math.floor(atUs / SLICE_US)] ??= []).push({ frame, timeUs });
  });
  return slices.filter((slice) => slice !== undefined);
}

function isIdle({ frame }: Sample): boolean {
  return frame.functionName === "(idle)";
}

function sum(samples: readonly Sample[]): number {
  return samples.reduce((total, { timeUs }) => total + timeUs, 0);
}

function summarize(name: string, profile: CpuProfile, skipped: number): string {
  const underLoad = slicesOf(profile)
    .slice(skipped)
    .filter((slice) => sum(slice.filter((one) => !isIdle(one))) > BUSY_SHARE * sum(slice))
    .flat();
  const busy = underLoad.filter((one) => !isIdle(one));
  const [owners, functions] = [new Times(), new Times()];
  for (const { frame, timeUs } of busy) {
    const owner = ownerOf(frame);
    owners.add(owner, timeUs);
    functions.add(`${frame.functionName || "(anonymous)"}  ${owner}`, timeUs);
  }
  const busyUs = sum(busy);
  const share = ((100 * busyUs) / sum(underLoad)).toFixed(0);
  return [
    `${name}: busy ${share} % of ${(sum(underLoad) / 1e6).toFixed(1)} s under load; of that`,
    ...owners.lines(OWNERS_TOLD, busyUs),
    "  by function",
    ...functions.lines(FUNCTIONS_TOLD, busyUs),
  ].join("\n");
}

/** Sums up the self time under load for every process that left a profile below `directory`. */
export function summarizeProfiles(directory: string, skipped = STARTUP_SLICES): string {
  const processes = existsSync(directory) ? readdirSync(directory).toSorted() : [];
  return processes
    .flatMap((name) =>
      readdirSync(join(directory, name))
        .filter((file) => file.endsWith(".cpuprofile"))
        .map((file) => {
          const text = readFileSync(join(directory, name, file), "utf8");
          return summarize(name, JSON.parse(text) as CpuProfile, skipped);
        }),
    )
    .join("\n\n");
}
