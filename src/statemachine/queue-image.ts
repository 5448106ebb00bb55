// This file defines how a checkpoint stores the table of queues. Every object is written with its
// keys in a fixed order, so that equal tables have equal bytes on all nodes.
import { SINCE_VERSION } from "../common/cluster-version.ts";
import { isCount, isPlainObject, type JsonFields } from "../common/json-fields.ts";
import { JOB_ROW_BYTES, type OpenJob, OpenJobs, UNKNOWN_KEY } from "./open-jobs.ts";
import {
  areCounts,
  areDeadLetterLogs,
  areSettings,
  CLOSE_REASONS,
  isDefinition,
  isHolder,
  isRelease,
  isStoredText,
} from "./queue-controls.ts";
import { firstSettings, type Queue, QueueTable, type QueueTotals } from "./queues.ts";

/**
 * The queues as a checkpoint stores them. From cluster version 9 on, the jobs that are not assigned
 * to a worker are in the binary `rows` instead of the JSON `fields`.
 */
export interface QueuesImage {
  readonly fields: object;
  /**
   * The jobs in binary form, as one byte array for each queue. A queue without any job in binary
   * form has no array.
   */
  readonly rows: readonly Uint8Array[];
}

export function queuesImage(table: QueueTable, clusterVersion: number): QueuesImage {
  const allRows: Uint8Array[] = [];
  const queues = table.all().map((queue) => {
    if (clusterVersion < SINCE_VERSION.largeQueues) {
      return queueFields(queue, [...queue.jobs.values()]);
    }
    const { jobs, nextStartMs, secret, settings } = queue;
    const { errors, rows } = jobs.storedRows();
    if (rows.length > 0) allRows.push(rows);
    const held = [...jobs.held.values()].sort((one, other) => one.offset - other.offset);
    const added = { errors, nextStartMs, rows: rows.length / JOB_ROW_BYTES, secret, settings };
    return { ...queueFields(queue, held), ...added };
  });
  return { fields: { lastId: table.lastId, queues }, rows: allRows };
}

function queueFields(queue: Queue, jobs: readonly OpenJob[]): object {
  const { deadLetterLogs, id, next, stopped, totals } = queue;
  const { byKey, hash, name, source, window } = queue.definition;
  const definition = { byKey, hash, name, source, window };
  return { deadLetterLogs, definition, id, jobs: jobs.map(jobFields), next, stopped, totals };
}

function jobFields(job: OpenJob): object {
  const { attempt, crashes, delayMs, error, failures, holder, offset, sinceMs, step } = job;
  const keyHash = job.keyHash === UNKNOWN_KEY ? undefined : job.keyHash;
  return { attempt, crashes, delayMs, error, failures, holder, keyHash, offset, sinceMs, step };
}

/** Reads the table from a checkpoint. Returns undefined if the value is not such a table. */
export function queuesOfImage(value: unknown, rows: Uint8Array): QueueTable | undefined {
  if (!isPlainObject(value) || !isCount(value["lastId"]) || !Array.isArray(value["queues"])) {
    return undefined;
  }

  const queues: Queue[] = [];
  let end = 0;
  for (const fields of value["queues"] as unknown[]) {
    if (!isPlainObject(fields)) return undefined;
    const { rows: count = 0 } = fields;
    if (!isCount(count)) return undefined;

    const start = end;
    end += count * JOB_ROW_BYTES;
    const jobs = end <= rows.length ? jobsOf(fields, rows.subarray(start, end)) : undefined;
    const queue = jobs && queueOf(fields, jobs);
    if (queue === undefined) return undefined;
    queues.push(queue);
  }

  return end === rows.length ? new QueueTable(queues, value["lastId"]) : undefined;
}

function queueOf(fields: JsonFields, jobs: OpenJobs): Queue | undefined {
  const { deadLetterLogs, definition, id, next, stopped, totals } = fields;
  if (!isDefinition(definition) || !isCount(id) || !isCount(next)) return undefined;
  if (!areDeadLetterLogs(deadLetterLogs)) return undefined;
  if (typeof stopped !== "boolean" || !areTotals(totals)) return undefined;
  const { nextStartMs = 0, secret, settings = firstSettings(definition) } = fields;
  if (typeof nextStartMs !== "number" || !areSettings(settings)) return undefined;
  if (secret !== undefined && !isStoredText(secret)) return undefined;
  const added = { nextStartMs, secret, settings };
  return { deadLetterLogs, definition, id, jobs, next, stopped, totals, ...added };
}

function jobsOf({ errors = [], jobs: listed }: JsonFields, rows: Uint8Array): OpenJobs | undefined {
  if (!Array.isArray(errors) || !errors.every(isStoredText)) return undefined;
  if (!Array.isArray(listed) || !listed.every(isOpenJob)) return undefined;
  const jobs = OpenJobs.ofStoredRows({ errors, rows });
  for (const job of listed) jobs?.set({ keyHash: UNKNOWN_KEY, ...job });
  return jobs;
}

function isOpenJob(value: unknown): value is Omit<OpenJob, "keyHash"> {
  if (!isPlainObject(value)) return false;
  const { attempt, holder, keyHash = UNKNOWN_KEY, sinceMs } = value;
  const hasValidHolder = holder === undefined || isHolder(holder);
  return isRelease(value) && areCounts([attempt, keyHash, sinceMs]) && hasValidHolder;
}

function areTotals(value: unknown): value is QueueTotals {
  const names = [...CLOSE_REASONS, "failedAttempts"];
  return isPlainObject(value) && areCounts(names.map((name) => value[name]));
}
