import type { NodeMetrics, Series } from "./metrics.ts";

/** Registers metrics that are computed from a view when they are read, and absent without one. */
export function readersOf<View>(metrics: NodeMetrics, view: () => View | undefined) {
  type Read = (now: View) => number | undefined | readonly Series[];
  const add = (kind: "gauge" | "counted") => (name: string, help: string, read: Read) =>
    metrics[kind](`balsa_${name}`, help, () => {
      const now = view();
      return now && read(now);
    });
  return { gauge: add("gauge"), counted: add("counted") };
}

export function flag(fact: unknown): number {
  return fact === undefined ? 0 : 1;
}
