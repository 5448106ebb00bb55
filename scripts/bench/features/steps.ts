/** The steps from which loads are made: their preparations, their clients and their checks. */
import { writeFileSync } from "node:fs";
import type { Client, LogRecord } from "balsa";
import { expectRecords, type InputRecord, inputRecords, randomOffsets } from "./input.ts";
import * as libraryPrograms from "./library-programs.ts";
import type * as peerPrograms from "./peer-programs.ts";
import type * as plainPrograms from "./plain-programs.ts";
import { lineOf, openLog } from "./task.ts";
import type { Load, Trial } from "./trial.ts";

type Step = (trial: Trial) => Promise<void>;

/** Many trials have the same input, so it is generated only once. */
const inputs = new Map<string, readonly InputRecord[]>();

export function library(name: keyof typeof libraryPrograms): Load["run"] {
  return (trial) => trial.program("library", name);
}

export function plain(name: keyof typeof plainPrograms): Load["run"] {
  return (trial) => trial.program("plain", name);
}

export function peer(name: keyof typeof peerPrograms): Load["run"] {
  return (trial) => trial.program("peer", name);
}

export async function kcat(trial: Trial, ...words: readonly string[]): Promise<void> {
  await trial.command("kcat", "-F", "/dev/null", "-b", trial.cluster.brokers.join(), ...words);
}

export async function withLog<T>(trial: Trial, use: (log: Client) => Promise<T>): Promise<T> {
  await using log = await openLog(trial.task);
  return await use(log);
}

export function recordsOf({ task }: Trial): readonly InputRecord[] {
  const shape = JSON.stringify(task.input);
  const records = inputs.get(shape) ?? inputRecords(task.input);
  inputs.set(shape, records);
  return records;
}

/** Makes a step that writes a line for each record to the client's stdin. */
export function feed(line: (record: InputRecord) => string): Step {
  return async (trial) =>
    writeFileSync(trial.path("stdin"), `${recordsOf(trial).map(line).join("\n")}\n`);
}

export const feedJson: Step = feed(({ key, value, headers }) =>
  JSON.stringify({ key, value, headers }),
);

/** Appends the input, one batch after the other. */
export async function fill(trial: Trial): Promise<void> {
  await withLog(trial, (log) => libraryPrograms.appendAll(log, recordsOf(trial), 1));
}

export function stored<T>(trial: Trial, part: (record: LogRecord) => T): Promise<readonly T[]> {
  return withLog(trial, async (log) => {
    const parts: T[] = [];
    for await (const batch of log.tail({ to: "end" }).batches()) parts.push(...batch.map(part));
    return parts;
  });
}

export async function expectStored(trial: Trial): Promise<void> {
  expectRecords(await stored(trial, lineOf), recordsOf(trial));
}

export function expectPrinted(trial: Trial): void {
  expectRecords(trial.output(), recordsOf(trial));
}

/** Expects the records at the random offsets, or those to which `found` leads from there. */
export function expectFound(trial: Trial, found = (offset: number): number => offset): void {
  const records = recordsOf(trial);
  const offsets = randomOffsets(trial.task.input, trial.task.size);
  expectRecords(
    trial.output(),
    offsets.flatMap((offset) => records[found(offset)] ?? []),
  );
}

export function expectText(trial: Trial, wanted: RegExp): void {
  const output = trial.output().join("\n");
  if (!wanted.test(output)) throw new Error(`the output lacks ${wanted}: ${output.slice(0, 500)}`);
}

export async function expectFinishedJobs(trial: Trial): Promise<void> {
  const { totals } = await withLog(trial, ({ admin }) => admin.describeQueue("bench"));
  if (totals.finished !== trial.task.size) throw new Error(`${totals.finished} jobs are finished`);
}
