import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { repositoryPath } from "../support/repository-path.ts";
import { BENCHMARK_NAMES, type BenchmarkName, BENCHMARKS } from "./benchmarks.ts";
import { DISK_KINDS, type DiskKind } from "./emulated-disks.ts";
import type { FeatureOptions } from "./features/measure-features.ts";
import { ROWS as FEATURE_ROWS, rowsIn } from "./features/rows.ts";
import { columns } from "./figure.ts";
import { comparesLibraries, isContest } from "./slices/contests.ts";
import { HEADLINES } from "./slices/headlines.ts";
import { SLICE_SECONDS } from "./slices/turns.ts";

const ROWS = BENCHMARKS.map(({ name, sentence }) => [isContest(name) ? "*" : "", name, sentence]);

export const USAGE = `usage: npm run bench -- [options]

Measures a running cluster of three nodes.

  --headlines       the main figures, beside etcd and NATS, in about fifteen minutes
  --features        the CPU time of each feature through each interface, beside a baseline, in
                    about five minutes; --only then names rows, such as jobs-first or 'read-*'
  --seed N          with --features: the input of an earlier run (default: a new one)
  --scale N         with --features: multiplies the size of each input (default 1)
  --checkout DIR    with --features: the client and the nodes of another built checkout
  --only NAME,NAME  only these benchmarks; failover, logs-growth, record-sizes and open-… run
                    only when named
  --peers           etcd, NATS and hashicorp/raft beside Balsa, where they are installed;
                    without --only, the benchmarks that compare with them
  --kills N         leaders killed for failover (default 10)
  --rounds N        runs of each figure; the median counts (default 3, with --features 1)
  --slices N        turns of ${SLICE_SECONDS} seconds for each system (default 7); they replace
                    --rounds in the benchmarks with a *; open-… have shorter turns
  --dir DIR         where the run makes its temporary folder: a real disk (default data/bench)
  --disk KIND       an emulated disk for each node of each system: slow has flushes of 3 ms,
                    narrow writes 125 MB/s, and slow-narrow has both; it needs root on Linux
  --against DIR     the nodes of another built checkout take turns too; this and --disk are for
                    the benchmarks with a *, except machine-…, and for logs-start; --disk is also
                    for open-appends, and --against for open-read
  --out FILE        write the figures to FILE as JSON
  --json            print the figures as JSON instead of a table
  --compare FILE    compare with an earlier --out; the exit code is 1 if a figure got worse
  --profile DIR     leave a CPU profile of every process of Balsa in DIR and print where time goes
  --help            print this

Benchmarks:
${columns(ROWS).join("\n")}`;

/** These benchmarks run only if they are named, because they take minutes or need SQLite. */
const WHEN_NAMED: readonly BenchmarkName[] = [
  "failover",
  "logs-growth",
  "open-appends",
  "open-memory",
  "open-read",
  "open-run",
  "open-start",
  "record-sizes",
];

const ONLY_WITH_FEATURES = ["--seed", "--scale", "--checkout"];
const NOT_WITH_FEATURES = ["--headlines", "--against", "--disk", "--slices", "--kills"];

/** Tells whether this benchmark belongs to those that `--peers` runs. */
function hasPeers(name: BenchmarkName): boolean {
  return isContest(name) || name === "logs-start";
}

export interface BenchOptions {
  /** The benchmarks to run. */
  readonly names: ReadonlySet<BenchmarkName>;
  /** With these options, the rows of `--features` run in place of the benchmarks. */
  readonly features: FeatureOptions | undefined;
  /** Whether to measure other systems, too. */
  readonly peers: boolean;
  /** Whether to print the table of the headlines. */
  readonly headlines: boolean;
  /** The number of leaders to kill for `failover`. */
  readonly kills: number;
  readonly rounds: number;
  /** The number of short measurements (slices) per system when systems are compared in turns. */
  readonly slices: number;
  readonly directory: string;
  readonly disk: DiskKind | undefined;
  /** Other checkouts of Balsa. */
  readonly against: readonly string[];
  readonly out: string | undefined;
  readonly json: boolean;
  readonly compare: string | undefined;
  readonly profile: string | undefined;
  readonly help: boolean;
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!Number.isFinite(value) || value <= 0) throw new Error(`--${name} ${text}: not a number`);
  return value;
}

function diskKind(text: string | undefined): DiskKind | undefined {
  if (text === undefined || Object.hasOwn(DISK_KINDS, text)) return text as DiskKind | undefined;
  throw new Error(`--disk ${text}: there is ${Object.keys(DISK_KINDS).join(", ")}`);
}

function benchmarksIn(list: string): readonly BenchmarkName[] {
  return list.split(",").map((wanted) => {
    const name = BENCHMARK_NAMES.find((one) => one === wanted.trim().toLowerCase());
    if (name !== undefined) return name;
    throw new Error(`--only ${wanted}: there is ${BENCHMARK_NAMES.join(", ")}`);
  });
}

function featureOptions(
  given: Partial<Record<"only" | "seed" | "scale" | "checkout", string>>,
): FeatureOptions {
  return {
    rows: given.only === undefined ? FEATURE_ROWS : rowsIn(given.only),
    seed: given.seed === undefined ? randomInt(1, 2 ** 32) : positive("seed", given.seed),
    scale: positive("scale", given.scale ?? "1"),
    checkout: resolve(given.checkout ?? repositoryPath(".")),
  };
}

/** @throws Error with one clear line */
export function parseBenchOptions(argv: readonly string[]): BenchOptions {
  const { values } = parseArgs({
    args: [...argv],
    options: {
      headlines: { type: "boolean", default: false },
      features: { type: "boolean", default: false },
      seed: { type: "string" },
      scale: { type: "string" },
      checkout: { type: "string" },
      only: { type: "string" },
      peers: { type: "boolean", default: false },
      rounds: { type: "string" },
      slices: { type: "string", default: "7" },
      kills: { type: "string", default: "10" },
      dir: { type: "string", default: repositoryPath("data/bench") },
      disk: { type: "string" },
      against: { type: "string", multiple: true, default: [] },
      out: { type: "string" },
      json: { type: "boolean", default: false },
      compare: { type: "string" },
      profile: { type: "string" },
      help: { type: "boolean", default: false },
    },
  });
  const { headlines, features, only } = values;
  const unusable = features ? NOT_WITH_FEATURES : ONLY_WITH_FEATURES;
  const stray = unusable.find((flag) => argv.some((word) => word.split("=")[0] === flag));
  if (stray !== undefined) {
    throw new Error(
      `${stray} does not work ${features ? "with" : "without"} --features; see --help`,
    );
  }

  const preset = headlines ? HEADLINES : undefined;
  const named = only === undefined || features ? preset : benchmarksIn(only);
  const needsContests = values.disk !== undefined || values.against.length > 0;
  const fits = (name: BenchmarkName): boolean =>
    !needsContests ||
    (isContest(name) && !comparesLibraries(name)) ||
    name === "logs-start" ||
    (name === "open-appends" && values.against.length === 0) ||
    (name === "open-read" && values.disk === undefined);
  const unfit = named?.find((name) => !fits(name));
  if (unfit !== undefined) {
    const flag = values.against.length > 0 ? "--against" : "--disk";
    throw new Error(`--only ${unfit}: it does not run with ${flag}; see --help`);
  }

  const usual = BENCHMARK_NAMES.filter((name) => !WHEN_NAMED.includes(name) && fits(name));
  return {
    names: new Set(named ?? (values.peers ? usual.filter(hasPeers) : usual)),
    features: features ? featureOptions(values) : undefined,
    headlines,
    peers: values.peers || headlines,
    kills: Math.ceil(positive("kills", values.kills)),
    rounds: Math.ceil(positive("rounds", values.rounds ?? (features ? "1" : "3"))),
    slices: Math.ceil(positive("slices", values.slices)),
    directory: resolve(values.dir),
    disk: diskKind(values.disk),
    against: values.against.map((checkout) => resolve(checkout)),
    out: values.out,
    json: values.json,
    compare: values.compare,
    profile: values.profile,
    help: values.help,
  };
}
