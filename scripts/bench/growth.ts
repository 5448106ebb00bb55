import type { ProcessCluster } from "#dist/chaos/process-cluster.js";
import { withCluster } from "../support/cluster-commands.ts";
import { runLoad } from "./child.ts";
import { columns, numberText } from "./figure.ts";
import type { Load, Run } from "./load.ts";
import { GrownCluster } from "./scale/grown-cluster.ts";

/** A series that shows how the cost of an append grows with one parameter. */
export interface GrowthSeries {
  /** The name of the parameter. */
  readonly what: string;
  /** If the cost is proportional to a count, the name of the thing that is counted. */
  readonly each?: string;
  /** The work per second that the chart shows. A chart needs more than two points. */
  readonly work?: string;
  readonly points: readonly GrowthPoint[];
}

interface GrowthPoint extends Run {
  readonly count: number;
}

/** The load of `default-producer`. Each series varies one of its parameters. */
const BASE = { inFlight: 1024, recordsPerAppend: 1, recordBytes: 100 };
/** This is half of what a producer buffers. */
const MOST_KB_IN_FLIGHT = 16_000;

/** These series are measured on one cluster of three nodes. */
const SERIES: readonly {
  readonly what: string;
  readonly each?: string;
  readonly work: string;
  readonly counts: readonly number[];
  readonly load: (count: number) => Partial<Load>;
}[] = [
  {
    what: "producers, each with one append at a time",
    work: "appends",
    counts: [1, 4, 16, 64, 256],
    load: (producers) => ({ producers, inFlight: producers }),
  },
  {
    what: "tails; an append ends when all have its record",
    each: "tail",
    work: "records read",
    counts: [1, 10, 100, 1000],
    load: (tails) => ({ tails, inFlight: 1 }),
  },
  {
    what: "KB of a record",
    each: "KB",
    work: "KB appended",
    counts: [0.01, 0.1, 1, 10, 100, 1000],
    load: (kilobytes) => ({
      recordBytes: kilobytes * 1000,
      inFlight: Math.min(BASE.inFlight, MOST_KB_IN_FLIGHT / kilobytes),
    }),
  },
];

/** The long log has a hundred times the bytes of the short one. */
const LOG_MB = [40, 4000] as const;

export async function measureGrowth(
  directory: string,
  seconds: number,
): Promise<readonly GrowthSeries[]> {
  const measure = async (
    cluster: ProcessCluster,
    count: number,
    load: Partial<Load> = {},
  ): Promise<GrowthPoint> => {
    const run = await runLoad("balsa-load", cluster, { ...BASE, ...load, seconds });
    console.error(`growth ${count}: ${JSON.stringify(run)}`);
    return { count, ...run };
  };
  const found: GrowthSeries[] = [];
  const nodes: GrowthPoint[] = [];
  await withCluster({ directory, size: 5 }, async (five) => nodes.push(await measure(five, 5)));
  await withCluster({ directory }, async (three) => {
    nodes.unshift(await measure(three, 3));
    for (const { counts, load, ...series } of SERIES) {
      const points: GrowthPoint[] = [];
      for (const count of counts) points.push(await measure(three, count, load(count)));
      found.push({ ...series, points });
    }
  });
  const points: GrowthPoint[] = [];
  const grown = await GrownCluster.start(directory, () => []);
  try {
    for (const megabytes of LOG_MB) {
      await grown.grow(megabytes / 1000);
      points.push(await measure(grown.cluster, megabytes));
    }
  } finally {
    await grown.remove();
  }
  return [
    { what: "MB in the log", points },
    { what: "nodes", each: "node", points: nodes },
    ...found,
  ];
}

/** Returns a small table for each series. */
export function growthLines(all: readonly GrowthSeries[]): readonly string[] {
  return all.flatMap(({ what, each, points }) => {
    const head = ["", "appends/s", "p50 ms", "CPU us: client", "all nodes"];
    const rows = points.map((point) => [
      point.count.toLocaleString("en"),
      numberText(point.recordsPerSecond),
      numberText(point.p50Ms),
      numberText(point.clientCpuUs),
      numberText(point.nodesCpuUs),
      ...(each === undefined ? [] : [numberText(point.nodesCpuUs / point.count)]),
    ]);
    const table = columns([each === undefined ? head : [...head, `for each ${each}`], ...rows]);
    return ["", `growth  ${what}`, ...table];
  });
}

/** The default colour is hard to see on white. */
const STYLE = `%%{init: {"themeVariables": {"xyChart": {"plotColorPalette": "#0969da"}}}}%%`;

/** Returns Mermaid charts that show how the work per second grows up to the machine's limit. */
export function growthCharts(all: readonly GrowthSeries[]): string {
  const charts = all.flatMap(({ what, each, work, points }) => {
    if (work === undefined) return [];
    const values = points.map(({ count, recordsPerSecond }) =>
      Math.round(recordsPerSecond * (each === undefined ? 1 : count)),
    );
    const counts = points.map(({ count }) => `"${count.toLocaleString("en")}"`);
    return [
      "```mermaid",
      STYLE,
      "xychart-beta",
      `  title "${work} per second"`,
      `  x-axis "${what}" [${counts.join(", ")}]`,
      // Without a range the axis would begin at the lowest value.
      `  y-axis 0 --> ${Math.max(...values)}`,
      `  line [${values.join(", ")}]`,
      "```",
      "",
    ];
  });
  return charts.join("\n").trimEnd();
}
