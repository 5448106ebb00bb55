import type { NamedLog } from "../../common/log-id.ts";
import { nameDecoder } from "../../common/stored-name.ts";
import type { MetricSample } from "../../replica/observers/metrics/metrics.ts";

/** The samples of a node's metrics, by their name. */
export type MetricsPage = ReadonlyMap<string, readonly MetricSample[]>;

const SAMPLE = /^([a-z_][\w:]*)(?:\{(.*)\})? (\S+)$/gim;
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g;

/**
 * Parses Prometheus' text format, as `metricsText` writes it.
 * @param logs the logs of the cluster, whose names the labels get
 */
export function parseMetrics(text: string, logs: readonly NamedLog[] = []): MetricsPage {
  const decode = nameDecoder(logs);
  const page = new Map<string, MetricSample[]>();
  for (const [, name = "", pairs = "", value = ""] of text.matchAll(SAMPLE)) {
    const labels = [...pairs.matchAll(LABEL)].map(([, label = "", escaped = ""]) => {
      const plain = escaped.replace(/\\(.)/g, (_, one: string) => (one === "n" ? "\n" : one));
      return [label, label === "log" || label === "topic" ? decode(plain) : plain];
    });
    page.getOrInsert(name, []).push({
      name,
      labels: Object.fromEntries(labels),
      value: Number(value.replace("Inf", "Infinity")),
    });
  }
  return page;
}

/** The value of a metric for a named log or, without `log`, for the default log or the node. */
export function valueIn(page: MetricsPage, name: string, log?: string): number | undefined {
  return page.get(name)?.find(({ labels }) => labels["log"] === log)?.value;
}
