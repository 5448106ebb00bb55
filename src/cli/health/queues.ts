import { LogError } from "../../common/errors.ts";
import { nameInCommand } from "../../common/log-hints.ts";
import { printable } from "../../common/printable.ts";
import { bytesText } from "../../runtime/config/quantity.ts";
import type { QueueStop } from "../../wire/answers/queue-info.ts";
import { counted } from "../output/numbers.ts";
import { fillersText, parkedAdvice, stopText } from "../queues/queue-text.ts";
import { type Check, critical, type Finding, warning } from "./finding.ts";
import { valueIn } from "./metrics-page.ts";
import type { Observed } from "./observed.ts";
import { pageOfQueues, type QueueMetrics, queuesIn } from "./observed-queues.ts";

/** A smaller log without retention is only mentioned, because that is how every log begins. */
const LARGE_LOG_BYTES = 1 << 30;

/** Checks the queues of one log. It does not apply to a cluster without queues. */
export const checkQueues: Check = (log) => {
  const queues = queuesIn(log);
  const found = [...queues.flatMap((queue) => findingsOnQueue(queue, log)), ...growthOf(log)];
  const hasQueues = (page: unknown) => page instanceof Map && page.has("balsa_queue_lag");
  const applies = [...log.metrics.values()].some(hasQueues);
  return found.length > 0 || !applies ? found : "no queue needs attention";
};

/** Returns a metric of a queue. `kind` chooses among the states of jobs, or their closings. */
export function valueOfQueue(
  { samples }: QueueMetrics,
  metric: string,
  kind?: string,
): number | undefined {
  return samples.find(
    ({ name, labels }) => name === metric && (labels["state"] ?? labels["how"]) === kind,
  )?.value;
}

export function findingsOnQueue(queue: QueueMetrics, log: Observed): readonly Finding[] {
  const { id, name, samples } = queue;
  const valueOf = (metric: string, state?: string) => valueOfQueue(queue, metric, state);
  // The metrics of an encrypted log do not show the names of its queues.
  const who = name === undefined ? `the queue with id ${id}` : `the queue ${printable(name)}`;
  const named = (fix: string): string =>
    nameInCommand(name) === name ? fix : `\`balsa queue list --json\` has its name; ${fix}`;
  const describe = `\`balsa queue describe ${nameInCommand(name)}\``;
  const stop = samples.find((one) => one.name === "balsa_queue_stopped" && one.value === 1);
  if (stop !== undefined) {
    const trimmed = valueOf("balsa_queue_trimmed_jobs") ?? 0;
    const { why, fix } = stopText(stop.labels["reason"] as QueueStop, name, trimmed);
    return [critical(`${who} is stopped, because ${why}`, named(fix))];
  }
  const found: Finding[] = [];
  const parked = valueOf("balsa_queue_open_jobs", "parked") ?? 0;
  if (parked > 0) {
    const fix = `${describe} shows their errors; ${parkedAdvice(name)}`;
    found.push(warning(`${who} has ${counted(parked, "parked job")}`, named(fix)));
  }
  if (valueOf("balsa_queue_blocked") === 1) {
    const jobs = log.queueFacts?.jobs.get(id) ?? [];
    const cause =
      jobs instanceof LogError ? `which is not known: ${jobs.message}` : fillersText(jobs);
    const what = `${who} has a full window, so later jobs wait although workers are idle`;
    const fix = `${describe} shows the jobs; ${windowAdvice(name, parked)}`;
    found.push(warning(cause === "" ? what : `${what}: ${cause}`, named(fix)));
  }
  const waiting = (valueOf("balsa_queue_lag") ?? 0) - parked;
  // After an election, workers that have jobs get one lease to come back.
  const isAwaited = valueOf("balsa_queue_open_jobs", "running") !== 0;
  if (valueOf("balsa_queue_workers") === 0 && waiting > 0 && !isAwaited) {
    const fix =
      "start one; if nobody needs the queue, " +
      `\`balsa queue delete ${nameInCommand(name)}\` deletes it, and its jobs stay undone`;
    found.push(warning(`${who} has no worker for ${counted(waiting, "job")}`, named(fix)));
  }
  return found;
}

/** Only a parked job can be retried, and a queue keeps the window with which it was created. */
function windowAdvice(name: string | undefined, parked: number): string {
  const queue = nameInCommand(name);
  const first =
    parked > 0
      ? `\`balsa queue retry ${queue} --parked\` runs the parked ones again`
      : "they run by themselves, after their delay or after the earlier jobs of their key";
  return (
    `${first}; \`balsa queue drop ${queue} OFFSET\` gives up a job for good, ` +
    "and later jobs of its key then run without it"
  );
}

/** Each job adds entries to the log of its queue, and only retention or compaction removes them. */
function growthOf(log: Observed): readonly Finding[] {
  if (log.queueFacts?.keepsAll !== true) return [];
  const page = pageOfQueues(log);
  const bytes = (page && valueIn(page, "balsa_log_size_bytes", log.name)) ?? 0;
  const what = "without retention, the log of a queue grows with every job";
  const fix =
    "`balsa config set retention.ms=30d` deletes older records for good, also results, " +
    "and jobs that still wait or are parked";
  if (bytes < LARGE_LOG_BYTES) return [{ level: "ok", what, fix }];
  return [{ ...warning(`${what}; it has ${bytesText(bytes)}`, fix), cause: "large" }];
}
