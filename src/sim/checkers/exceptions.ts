import { defineCheck } from "./check.ts";

export const exceptions = defineCheck({
  name: "exceptions",
  id: "K43 exceptions",
  sentence: "No node meets an exception that it did not expect.",
  skips: ({ trace }) => (trace.length === 0 ? ["there is no trace"] : []),
  check({ faults = [], trace }, found) {
    for (const { event, facts, node, time } of trace) {
      if (event !== "error.unexpected") continue;
      const exception = facts["stack"] ?? facts["error"];
      // A node rightly reports a read of a compacted file that its disk has failed.
      const hadReadError = faults.some(
        ({ atMs, kind, mayHalt }) =>
          kind === "read-error" && atMs <= time && mayHalt?.includes(node),
      );
      if (hadReadError && facts["error"] === "FatalError") continue;
      found.add(`${node} met an unexpected ${exception}`, { timeMs: time, nodes: [node] });
    }
  },
});
