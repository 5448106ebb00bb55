// This file turns the commands of an operator into entries.
import { LogError } from "../../../common/errors.ts";
import type { Deal, QueueControl } from "../../../statemachine/queue-controls.ts";
import { type OpenJob, type Queue, stateOf } from "../../../statemachine/queues.ts";
import { afterRetry } from "./attempts.ts";
import type { QueueCommand } from "./queues-api.ts";

type Retry = Extract<QueueCommand, { kind: "retry" }>;
type Drop = Extract<QueueCommand, { kind: "drop" }>;

export interface CommandEntry {
  readonly control: QueueControl;
  /** How many jobs the entry changes. */
  readonly count: number;
}

/** @throws LogError INVALID_ARGUMENT | OFFSET_TRIMMED if a named job cannot be changed */
export function planCommand(queue: Queue, command: QueueCommand): CommandEntry {
  if (command.kind === "retry") return retry(queue, command);
  if (command.kind === "drop") return drop(queue, command);
  return { control: { control: "deleteQueue", id: queue.id }, count: queue.jobs.size };
}

function retry(queue: Queue, command: Retry): CommandEntry {
  const { logStartOffset } = command;
  const jobs = selected(queue, command);
  for (const job of jobs) {
    const { offset } = job;
    if (stateOf(job) !== "parked")
      throw new LogError("INVALID_ARGUMENT", `the job ${offset} is ${stateOf(job)}, not parked`, {
        hint: "it gets its next attempt by itself",
      });
    if (offset < logStartOffset)
      throw new LogError("OFFSET_TRIMMED", `the record of the job ${offset} is deleted`, {
        logStartOffset,
        hint: "first give up such jobs with `balsa queue drop NAME --lost`",
      });
  }
  return { control: { ...emptyDeal(queue), release: jobs.map(afterRetry) }, count: jobs.length };
}

function drop(queue: Queue, command: Drop): CommandEntry {
  const dropped = new Set(selected(queue, command).map(({ offset }) => offset));
  const deal = { ...emptyDeal(queue), close: { dropped: [...dropped] } };
  if (!command.lost) return { control: deal, count: dropped.size };
  const isLost = ({ holder, offset }: OpenJob): boolean =>
    offset < command.logStartOffset && holder === undefined && !dropped.has(offset);
  const lost = [...queue.jobs.values()].filter(isLost).map(({ offset }) => offset);
  const next = Math.max(queue.next, command.logStartOffset);
  return {
    control: { ...deal, close: { ...deal.close, lost }, lostTo: next, next, resume: true },
    count: dropped.size + lost.length + next - queue.next,
  };
}

function selected({ jobs }: Queue, { offsets, parked }: Retry | Drop): OpenJob[] {
  const named = offsets.map((offset) => {
    const job = jobs.get(offset);
    if (job !== undefined) return job;
    throw new LogError("INVALID_ARGUMENT", `there is no open job with the offset ${offset}`, {
      hint: "it is closed or has not begun: `balsa queue describe NAME` shows the open jobs",
    });
  });
  const allParked = parked ? [...jobs.values()].filter((job) => stateOf(job) === "parked") : [];
  return [...new Set([...named, ...allParked])];
}

function emptyDeal({ id, next }: Queue): Deal {
  return { control: "deal", id, close: {}, release: [], open: [], next, give: [] };
}
