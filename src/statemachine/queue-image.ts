// This file defines how a checkpoint stores the table of queues. Every object is written with its
// keys in a fixed order, so that equal tables have equal bytes on all nodes.
import { isCount, isPlainObject } from "../common/json-fields.ts";
import {
  areCounts,
  areLetterLogs,
  CLOSINGS,
  isDefinition,
  isHolder,
  isRelease,
} from "./queue-controls.ts";
import { type OpenJob, type Queue, QueueTable, type QueueTotals } from "./queues.ts";

export function queuesFields(table: QueueTable): object {
  return { lastId: table.lastId, queues: table.all().map(queueFields) };
}

function queueFields(queue: Queue): object {
  const { deadLetterLogs, id, next, stopped, totals } = queue;
  const { byKey, hash, name, source, window } = queue.definition;
  const definition = { byKey, hash, name, source, window };
  const jobs = [...queue.jobs.values()].map(jobFields);
  return { deadLetterLogs, definition, id, jobs, next, stopped, totals };
}

function jobFields(job: OpenJob): object {
  const { attempt, crashes, delayMs, error, failures, holder, offset, sinceMs, step } = job;
  return { attempt, crashes, delayMs, error, failures, holder, offset, sinceMs, step };
}

/** Reads the table from a checkpoint. Returns undefined if the value is not such a table. */
export function queuesOfFields(value: unknown): QueueTable | undefined {
  if (!isPlainObject(value) || !isCount(value["lastId"]) || !Array.isArray(value["queues"]))
    return undefined;
  const queues = value["queues"].map(queueOf);
  const areValid = queues.every((queue) => queue !== undefined);
  return areValid ? new QueueTable(queues, value["lastId"]) : undefined;
}

function queueOf(value: unknown): Queue | undefined {
  if (!isPlainObject(value)) return undefined;
  const { deadLetterLogs, definition, id, jobs, next, stopped, totals } = value;
  if (!isDefinition(definition) || !isCount(id) || !isCount(next)) return undefined;
  if (!areLetterLogs(deadLetterLogs)) return undefined;
  if (!Array.isArray(jobs) || !jobs.every(isOpenJob)) return undefined;
  if (typeof stopped !== "boolean" || !areTotals(totals)) return undefined;
  const byOffset = new Map(jobs.map((job) => [job.offset, job]));
  return { deadLetterLogs, definition, id, jobs: byOffset, next, stopped, totals };
}

function isOpenJob(value: unknown): value is OpenJob {
  if (!isPlainObject(value)) return false;
  const { attempt, holder, sinceMs } = value;
  const hasValidHolder = holder === undefined || isHolder(holder);
  return isRelease(value) && areCounts([attempt, sinceMs]) && hasValidHolder;
}

function areTotals(value: unknown): value is QueueTotals {
  const names = [...CLOSINGS, "failedAttempts"];
  return isPlainObject(value) && areCounts(names.map((name) => value[name]));
}
