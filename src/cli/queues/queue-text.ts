// This file shows queues to people.
import type { OpenJob, QueueDetails, QueueInfo, QueueStop } from "../../client/index.ts";
import { elapsedText, listed } from "../../common/event-text.ts";
import { nameInCommand, namingLog } from "../../common/log-hints.ts";
import { printable } from "../../common/printable.ts";
import { counted, grouped } from "../output/numbers.ts";
import { asTable, type Column } from "../output/output.ts";

/** `describe` shows a running job once it has run for this long. */
const LONG_RUNNING_MS = 10_000;
const JOBS_SHOWN = 20;
const KEYS_SHOWN = 3;

/** Says why a queue is stopped, and what lets it continue. */
export function stopText(
  stop: QueueStop,
  name: string | undefined,
  trimmed: number,
): { readonly why: string; readonly fix: string } {
  const accept = `\`balsa queue drop ${nameInCommand(name)} --lost\` accepts the loss`;
  if (stop === "trimmed")
    return {
      why: `retention or a trim has deleted ${counted(trimmed, "job")} that it had not done`,
      fix: `${accept}; then keep records for longer`,
    };
  if (stop === "restored")
    return { why: "a restore or a rescue has lost records that it had passed", fix: accept };
  const command = `\`balsa queue delete ${nameInCommand(name)}\``;
  return { why: "its source was deleted", fix: `${command} deletes it with its open jobs` };
}

export function parkedAdvice(name: string | undefined): string {
  const queue = nameInCommand(name);
  return (
    `\`balsa queue retry ${queue} --parked\` runs them again, ` +
    `\`balsa queue drop ${queue} --parked\` gives them up`
  );
}

/** Returns what an operator must do about a queue. */
export function adviceOn({ name, parked, stopped, trimmed }: QueueInfo): readonly string[] {
  const stop = stopped && stopText(stopped, name, trimmed);
  return [
    ...(stop === undefined ? [] : [`it is stopped, because ${stop.why}; ${stop.fix}`]),
    ...(parked === 0 ? [] : [`it has ${counted(parked, "parked job")}; ${parkedAdvice(name)}`]),
  ];
}

function sourceText({ source }: QueueInfo): string {
  if (source === "") return "(hidden)";
  return source === null ? "(deleted)" : (source ?? "-");
}

/** Without a right to the source, or without the source, only the open jobs can be counted. */
function lagText({ lag, source }: QueueInfo): string {
  return source === "" || source === null ? "-" : grouped(lag);
}

function noteOn({ stopped, unconfirmed }: QueueInfo): string {
  return [stopped && "stopped", unconfirmed && "unconfirmed"].filter(Boolean).join(", ");
}

/** The source and the note are shown only if a queue has one. */
export function queueColumns(queues: readonly QueueInfo[]): readonly Column<QueueInfo>[] {
  const number = (header: string, of: (queue: QueueInfo) => number): Column<QueueInfo> => {
    return { header, align: "right", value: (queue) => grouped(of(queue)) };
  };
  const hasSources = queues.some(({ source }) => source !== undefined);
  return [
    { header: "QUEUE", value: ({ name }) => name ?? "(encrypted)" },
    { header: "LAG", align: "right", value: lagText },
    number("RUNNING", ({ running }) => running),
    number("WAITING", ({ waiting }) => waiting),
    number("PARKED", ({ parked }) => parked),
    number("FINISHED", ({ totals }) => totals.finished),
    { header: "WORKERS", align: "right", value: ({ workers }) => workers?.length ?? "?" },
    { header: "ORDER", value: ({ order }) => order ?? "any" },
    number("WINDOW", ({ window }) => window),
    ...(hasSources ? [{ header: "SOURCE", value: sourceText }] : []),
    ...(queues.some(noteOn) ? [{ header: "NOTE", value: noteOn }] : []),
  ];
}

function keyText(key: Uint8Array): string {
  return `"${printable(key)}"`;
}

/**
 * Names the keys that have the most open jobs, each with the job that holds the others back. If the
 * keys are not known, it names the oldest jobs.
 */
export function fillersText(jobs: readonly OpenJob[]): string {
  const byKey = new Map<string, { readonly first: OpenJob; count: number }>();
  for (const job of jobs) {
    if (job.key === undefined) continue;
    const key = keyText(job.key);
    const same = byKey.get(key);
    if (same === undefined) byKey.set(key, { first: job, count: 1 });
    else same.count++;
  }
  const jobText = ({ dueTimestamp, offset, state }: OpenJob): string =>
    `job ${offset} is ${dueTimestamp === undefined ? state : "delayed"}`;
  if (byKey.size === 0) return listed(jobs.slice(0, KEYS_SHOWN).map(jobText));
  const largest = [...byKey].sort(([, a], [, b]) => b.count - a.count).slice(0, KEYS_SHOWN);
  return listed(
    largest.map(
      ([key, { count, first }]) =>
        `the key ${key} has ${counted(count, "job")} (${jobText(first)})`,
    ),
  );
}

interface Showing {
  /** If false, only the first jobs that need attention are shown. */
  readonly all: boolean;
  /** The log that the advised commands must name. */
  readonly log: string | undefined;
  /** The keys that the leader has not sent, by offset. */
  readonly keys: ReadonlyMap<number, Uint8Array>;
  readonly nowMs: number;
}

/** Returns the text of `balsa queue describe`. */
export function queueText(queue: QueueDetails, showing: Showing): string {
  const rows = summaryOf(queue, showing.log);
  const summary = rows.map(([label, text]) => `${label.padEnd(11)}  ${printable(text)}\n`).join("");
  const { workers = [] } = queue;
  const workerTable = asTable(workers, [
    { header: "WORKER", value: ({ id, name }) => name || id },
    { header: "RUNNING", align: "right", value: ({ running }) => running },
    { header: "PLACES", align: "right", value: ({ places }) => places },
  ]);
  const parts = [summary, workers.length === 0 ? "" : workerTable, jobsText(queue, showing)];
  return parts.filter((part) => part !== "").join("\n");
}

function summaryOf(queue: QueueDetails, log: string | undefined): (readonly [string, string])[] {
  const { jobs, parked, running, totals, waiting, window, workers } = queue;
  const open = [
    `${grouped(running)} running`,
    `${grouped(waiting)} waiting`,
    `${grouped(parked)} parked`,
  ];
  const closed = [
    `${grouped(totals.finished)} finished`,
    counted(totals.deadLetters, "dead letter"),
    `${grouped(totals.dropped)} dropped`,
    `${grouped(totals.lost)} lost`,
    `${grouped(totals.compacted)} compacted`,
  ];
  const isFull = jobs.length >= window;
  const rows: (readonly [string, string | undefined])[] = [
    ["queue", queue.name ?? "(encrypted)"],
    ["source", queue.source === undefined ? undefined : sourceText(queue)],
    ["order", queue.order === "key" ? "by key" : "any"],
    ["lag", lagText(queue)],
    ["open", open.join(", ")],
    ["window", isFull ? `${grouped(window)}, full: ${fillersText(jobs)}` : grouped(window)],
    ["closed", closed.join(", ")],
    ["failed", counted(totals.failedAttempts, "attempt")],
    ["offsets", `oldest ${queue.oldestOffset}, next ${queue.nextOffset}`],
    ["workers", workers === undefined ? "not known without a leader" : grouped(workers.length)],
    ["id", String(queue.id)],
    ["unconfirmed", queue.unconfirmed && "no majority confirms this; it may be out of date"],
    ...adviceOn(queue).map((advice) => ["to do", namingLog(advice, log)] as const),
  ];
  return rows.flatMap(([label, text]) => (text === undefined ? [] : [[label, text] as const]));
}

/** Returns the jobs that are parked, and then those that have failed or have run for long. */
export function notableJobs(jobs: readonly OpenJob[], nowMs: number): readonly OpenJob[] {
  const isNotable = ({ lastError, sinceTimestamp, state }: OpenJob): boolean =>
    state === "parked" ||
    lastError !== undefined ||
    (state === "running" && nowMs - sinceTimestamp >= LONG_RUNNING_MS);
  const isParked = ({ state }: OpenJob): number => Number(state === "parked");
  return jobs.filter(isNotable).sort((a, b) => isParked(b) - isParked(a));
}

function jobsText({ jobs, workers = [] }: QueueDetails, { all, keys, nowMs }: Showing): string {
  const chosen = all ? jobs : notableJobs(jobs, nowMs);
  if (chosen.length === 0) return "";
  const shown = all ? chosen : chosen.slice(0, JOBS_SHOWN);
  const names = new Map(workers.map(({ id, name }) => [id, name]));
  const table = asTable(shown, [
    { header: "JOB", align: "right", value: ({ offset }) => offset },
    { header: "STATE", value: (job) => stateText(job, nowMs) },
    { header: "FOR", value: ({ sinceTimestamp }) => elapsedText(nowMs - sinceTimestamp) },
    { header: "ATTEMPT", align: "right", value: ({ attempt }) => attempt },
    { header: "KEY", value: ({ key, offset }) => printable(key ?? keys.get(offset) ?? "-") },
    { header: "WORKER", value: ({ workerId: id }) => (id && (names.get(id) || id)) ?? "-" },
    { header: "LAST ERROR", value: ({ lastError }) => lastError ?? "-" },
  ]);
  const more = chosen.length - shown.length;
  return more === 0 ? table : `${table}and ${grouped(more)} more; --all shows all open jobs\n`;
}

function stateText({ dead, dueTimestamp = 0, state }: OpenJob, nowMs: number): string {
  if (dead && state !== "parked") return "dead";
  // The time is rounded up, so that a job that is still delayed never shows 0s.
  return dueTimestamp > nowMs ? `due in ${elapsedText(dueTimestamp - nowMs + 999)}` : state;
}
