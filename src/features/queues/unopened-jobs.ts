// A queue opens a job only when a worker has a free place. An operator's command must not depend on
// that, so it first opens the jobs up to the last one that it means.
import { LogError } from "../../common/errors.ts";
import { MAX_QUEUE_WINDOW } from "../../common/limits.ts";
import { nameInCommand } from "../../common/log-hints.ts";
import type { Deal } from "../../statemachine/queue-controls.ts";
import type { Queue } from "../../statemachine/queues.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import { emptyDeal } from "./commands.ts";
import type { JobKeys } from "./job-keys.ts";
import { runAtIn } from "./job-opener.ts";
import { readPage, recordsOf } from "./job-records.ts";
import type { QueueCommand } from "./queues-api.ts";
import type { RecordBudget } from "./record-budget.ts";

const READ_BYTES = 256 << 10;

/** What the dispatcher knows at the moment when it may append an entry. */
interface Turn {
  readonly keys: JobKeys;
  readonly logMs: number;
  readonly roundJobs: number;
}

export interface OpeningDependencies {
  readonly queue: Queue;
  /** The plain name of the queue. */
  readonly name: string;
  readonly signal: AbortSignal;
  readonly budget: RecordBudget;
  /** Returns how many more jobs the queue may open. */
  room(): number;
  /** Plans an entry once all earlier ones are applied, and resolves when it is applied too. */
  append(plan: (turn: Turn) => Deal): Promise<unknown>;
}

/**
 * Opens the jobs that a command names, and all before them. For a retry of all delayed jobs, it
 * opens as many as fit. A job that does not exist is left to the command, which refuses it.
 * @throws LogError INVALID_ARGUMENT if a named job does not fit
 */
export async function openJobsOf(command: QueueCommand, deps: OpeningDependencies): Promise<void> {
  if (command.kind !== "retry" && command.kind !== "drop") return;
  const { queue, signal } = deps;
  const meansAll = command.kind === "retry" && command.delayed;
  const namedEnd = command.offsets.reduce((end, offset) => Math.max(end, offset + 1), 0);
  if (namedEnd <= queue.next && !meansAll) return;

  const reader = command.reader();
  const { highWatermark, logStartOffset } = await reader.offsets("linearizable", { signal });
  if (namedEnd > highWatermark || queue.stopped || queue.next < logStartOffset) return;
  if (namedEnd - queue.next > deps.room()) throw beyondWindow(deps, namedEnd);

  const end = meansAll ? highWatermark : namedEnd;
  while (queue.next < end && deps.room() > 0) {
    using _ = await deps.budget.takeTurn(signal);
    const page = await readPage(reader, queue.next, READ_BYTES, signal);
    await deps.append((turn) =>
      // The workers may have taken some of these records during the read.
      opening(deps, turn, recordsOf(page.frames, queue.next), Math.min(page.end, end)),
    );
  }
}

/** Returns the entry that opens those records before the offset `end` for which there is room. */
function opening(
  deps: OpeningDependencies,
  turn: Turn,
  records: Iterable<LogRecord>,
  end: number,
): Deal {
  const { keys, logMs, roundJobs } = turn;
  const { queue } = deps;
  const most = Math.min(roundJobs, deps.room());

  const opened: LogRecord[] = [];
  let next = Math.max(queue.next, end);
  for (const record of records) {
    if (record.offset >= end) break;
    if (opened.length === most) {
      next = record.offset;
      break;
    }
    opened.push(record);
  }

  const hasKeys = queue.definition.byKey && opened.length > 0;
  return {
    ...emptyDeal(queue),
    open: opened.map(({ offset }) => offset),
    next,
    ...(hasKeys && { secret: keys.newSecret, keyHashes: opened.map((one) => keys.note(one)) }),
    runAt: opened.map((record) => runAtIn(record, logMs)),
  };
}

function beyondWindow(deps: OpeningDependencies, end: number): LogError {
  const { name, queue } = deps;
  const needed = queue.jobs.size + end - queue.next;
  const message = `the queue cannot reach the job ${end - 1}: ${needed} jobs would have to be open`;
  const raise = `run \`balsa queue set ${nameInCommand(name)} --window ${needed}\``;
  const wait = "try again when earlier jobs are done";
  const helps = needed > queue.settings.window && needed <= MAX_QUEUE_WINDOW;
  return new LogError("INVALID_ARGUMENT", message, { hint: helps ? `${wait}, or ${raise}` : wait });
}
