// This file appends a queue's dead letters (the copies of jobs that were given up) to the log that
// the queue reads, called the source log. No letter is sent twice, because a named producer sends
// them with their offsets as sequence numbers, and the source log stores that producer's last
// sequence number. A consumer group could track the progress too, but between two calls of
// `redriveQueue` it would look like a lagging consumer.
import { invalid, LogError } from "../../common/errors.ts";
import { deletedSource } from "../../common/log-errors.ts";
import { errorAbout, logSuffix, nameInCommand } from "../../common/log-hints.ts";
import { idIfNamed } from "../../common/log-id.ts";
import { formerLettersName, hashOfParts, redriveName } from "../../common/redrive-names.ts";
import { RUN_AT_HEADER } from "../../common/run-at.ts";
import {
  exactName,
  isSamePartition,
  partitionOf,
  partitionsOf,
  type TopicName,
  withSiblings,
} from "../../common/partition-name.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import type { QueueInfo } from "../../wire/answers/queue-info.ts";
import type { NamesResponse, WireName } from "../../wire/messages/log-messages.ts";
import { headersToStore } from "../../wire/records/header-map.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  type ClientContext,
  logIdOf,
  openScope,
  withOutcome,
} from "../connection/calls.ts";
import { isTransient } from "../connection/retries.ts";
import { type Names, rejectUnknownOptions } from "../usage-checks.ts";
import { LogProducer } from "../producer/producer.ts";
import { checkFrom, type From, FROM_NAMES } from "../reading/read-options.ts";
import { type AppendInput, asCopy, type LogRecord } from "../record.ts";
import { startOffset } from "../reading/positions.ts";
import { Topic } from "../topics/topic.ts";
import { needsOnePartition } from "./queue-start.ts";
import { allLogs, effectsOnKeys, effectsOnReaders, type RedrivenPart } from "./redrive-effects.ts";
import { TailIterator } from "../reading/tail.ts";

/** The options of `redriveQueue`. `timeoutMs` limits each request, and not the whole call. */
export interface RedriveOptions extends CallOptions {
  /** Skips the dead letters before this position in their log. Later calls skip them too. */
  readonly from?: From | undefined;
  /** The only log of letters to read, such as a restored one. A new one needs `from`. */
  readonly deadLetters?: string | undefined;
  /** Counts the dead letters, and appends nothing. */
  readonly dryRun?: boolean | undefined;
  /** Allows the `effects` that a dry run lists. */
  readonly overwrite?: boolean | undefined;
}

const REDRIVE_OPTIONS: Names<RedriveOptions> = {
  from: FROM_NAMES,
  deadLetters: true,
  dryRun: "boolean",
  overwrite: "boolean",
  ...CALL_OPTIONS,
};

export interface RedriveResult {
  /** The number of jobs that were appended, or that would be without `dryRun`. */
  readonly redriven: number;
  /**
   * The number of dead letters that were skipped, because an earlier call has handled them or
   * because they come before `from`.
   */
  readonly skipped: number;
  /** The number of dead-letter logs that have been deleted, or that the caller may not see. */
  readonly missingLogs: number;
  /**
   * Says what the letters do besides running again: other readers get them, or they become the
   * newest records of their keys. A call that sends with `overwrite` does not look for readers.
   */
  readonly effects: readonly string[];
  /** True if there are `effects`, which need the option `overwrite`. */
  readonly overwrites: boolean;
}

/** A log of dead letters. The letters from offset `first` up to `end` are still to be sent. */
interface DeadLetterLog {
  readonly context: ClientContext;
  readonly first: number;
  readonly end: number;
  readonly producerName: string;
  /**
   * What the queue's source log has stored about the producer `producerName`, such as its next
   * sequence number. Undefined unless an earlier call of `redriveQueue` has used that producer.
   */
  readonly earlier: WireName | undefined;
  /** True if the queue's workers have written to it. */
  readonly isOwn: boolean;
  /** The progress in the other logs of letters, of which this one may be a copy. */
  readonly ofOthers: readonly WireName[];
  /** Returns the end of the letters that name another log, of which the source is a copy. */
  readonly formerEnd: (log: string) => number;
}

interface FoundLogs extends Pick<RedriveResult, "missingLogs"> {
  readonly logs: readonly DeadLetterLog[];
}

/** Returns the named producers of a log, as confirmed by a majority. */
export type AskNames = (log: ClientContext, options: CallOptions) => Promise<NamesResponse>;

/** The largest clock skew that is assumed between the leaders of two logs. */
const MAX_CLOCK_SKEW_MS = 120_000;
/**
 * Extra time that a redrive waits for the leader's clock to pass the dead letters' timestamps. It
 * is needed because the client's and the leader's clocks run at slightly different rates.
 */
const MARGIN_MS = 1000;
const LETTERS_AT_ONCE = 1000;

export function checkRedriveOptions(options: RedriveOptions): void {
  rejectUnknownOptions("redriveQueue()", options, REDRIVE_OPTIONS);
  checkFrom(options.from);
}

/** Sends each letter back to the partition from which it came. */
export async function redriveAll(
  stored: readonly { readonly home: ClientContext; readonly info: QueueInfo }[],
  options: RedriveOptions,
  askNames: AskNames,
): Promise<RedriveResult> {
  const { dryRun, overwrite, signal, timeoutMs } = options;
  const parts: RedrivenPart[] = [];
  let failure: LogError | undefined;
  for (const { home, info } of stored) {
    const { name = "", source } = info;
    if (source === null || source === "") {
      const error = source === null ? deletedSource(name, "queue") : hiddenSource();
      failure ??= errorAbout(home.binding.name, error);
    } else parts.push({ home, info, source: source ? home.forLog(exactName(source)) : home });
  }

  // The first letter has the effects on all partitions checked, so a refusal has sent nothing.
  let effects: readonly string[] | undefined;
  const checkEffects = async (source: ClientContext): Promise<void> => {
    const isAllowed = overwrite === true && dryRun !== true;
    effects ??= [
      ...(isAllowed ? [] : await effectsOnReaders(source, parts, { signal, timeoutMs })),
      ...(await effectsOnKeys(source, { signal, timeoutMs })),
    ];
    if (effects.length === 0 || isAllowed || dryRun === true) return;
    throw invalid(
      effects.join(", and "),
      "nothing was sent back; give overwrite: true if that does no harm",
    );
  };

  const total = { redriven: 0, skipped: 0, missingLogs: 0 };
  for (const part of parts) {
    try {
      const redrive = new Redrive(part, stored.length === 1, options, checkEffects);
      const result = await redrive.run(askNames);
      total.redriven += result.redriven;
      total.skipped += result.skipped;
      total.missingLogs = Math.max(total.missingLogs, result.missingLogs);
    } catch (thrown) {
      // A broken partition does not keep the letters of the others back.
      failure ??= LogError.from(thrown);
    }
  }

  if (failure !== undefined) throw withOutcome(failure, total.redriven > 0 && dryRun !== true);
  effects ??= [];
  return { ...total, effects, overwrites: effects.length > 0 };
}

/** The part of a call of `redriveQueue` that concerns one partition of the source. */
class Redrive {
  readonly #context: ClientContext;
  readonly #source: ClientContext;
  readonly #name: string;
  readonly #queue: QueueInfo;
  /** False if the call also concerns other partitions of the source. */
  readonly #isWhole: boolean;
  readonly #options: RedriveOptions;
  readonly #call: CallOptions;
  /**
   * Hashes of the jobs whose dead letters were read. They detect duplicates, because a worker can
   * write the same dead letter twice.
   */
  readonly #seen = new Set<string>();
  readonly #checkEffects: (source: ClientContext) => Promise<void>;
  #skipped = 0;
  /** True once a letter may have been appended to the source. */
  #hasSent = false;

  constructor(
    { home, info, source }: RedrivenPart,
    isWhole: boolean,
    options: RedriveOptions,
    checkEffects: (source: ClientContext) => Promise<void>,
  ) {
    this.#context = home;
    this.#source = source;
    this.#name = info.name ?? "";
    this.#queue = info;
    this.#isWhole = isWhole;
    this.#options = options;
    this.#call = { signal: options.signal, timeoutMs: options.timeoutMs };
    this.#checkEffects = checkEffects;
  }

  async run(askNames: AskNames): Promise<Omit<RedriveResult, "effects" | "overwrites">> {
    const { logs, missingLogs } = await this.#findLogs(await askNames(this.#source, this.#call));
    for (const log of logs) await this.#skipOld(log, logs);

    let redriven = 0;
    try {
      for (const log of logs) redriven += await this.#sendNew(log, askNames);
    } catch (thrown) {
      const error = LogError.from(thrown);
      throw withOutcome(error, this.#hasSent && isTransient(error));
    }

    return { redriven, skipped: this.#skipped, missingLogs };
  }

  /**
   * Finds the queue's dead-letter logs, and the range to send from each. The ranges are fixed
   * before the first append, so that a job which fails again is not sent twice in one call.
   */
  async #findLogs(names: NamesResponse): Promise<FoundLogs> {
    const { forLog } = this.#context;
    const { deadLetters, from: position = "start" } = this.#options;
    const namedLogs =
      deadLetters === undefined ? [] : await Topic.of(forLog(deadLetters)).resolved(this.#call);
    const named = await Promise.all(namedLogs.map((log) => logIdOf(log, this.#call)));
    const logs = await allLogs(this.#context, this.#call);

    const { deadLetterLogIds, totals } = this.#queue;
    const own = withSiblings(deadLetterLogIds, logs);
    const missing = own.filter((id) => !logs.some((log) => log.id === id));
    const isNewestMissing = missing.some((id) => id === deadLetterLogIds.at(-1));
    if (isNewestMissing && totals.deadLetters > 0 && deadLetters === undefined) {
      throw this.#missingError();
    }

    const found: DeadLetterLog[] = [];
    for (const { id, name } of logs) {
      if (!(deadLetters === undefined ? own : named).includes(id)) continue;

      const { partition, topic } = partitionOf(name);
      const partitions = partitionsOf(logs, topic).length;
      if (partitions > 1 && namedLogs.length !== 1 && needsOnePartition(position)) {
        throw needsTime(topic, partitions);
      }

      const earlier = progressIn(names, id, this.#name, partition);
      const context = forLog(exactName(name), idIfNamed(id));
      const from = await startOffset(context, position, this.#call);
      const end = await startOffset(context, "end", this.#call);
      const first = Math.min(Math.max(from, earlier?.next ?? 0), end);

      const others = logs.filter((log) => partitionOf(log.name).topic !== topic);
      const ofOthers = [...missing, ...others.map((log) => log.id)].flatMap(
        (other) => progressIn(names, other, this.#name, partition) ?? [],
      );
      const producerName = redriveName(id, this.#name, partition);
      const formerEnd = formerEndsIn(names, deadLetters === undefined ? [id] : [id, ...missing]);
      const isOwn = own.includes(id);
      found.push({ context, first, end, producerName, earlier, isOwn, ofOthers, formerEnd });
    }

    return { logs: found, missingLogs: missing.length };
  }

  async #skipOld(log: DeadLetterLog, all: readonly DeadLetterLog[]): Promise<void> {
    const { next = 0, usedTimestamp = 0 } = log.earlier ?? {};
    const reusesOffset = ({ offset, timestamp }: LogRecord): boolean =>
      offset < next && timestamp > usedTimestamp;
    if (next > log.end) throw this.#rewoundError(log, all);
    for await (const letters of this.#letters(log, 0, log.first)) {
      if (letters.some(reusesOffset)) throw this.#rewoundError(log, all);
      this.#skipped += letters.length;
    }
  }

  /**
   * A restored or copied log has no progress, and does not know its original. Only the caller knows
   * where to begin, unless the queue's own letters are newer than all that was sent.
   * @throws LogError INVALID_ARGUMENT
   */
  #checkUnsent(log: DeadLetterLog, letters: readonly LogRecord[]): void {
    if (log.earlier?.next || this.#options.from !== undefined) return;
    const mayBeSent = (letter: LogRecord) => log.ofOthers.some((by) => hasPassed(by, letter));
    if (log.isOwn && !letters.some(mayBeSent)) return;

    const { topic } = log.context.binding;
    const error = invalid(
      `${topic} has dead letters that may have been sent back from another log`,
      `\`balsa queue redrive ${nameInCommand(this.#name)} --dead-letters=${topic} --from start\` ` +
        "sends them all; give --from an offset or @time to skip the earlier ones",
    );
    throw errorAbout(this.#context.binding.name, error);
  }

  async #sendNew(log: DeadLetterLog, askNames: AskNames): Promise<number> {
    const options = { name: log.producerName };
    await using producer = new LogProducer<Uint8Array>(this.#source, options, "redriveQueue()");

    const send = async (letter: LogRecord): Promise<boolean> =>
      !(await producer.append(jobOf(letter), { ...this.#call, sequence: letter.offset })).duplicate;

    const askSourceMs = async (): Promise<number> => {
      using scope = openScope(this.#source, this.#call);
      // This finds out the time on the clock of the source log's leader. Awaiting `lastSequence`
      // connects the producer, and the leader then stores its own time as `usedTimestamp`.
      await within(scope.signal, producer.lastSequence);
      const names = await askNames(this.#source, this.#call);
      return producerIn(names, log.producerName)?.usedTimestamp ?? Number.POSITIVE_INFINITY;
    };

    let sourceMs: number | undefined;
    let count = 0;
    for await (const letters of this.#letters(log, log.first, log.end)) {
      if (letters.length === 0) continue;
      this.#checkUnsent(log, letters);
      await this.#checkEffects(this.#source);

      if (this.#options.dryRun === true) count += letters.length;
      else {
        sourceMs = await this.#waitUntilAfter(letters, sourceMs ?? (await askSourceMs()));
        this.#hasSent = true;
        count += (await Promise.all(letters.map(send))).filter(Boolean).length;
      }
    }
    return count;
  }

  /**
   * Waits until the clock of the source log's leader has passed the timestamps of these dead
   * letters. Returns a time that this clock has reached.
   * When the letters are resent as jobs, that leader stores its current time as `usedTimestamp`.
   * After this wait, `usedTimestamp` is later than every resent letter. So a later `redriveQueue`
   * knows that a letter newer than `usedTimestamp` was never resent.
   */
  async #waitUntilAfter(letters: readonly LogRecord[], sourceMs: number): Promise<number> {
    const { closing, scheduler } = this.#source;
    const newestMs = Math.max(...letters.map(({ timestamp }) => timestamp));
    if (newestMs <= sourceMs) return sourceMs;
    using scope = new Scope().follow(closing).follow(this.#call.signal);
    await sleep(
      scheduler,
      Math.min(newestMs - sourceMs + MARGIN_MS, MAX_CLOCK_SKEW_MS),
      scope.signal,
    );
    return newestMs;
  }

  /** Yields this queue's dead letters in a range of offsets, without duplicates of the same job. */
  async *#letters(log: DeadLetterLog, first: number, to: number): AsyncGenerator<LogRecord[]> {
    const { context, formerEnd } = log;
    const { signal, timeoutMs } = this.#call;
    const offset = Math.max(first, await startOffset(context, "start", this.#call));
    if (offset >= to) return;

    const tail = new TailIterator<Uint8Array>(context, { from: { offset }, to, signal });
    const batches = tail.batches({ maxRecords: LETTERS_AT_ONCE });

    try {
      for (;;) {
        using step = new Scope();
        if (timeoutMs) step.limit(context.scheduler, timeoutMs);
        const { done, value } = await within(step.signal, batches.next());
        if (done === true) break;
        yield value.filter((record) => this.#isFirstLetter(record, formerEnd));
      }
    } finally {
      await batches.return();
    }
  }

  #isFirstLetter(
    { headers, key, offset, value }: LogRecord,
    formerEnd: DeadLetterLog["formerEnd"],
  ): boolean {
    if (headers.get("balsa-queue") !== this.#name) return false;
    const log = String(headers.get("balsa-log"));
    if (!isSamePartition(log, this.#source.binding.key) && offset >= formerEnd(log)) return false;

    // A job is identified by its offset, key and value. The offset alone is not enough, because
    // offsets are reused after a log is restored from a backup, or deleted and created again.
    const job = hashOfParts([headers.get("balsa-offset") ?? "", key ?? "", value ?? ""]);
    if (this.#seen.has(job)) return false;
    this.#seen.add(job);
    return true;
  }

  #missingError(): LogError {
    const message = "the queue's log of dead letters is deleted, or you have no right to it";
    const hint =
      "if it was restored, " +
      `\`balsa queue redrive ${nameInCommand(this.#name)} --dead-letters NAME --from start\` ` +
      "(deadLetters and from in a program) sends all letters of the new log";
    const error = new LogError("INVALID_ARGUMENT", message, { hint });
    return errorAbout(this.#context.binding.name, error);
  }

  #rewoundError(log: DeadLetterLog, all: readonly DeadLetterLog[]): LogError {
    const { context, earlier } = log;
    // `from` would also skip the letters of other partitions and logs.
    const isAlone = this.#isWhole && all.length === 1;
    const message =
      `the log ${context.binding.name} has lost dead letters that were sent back, ` +
      "so new letters have their offsets";
    const since = new Date(earlier?.usedTimestamp ?? 0).toISOString();
    const queue = nameInCommand(this.#name);
    const producer = `${earlier?.name}${logSuffix(this.#source.binding.name)}`;
    const hint =
      `\`balsa producer delete ${producer}\` forgets which were sent; then ` +
      (isAlone
        ? `\`balsa queue redrive ${queue} --from @${since}\` sends those since the last time`
        : `\`balsa queue redrive ${queue}\` sends the letters of that log, some a second time`);
    return errorAbout(
      this.#context.binding.name,
      new LogError("OFFSET_BEYOND_END", message, { hint }),
    );
  }
}

/**
 * Rebuilds the original job from its dead letter. The job's scheduled time is dropped, so that the
 * job runs at once.
 */
function jobOf({ createTime, headers, key, value }: LogRecord): AppendInput<Uint8Array> {
  const stored = headersToStore(headers);
  // A dead letter has the job's original headers, followed by those that Balsa added. The first
  // added header is named `balsa-log`. It and all later headers are dropped.
  const own = stored.findLastIndex(({ name }) => name === "balsa-log");
  const kept = stored.slice(0, own).filter(({ name }) => name !== RUN_AT_HEADER);
  const pairs = kept.map((header) => [header.name, header.value]);
  return asCopy({ key, value, headers: pairs as unknown as AppendInput["headers"], createTime });
}

function needsTime(topic: TopicName, partitions: number): LogError {
  return invalid(
    `the dead letters are in the ${partitions} partitions of ${topic}, so an offset is ambiguous`,
    "give a time: --from @TIME in a command, or from: { timestamp } in a program",
  );
}

/** Whether the producer of another log has gone beyond this letter, if that log had it too. */
function hasPassed({ next, usedTimestamp }: WireName, { offset, timestamp }: LogRecord): boolean {
  return offset < next && timestamp <= usedTimestamp;
}

/** Returns the producer that has sent the letters of this partition of a log. */
function progressIn(
  names: NamesResponse,
  id: string,
  queue: string,
  partition: number,
): WireName | undefined {
  const own = producerIn(names, redriveName(id, queue, partition));
  // Release 0.12.0 has named every producer as that of partition 0.
  return own?.next ? own : (producerIn(names, redriveName(id, queue)) ?? own);
}

function producerIn({ names }: NamesResponse, name: string): WireName | undefined {
  return names.find((one) => one.kind === "producer" && one.name === name);
}

/** Returns `formerEnd` for a log of letters that has had these ids. */
function formerEndsIn(names: NamesResponse, ids: readonly string[]): DeadLetterLog["formerEnd"] {
  const ends = new Map<string, number>();
  return (log) => {
    const marks = () => ids.map((id) => producerIn(names, formerLettersName(id, log))?.next ?? 0);
    return ends.getOrInsertComputed(log, () => Math.max(...marks()));
  };
}

function hiddenSource(): LogError {
  return new LogError("PERMISSION_DENIED", "you have no right to the queue's source", {
    hint: "sending dead letters back needs the rights `inspect` and `append` for that log",
  });
}
