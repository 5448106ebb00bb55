import { storedName } from "../common/stored-name.ts";
import {
  type Lazy,
  type LazyFamily,
  mapLazily,
  MergedMetrics,
  type MetricSample,
} from "../replica/observers/metrics/metrics.ts";
import type { NodeApi } from "../node/node-api.ts";
import { measureForMetrics } from "./group-lags.ts";

/** Prometheus' text exposition format, version 0.0.4. */
export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** Reading the gauges of one log costs about as much as this many lines. */
const STEPS_PER_LOG = 400;

/**
 * Measures the lags and returns the text of a node's metrics in pieces. It takes many turns of the
 * event loop if the node has many groups or logs.
 * @param prefixes selects metrics for a program. It matches them with the list of logs, so they
 *   have the names of that list.
 */
export async function scrape(node: NodeApi, prefixes: readonly string[] = []): Promise<Buffer[]> {
  const pace = node.reportPace;
  await measureForMetrics(node);

  const merged = new MergedMetrics();
  for (const { families, log } of node.metricsByLog(prefixes)) {
    merged.add({ families, log: log && prefixes.length > 0 ? storedName(log) : log });
    if (pace.isDue(STEPS_PER_LOG)) await pace.nextTurn();
  }

  // Each turn encodes its own lines, because encoding all of them at the end would take too long.
  const pieces: Buffer[] = [];
  const lines: string[] = [];
  for (const line of linesOf(merged.families())) {
    if (line !== undefined) lines.push(line);
    if (!pace.isDue()) continue;
    pieces.push(Buffer.from(lines.splice(0).join("")));
    await pace.nextTurn();
  }
  return [...pieces, Buffer.from(lines.join(""))];
}

export function metricsText(families: readonly LazyFamily[]): string {
  return [...linesOf(families)].join("");
}

function* linesOf(families: readonly LazyFamily[]): Lazy<string> {
  for (const { name, help, kind, samples } of families) {
    yield `# HELP ${name} ${escaped(help, /[\\\n]/g)}\n# TYPE ${name} ${kind}\n`;
    yield* mapLazily(samples, sampleText);
  }
}

function sampleText({ name, labels, value }: MetricSample): string {
  const pairs = Object.entries(labels).map(
    ([label, of]) => `${label}="${escaped(of, /[\\\n"]/g)}"`,
  );
  return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${numberText(value)}\n`;
}

function escaped(text: string, special: RegExp): string {
  return text.replace(special, (character) => (character === "\n" ? "\\n" : `\\${character}`));
}

function numberText(value: number): string {
  if (Number.isNaN(value)) return "NaN";
  if (Number.isFinite(value)) return String(value);
  return value > 0 ? "+Inf" : "-Inf";
}
