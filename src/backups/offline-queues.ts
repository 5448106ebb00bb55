// This file finds what a restore or a rescue costs the queues of a log, so that no job is lost
// silently.
import { hasDeleted } from "../statemachine/catalogue.ts";
import { type Queue, trimmedCount } from "../statemachine/queues.ts";
import type { LogExtent, NewLog } from "./offline-entries.ts";
import { logSuffix, nameInCommand } from "../common/log-hints.ts";

/**
 * Returns a warning with the next step for each queue that cannot continue, or whose dead letters
 * are lost.
 * @param running the logs that the cluster has besides the new ones
 */
export function queueWarnings(
  logs: readonly NewLog[],
  running: readonly LogExtent[] = [],
): readonly string[] {
  const all = [...logs, ...running];
  return logs.flatMap((log) =>
    log.state.queues.all().flatMap((queue) => {
      const { name } = queue.definition;
      const which = typeof name === "string" ? `the queue ${JSON.stringify(name)}` : "a queue";
      const faults = [...sourceFaults(queue, log, all), ...letterFaults(queue, logs, all)];
      return faults.map((fault) => `${which} of the log ${log.name} ${fault}`);
    }),
  );
}

function sourceFaults(queue: Queue, log: NewLog, logs: readonly LogExtent[]): readonly string[] {
  const { name: stored } = queue.definition;
  const queueName = nameInCommand(typeof stored === "string" ? stored : undefined);
  const source = logs.find(({ id }) => id === (queue.definition.source ?? log.id));
  if (source === undefined) {
    return [
      "cannot continue, because the new cluster does not have its source: " +
        `\`balsa queue delete ${queueName}${logSuffix(log.name)}\` deletes the queue`,
    ];
  }

  const { firstOffset, name, nextOffset } = source;
  const next =
    `\`balsa queue drop ${queueName} --lost${logSuffix(log.name)}\` ` +
    "accepts the loss and continues";
  if (queue.next > nextOffset) {
    return [
      `is stopped, because it had reached offset ${queue.next} of the log ${name}, ` +
        `which ends at ${nextOffset}: ${next}`,
    ];
  }

  // A worker can finish a job whose record is deleted, but no worker keeps its jobs here.
  const jobs = queue.jobs.copy();
  for (const job of queue.jobs.held.values()) jobs.set({ ...job, holder: undefined });
  if (trimmedCount({ ...queue, jobs }, firstOffset) === 0) return [];
  return [
    `is stopped, because it has jobs before offset ${firstOffset} of the log ${name}, ` +
      `which begins there: ${next}`,
  ];
}

function letterFaults(
  { deadLetterLogs }: Queue,
  logs: readonly NewLog[],
  all: readonly LogExtent[],
): readonly string[] {
  const next = "these jobs do not run again, so find their records in the source";
  return deadLetterLogs.flatMap(({ end, log: id }) => {
    const log = all.find((one) => one.id === id);
    if (end <= (log?.nextOffset ?? 0)) return [];
    if (log !== undefined) {
      return (
        `has lost dead letters, because it had written them up to offset ${end} of the log ` +
        `${log.name}, which ends at ${log.nextOffset}: ${next}`
      );
    }

    // An operator who has deleted that log has given up its letters.
    if (logs.some(({ state }) => hasDeleted(state.catalogue, id))) return [];
    return `has lost dead letters, because the new cluster does not have their log ${id}: ${next}`;
  });
}
