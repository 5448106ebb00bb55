import { describe, expect, it } from "vitest";
import { parseMetrics } from "../../../src/cli/health/metrics-page.ts";
import type { Observed } from "../../../src/cli/health/observed.ts";
import { checkQueues } from "../../../src/cli/health/queues.ts";
import { fillersText } from "../../../src/cli/queues/queue-text.ts";
import type { OpenJob } from "../../../src/client/index.ts";
import { isBlocked, type QueueStatistics } from "../../../src/runtime/replica/queue-gauges.ts";

/** Checks a log whose leader has one idle queue, apart from the differences. */
function check(differences: object, { queueFacts = {}, name = 'queue="send"', more = "" } = {}) {
  const values = {
    lag: 0,
    workers: 1,
    'open_jobs,state="running"': 0,
    'open_jobs,state="parked"': 0,
    ...differences,
  };
  const lines = Object.entries(values).map(([key, value]) => {
    const [metric, label = ""] = key.split(",");
    return `balsa_queue_${metric}{id="1",${name},${label}} ${value}\n`;
  });
  const metrics = new Map([["n1", parseMetrics(lines.join("") + more)]]);
  const nodes = [{ nodeId: "n1", role: "leader" }];
  return checkQueues({ nodes, metrics, queueFacts } as unknown as Observed);
}

describe("the check of queues", () => {
  it("is green for idle and busy queues, and while workers come back after an election", () => {
    const running = { lag: 90_000, 'open_jobs,state="running"': 4 };
    for (const values of [{}, { workers: 0 }, running, { ...running, workers: 0 }])
      expect(check(values)).toBe("no queue needs attention");
  });

  it("reports parked jobs, and jobs without a worker", () => {
    expect(check({ lag: 3, workers: 0, 'open_jobs,state="parked"': 1 })).toMatchObject([
      { level: "warning", what: "the queue send has 1 parked job" },
      { level: "warning", what: "the queue send has no worker for 2 jobs" },
    ]);
  });

  it.each([
    ["trimmed", "balsa queue drop send --lost"],
    ["restored", "balsa queue drop send --lost"],
    ["sourceDeleted", "balsa queue delete send"],
  ])("reports only the stop of a queue for the reason %s", (reason, command) => {
    expect(check({ lag: 3, workers: 0, [`stopped,reason="${reason}"`]: 1 })).toMatchObject([
      { level: "critical", fix: expect.stringContaining(command) },
    ]);
  });

  it("puts neither an encrypted name nor one that a shell would act on into a command", () => {
    for (const name of ["", 'queue="$(reboot)"'])
      expect(check({ lag: 1, 'open_jobs,state="parked"': 1 }, { name })).toMatchObject([
        { fix: expect.stringContaining("`balsa queue retry NAME --parked`") },
      ]);
  });

  it("mentions a log without retention, and warns once it is large", () => {
    const queueFacts = { keepsAll: true };
    expect(check({}, { queueFacts })).toMatchObject([{ level: "ok" }]);
    const more = `balsa_log_size_bytes ${2 ** 30}\n`;
    expect(check({}, { queueFacts, more })).toMatchObject([{ level: "warning" }]);
  });
});

describe("a full window", () => {
  const blocks = ({ running = 1, places = 4, nowMs = 10_000, highWatermark = 9, window = 4 }) => {
    const jobs = [0, 1, 2, 3].map((offset) => {
      return [
        offset,
        { step: "run", sinceMs: 0, holder: offset < running ? {} : undefined },
      ] as const;
    });
    const queue = { definition: { window }, jobs: new Map(jobs), next: 4 };
    const statistics = { queue, nowMs, range: { highWatermark }, workers: [{ places }] };
    return isBlocked(statistics as unknown as QueueStatistics);
  };

  it("is explained by its largest keys, or else by its oldest jobs", () => {
    const jobs = ["a", "b", "b"].map((key, offset) => {
      return { offset, key: Buffer.from(key), state: offset === 0 ? "running" : "parked" };
    }) as unknown as OpenJob[];
    expect(fillersText(jobs)).toBe(
      'the key "b" has 2 jobs (job 1 is parked) and the key "a" has 1 job (job 0 is running)',
    );
    const delayed = { offset: 4, state: "waiting", dueTimestamp: 1 } as OpenJob;
    expect(fillersText([delayed])).toBe("job 4 is delayed");
  });

  it("blocks a queue when jobs wait in it beside idle workers, and more are behind it", () => {
    expect(blocks({})).toBe(true);
    expect(blocks({ window: 5 })).toBe(false);
    expect(blocks({ highWatermark: 4 })).toBe(false);
    expect(blocks({ nowMs: 9000 })).toBe(false);
    expect(blocks({ running: 3 })).toBe(false);
    expect(blocks({ running: 4, places: 100 })).toBe(false);
  });
});
