import { describe, expect, it } from "vitest";
import { parseMetrics } from "../../../src/cli/health/metrics-page.ts";
import { inEveryLog } from "../../../src/cli/health/named-logs.ts";
import type { ClusterObservation } from "../../../src/cli/health/observed.ts";
import { checkQueues } from "../../../src/cli/health/queues.ts";
import { windowContentsText } from "../../../src/cli/queues/queue-text.ts";
import type { OpenJob } from "../../../src/client/index.ts";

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
  const facts = { details: new Map(), ...queueFacts };
  return inEveryLog(checkQueues)({
    nodes,
    metrics,
    queueFacts: facts,
  } as unknown as ClusterObservation);
}

const withDetails = (queue: object) => ({ queueFacts: { details: new Map([[1, queue]]) } });

describe("the check of queues", () => {
  it("is green for idle and busy queues, and while workers come back after an election", () => {
    const running = { lag: 90_000, 'open_jobs,state="running"': 4 };
    for (const values of [{}, { workers: 0 }, running, { ...running, workers: 0 }]) {
      expect(check(values)).toBe("no queue needs attention");
    }
  });

  it("needs no worker for jobs that are not due, or in a pause", () => {
    const idle = { lag: 9, workers: 0, delayed_jobs: 2 };
    expect(check({ ...idle, oldest_due_seconds: 0 })).toBe("no queue needs attention");
    expect(check({ ...idle, oldest_due_seconds: 5, paused: 1 })).toMatchObject([
      {
        advisory: true,
        what: "the queue send is paused, with 7 jobs; the oldest has waited for 5s",
      },
    ]);
  });

  it("names a failing worker", () => {
    const queue = { source: "orders", workers: [{ name: "a" }, { name: "b", failing: true }] };
    const values = { over_budget: 1, failing_workers: 1 };
    expect(check(values, withDetails(queue))).toMatchObject([
      { what: expect.stringContaining("too many open jobs") },
      { what: expect.stringMatching(/fail on b$/) },
    ]);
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
    for (const name of ["", 'queue="$(reboot)"']) {
      expect(check({ lag: 1, 'open_jobs,state="parked"': 1 }, { name })).toMatchObject([
        { fix: expect.stringContaining("`balsa queue retry NAME --parked`") },
      ]);
    }
  });

  it("mentions a log without retention, and warns once it is large", () => {
    const queueFacts = { keepsAll: true };
    expect(check({}, { queueFacts })).toMatchObject([{ level: "ok" }]);
    const more = `balsa_log_size_bytes ${2 ** 30}\n`;
    expect(check({}, { queueFacts, more })).toMatchObject([{ level: "warning" }]);
  });
});

describe("a full window", () => {
  it("is explained by its largest keys, or else by its oldest jobs", () => {
    const jobs = ["a", "b", "b"].map((key, offset) => {
      return { offset, key: Buffer.from(key), state: offset === 0 ? "running" : "parked" };
    }) as unknown as OpenJob[];
    expect(windowContentsText(jobs)).toBe(
      'the key "b" has 2 jobs (job 1 is parked) and the key "a" has 1 job (job 0 is running)',
    );
    const delayed = { offset: 4, state: "waiting", dueTimestamp: 1 } as OpenJob;
    expect(windowContentsText([delayed])).toBe("job 4 is delayed");
  });

  it("gets only advice that works, and none that runs jobs before their time", () => {
    const adviceFor = (attempt: number, differences = {}) => {
      const jobs = [{ offset: 0, attempt, dueTimestamp: 1 }];
      const queue = { window: 1024, delayed: 1, jobs, ...differences };
      return JSON.stringify(check({ blocked: 1 }, withDetails(queue)));
    };
    expect(adviceFor(1)).toMatch(/queue set send --window 250000.*queue retry send --failed/);
    expect(adviceFor(0)).not.toContain("retry");
    expect(adviceFor(1, { window: 500_000 })).not.toContain("--window");
  });
});
