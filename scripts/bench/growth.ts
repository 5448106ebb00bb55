import { type LocalCluster, withCluster } from "../local-cluster/local-cluster.ts";
import { runLoad } from "./child.ts";
import { columns, numberText } from "./figure.ts";
import type { Load, Run } from "./load.ts";
import { GrownCluster } from "./scale/grown-cluster.ts";

/** How the cost of an append grows with one thing. */
export interface GrowthSeries {
  /** The thing. */
  readonly what: string;
  /** Where the cost is in proportion to a count: of what. */
  readonly each?: string;
  /** What is done each second, for the chart; it needs more than two points. */
  readonly work?: string;
  readonly points: readonly GrowthPoint[];
}

interface GrowthPoint extends Run {
  readonly count: number;
}

/** As `default-producer`. Each series changes one thing of it. */
const BASE = { inFlight: 1024, recordsPerAppend: 1, recordBytes: 100 };
/** Half of what a producer buffers. */
const MOST_KB_IN_FLIGHT = 16_000;

/** Measured on one cluster of three. */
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
    cluster: LocalCluster,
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

/** A small table for each series. */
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

/** The standard colour can hardly be seen on white. */
const STYLE = `%%{init: {"themeVariables": {"xyChart": {"plotColorPalette": "#0969da"}}}}%%`;

/** Mermaid blocks for Markdown: work per second grows up to what the machine can do. */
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
