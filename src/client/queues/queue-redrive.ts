// This file appends a queue's dead letters (the copies of jobs that were given up) to the log that
// the queue reads, called the source log. No letter is sent twice, because a named producer sends
// them with their offsets as sequence numbers, and the source log stores that producer's last
// sequence number. A consumer group could track the progress too, but between two calls of
// `redriveQueue` it would look like a lagging consumer.
import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { invalid, LogError } from "../../common/errors.ts";
import { deletedSource } from "../../common/log-errors.ts";
import { errorAbout, logSuffix, nameInCommand } from "../../common/log-hints.ts";
import {
  DEFAULT_LOG_NAME,
  idIfNamed,
  type LogRef,
  sequenceOf,
  tokenOf,
} from "../../common/log-id.ts";
import { formerLettersName, hashOfParts, redriveName } from "../../common/redrive-names.ts";
import { RUN_AT_HEADER } from "../../common/run-at.ts";
import { exactName, partitionOf, partitionsOf, withSiblings } from "../../common/partition-name.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import type { QueueInfo } from "../../wire/answers/queue-info.ts";
import type { NamesResponse, WireName } from "../../wire/messages/log-messages.ts";
import { headersToStore } from "../../wire/records/header-map.ts";
import { confirmedSettings } from "../admin/settings.ts";
import { kindOf } from "../shown-values.ts";
import {
  CALL_OPTIONS,
  callCluster,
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
import { TailIterator } from "../reading/tail.ts";

/** The options of `redriveQueue`. `timeoutMs` limits each request, and not the whole call. */
export interface RedriveOptions extends CallOptions {
  /** Skips the dead letters before this position in their log. Later calls skip them too. */
  readonly from?: From | undefined;
  /** The name of a restored log, which takes the place of the queue's deleted dead-letter log. */
  readonly deadLetters?: string | undefined;
  /** Counts the dead letters, and appends nothing. */
  readonly dryRun?: boolean | undefined;
  /** Allows a compacted log of jobs, in which each letter replaces the newest record of its key. */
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
  /** True if the jobs go to a compacted log, which needs the option `overwrite`. */
  readonly overwrites: boolean;
}

/** A log of dead letters. The letters from offset `first` up to `end` are still to be sent. */
interface DeadLetterLog {
  readonly id: string;
  readonly context: ClientContext;
  readonly first: number;
  readonly end: number;
  readonly producerName: string;
  /**
   * What the queue's source log has stored about the producer `producerName`, such as its next
   * sequence number. Undefined unless an earlier call of `redriveQueue` has used that producer.
   */
  readonly earlier: WireName | undefined;
  /** True if a caller has said that this log takes the place of the deleted ones. */
  readonly isRestored: boolean;
  /** True if the source has the producer of `markName` for this log. */
  readonly isMarked: boolean;
  /** True if `from` concerns only these letters, and none of another partition or log. */
  readonly isAlone: boolean;
  /** The producer of the only deleted log that can be its original, until this log has progress. */
  readonly ofDeleted: readonly WireName[];
  /**
   * Likewise those of the logs that may be its original or not: several deleted ones, and those
   * that still exist, if the caller has named this one beside them.
   */
  readonly ofUncertain: readonly WireName[];
  /** Returns the end of the letters that name another log, of which the source is a copy. */
  readonly formerEnd: (log: string) => number;
}

interface DeletedLog {
  readonly id: string;
  /** Known only from its producer. A name without a number may be that of any partition. */
  readonly partition: number | undefined;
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

/**
 * Refuses unknown options. Otherwise a misspelt `dryRun` would be ignored, and the failed jobs
 * would really be appended again.
 */
export function checkRedriveOptions(options: RedriveOptions): void {
  rejectUnknownOptions("redriveQueue()", options, REDRIVE_OPTIONS);
  for (const name of ["dryRun", "overwrite"] as const) {
    const { [name]: given = false } = options;
    if (typeof given !== "boolean") {
      throw invalid(`${name} is ${kindOf(given)}`, "give true or false");
    }
  }
  checkFrom(options.from);
}

/** Sends each letter back to the partition from which it came. */
export async function redriveAll(
  parts: readonly { readonly home: ClientContext; readonly info: QueueInfo }[],
  options: RedriveOptions,
  askNames: AskNames,
): Promise<RedriveResult> {
  let total = { redriven: 0, skipped: 0, missingLogs: 0, overwrites: false };
  let failure: LogError | undefined;

  for (const { home, info } of parts) {
    try {
      const result = await new Redrive(home, info, parts.length === 1, options).run(askNames);
      total = {
        redriven: total.redriven + result.redriven,
        skipped: total.skipped + result.skipped,
        missingLogs: Math.max(total.missingLogs, result.missingLogs),
        overwrites: total.overwrites || result.overwrites,
      };
    } catch (thrown) {
      // A broken partition does not keep the letters of the others back.
      failure ??= LogError.from(thrown);
    }
  }

  if (failure === undefined) return total;
  throw withOutcome(failure, total.redriven > 0 && options.dryRun !== true);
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
  /** How many records of each log this call has not read, which includes the deleted ones. */
  readonly #unread = new Map<DeadLetterLog, number>();
  #skipped = 0;
  /** True once a letter may have been appended to the source. */
  #hasSent = false;
  /** Whether the source is compacted. Undefined until there is a letter to send. */
  #overwrites: boolean | undefined;

  constructor(context: ClientContext, queue: QueueInfo, isWhole: boolean, options: RedriveOptions) {
    const { name = "", source } = queue;
    if (source === null || source === "") {
      throw errorAbout(
        context.binding.nameInHints,
        source === null ? deletedSource(name, "queue") : hiddenSource(),
      );
    }

    this.#context = context;
    this.#source = source === undefined ? context : context.forLog(exactName(source));
    this.#name = name;
    this.#queue = queue;
    this.#isWhole = isWhole;
    this.#options = options;
    this.#call = { signal: options.signal, timeoutMs: options.timeoutMs };
  }

  async run(askNames: AskNames): Promise<RedriveResult> {
    const { logs, missingLogs } = await this.#findLogs(await askNames(this.#source, this.#call));
    for (const log of logs) await this.#skipOld(log);

    let redriven = 0;
    try {
      for (const log of logs) redriven += await this.#sendNew(log, askNames);
    } catch (thrown) {
      const error = LogError.from(thrown);
      throw withOutcome(error, this.#hasSent && isTransient(error));
    }

    return { redriven, skipped: this.#skipped, missingLogs, overwrites: this.#overwrites ?? false };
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
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: true } as const;
    const cluster = forLog(DEFAULT_LOG_NAME);
    const { logs } = listedLogs(
      await callCluster(cluster, "read", "ListLogs", request, this.#call),
    );

    const { deadLetterLogIds, totals } = this.#queue;
    const used = withSiblings(deadLetterLogIds, logs);
    const missing = used.filter((id) => !logs.some((log) => log.id === id));
    const present = used.filter((id) => !missing.includes(id));
    const progressOf = (id: string, partition: number) =>
      producerIn(names, redriveName(id, this.#name, partition));
    const deletedLogs = missing.map((id) => deletedLogOf(id, this.#name, names));

    const isMarked = (id: string) => producerIn(names, markName(id, this.#name)) !== undefined;
    // The call that names a restored log opens its producer, so that later calls need no name. It
    // may have been interrupted, so one partition stands for its topic.
    const wasNamed = ({ id, name }: LogRef): boolean => {
      const earlier = progressOf(id, partitionOf(name).partition);
      return earlier !== undefined && ((earlier.next === 0 && isMarked(id)) || !used.includes(id));
    };
    const namedEarlier = missing.length > 0 ? logs.filter(wasNamed).map(({ id }) => id) : [];
    const restored = [...named, ...withSiblings(namedEarlier, logs)];

    const found: DeadLetterLog[] = [];
    for (const { id, name } of logs) {
      const isRestored = restored.includes(id);
      if (!isRestored && !used.includes(id)) continue;

      const { partition, topic } = partitionOf(name);
      const partitions = partitionsOf(logs, topic).length;
      if (partitions > 1 && needsOnePartition(position)) throw needsTime(topic, partitions);

      // Release 0.12.0 has named every producer as that of partition 0.
      const own = progressOf(id, partition);
      const earlier = own?.next ? own : (progressOf(id, 0) ?? own);
      const context = forLog(exactName(name), idIfNamed(id));
      const from = await startOffset(context, position, this.#call);
      const end = await startOffset(context, "end", this.#call);
      const first = Math.min(Math.max(from, earlier?.next ?? 0), end);

      const producerName = redriveName(id, this.#name, partition);
      const progressIn = (ids: readonly string[]) =>
        earlier?.next ? [] : ids.flatMap((one) => progressOf(one, partition) ?? []);
      // A restored log does not know its original, and another log's progress would skip letters.
      const deleted = progressIn(missing);
      const isRival = (one: string): boolean =>
        !progressOf(one, partition) && !isOtherPartition(one, partition, partitions, deletedLogs);
      const areSeveral = deleted.length > 1 || missing.some(isRival);
      const others = {
        id,
        isMarked: isMarked(id),
        isAlone: this.#isWhole && partitions === 1,
        ofDeleted: areSeveral ? [] : deleted,
        ofUncertain: progressIn([
          ...(areSeveral ? missing : []),
          ...(used.includes(id) ? [] : present),
        ]),
      };
      const formerEnd = formerEndsIn(names, isRestored ? [id, ...missing] : [id]);
      found.push({ context, first, end, producerName, earlier, isRestored, ...others, formerEnd });
    }

    const isNewestMissing = missing.some((id) => id === deadLetterLogIds.at(-1));
    if (isNewestMissing && totals.deadLetters > 0 && !found.some((log) => log.isRestored)) {
      throw this.#missingError();
    }

    const unfinished = found.filter(({ first, end }) => first < end);
    const isAlone = (log: DeadLetterLog) => log.isAlone && unfinished.every((one) => one === log);
    return {
      logs: found.map((log) => ({ ...log, isAlone: isAlone(log) })),
      missingLogs: missing.length,
    };
  }

  async #skipOld(log: DeadLetterLog): Promise<void> {
    const { next = 0, usedTimestamp = 0 } = log.earlier ?? {};
    const reusesOffset = ({ offset, timestamp }: LogRecord): boolean =>
      offset < next && timestamp > usedTimestamp;
    if (next > log.end) throw this.#rewoundError(log, usedTimestamp);
    for await (const letters of this.#letters(log, 0, log.first)) {
      if (letters.some(reusesOffset)) throw this.#rewoundError(log, usedTimestamp);
      this.#skipped += letters.length;
    }
  }

  /**
   * Leaves out the letters that were sent from the log of which this one is restored. Only the
   * caller knows whether it is, because another log can have such offsets and times too.
   */
  #unsent(log: DeadLetterLog, letters: readonly LogRecord[]): readonly LogRecord[] {
    if (!log.isRestored && this.#options.from !== undefined) return letters;

    const hasRival = this.#hasLivingRival(log);
    const [certain, uncertain] = hasRival
      ? [[], [...log.ofDeleted, ...log.ofUncertain]]
      : [log.ofDeleted, log.ofUncertain];
    const unsent = letters.filter((letter) => !certain.some((by) => hasPassed(by, letter)));
    if (unsent.length < letters.length && !log.isRestored) throw this.#maybeSentError(log);

    // Only the caller can know whether the letters that were sent from that log are these.
    // A log that was restored twice has two originals, and the hint must skip the letters of both.
    // But beside a rival, the larger of two offsets may be that of an unrelated log.
    const passed = uncertain
      .filter((by) => unsent.some((letter) => hasPassed(by, letter)))
      .map(({ next }) => next);
    if (passed.length > 0 && this.#options.from === undefined) {
      const isAmbiguous = !log.isAlone || (hasRival && new Set(passed).size > 1);
      throw this.#passedError(log, isAmbiguous ? undefined : Math.max(...passed));
    }

    this.#skipped += letters.length - unsent.length;
    return unsent;
  }

  /**
   * Whether this log may have letters of an original that still exists. A log is read before its
   * copies, so that is ruled out if this call has read every record of the older logs.
   */
  #hasLivingRival(log: DeadLetterLog): boolean {
    const topicOf = ({ context }: DeadLetterLog) => partitionOf(context.binding.name).topic;
    for (const [older, unread] of this.#unread) {
      if (older === log) break;
      if (unread > 0 && topicOf(older) !== topicOf(log)) return true;
    }
    return false;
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
    for await (const found of this.#letters(log, log.first, log.end)) {
      const letters = this.#unsent(log, found);
      if (letters.length === 0) continue;
      this.#overwrites ??= await this.#checkOverwriting();

      if (this.#options.dryRun === true) count += letters.length;
      else {
        sourceMs = await this.#waitUntilAfter(letters, sourceMs ?? (await askSourceMs()));
        this.#hasSent = true;
        count += (await Promise.all(letters.map(send))).filter(Boolean).length;
      }
    }

    const isUnknown = log.isRestored && !log.earlier?.next && sourceMs === undefined;
    if (isUnknown && this.#options.dryRun !== true) {
      if (log.earlier === undefined) await askSourceMs();
      if (!log.isMarked) await this.#mark(log);
    }
    return count;
  }

  async #mark({ id }: DeadLetterLog): Promise<void> {
    const options = { name: markName(id, this.#name) };
    await using mark = new LogProducer<Uint8Array>(this.#source, options, "redriveQueue()");
    using scope = openScope(this.#source, this.#call);
    await within(scope.signal, mark.lastSequence);
  }

  /**
   * Returns whether the source is compacted, so that an old job would replace a newer value.
   * @throws LogError INVALID_ARGUMENT if it would, and the caller has not allowed that
   */
  async #checkOverwriting(): Promise<boolean> {
    const { cleanupPolicy } = await confirmedSettings(this.#source, this.#call);
    if (cleanupPolicy === "delete") return false;

    const { dryRun, overwrite } = this.#options;
    if (dryRun === true || overwrite === true) return true;
    throw invalid(
      overwritingText(this.#source.binding.name),
      "nothing was sent back; give overwrite: true if the old jobs may replace newer values",
    );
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
    let unread = this.#unread.getOrInsert(log, log.end);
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
        unread -= value.length;
        this.#unread.set(log, unread);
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
    if (log !== this.#source.binding.name && offset >= formerEnd(log)) return false;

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
      `\`balsa queue redrive ${nameInCommand(this.#name)} --dead-letters NAME\` ` +
      "(deadLetters in a program) sends the letters from the new log";
    const error = new LogError("INVALID_ARGUMENT", message, { hint });
    return errorAbout(this.#context.binding.nameInHints, error);
  }

  #maybeSentError({ context }: DeadLetterLog): LogError {
    const { name } = context.binding;
    const queue = nameInCommand(this.#name);
    const message = `${name} has dead letters that may have been sent back from a deleted log`;
    const hint =
      "if it was restored from that log, " +
      `\`balsa queue redrive ${queue} --dead-letters=${partitionOf(name).topic}\` skips them; ` +
      `otherwise \`balsa queue redrive ${queue} --from start\` sends them`;
    const error = new LogError("INVALID_ARGUMENT", message, { hint });
    return errorAbout(this.#context.binding.nameInHints, error);
  }

  #passedError({ context }: DeadLetterLog, next: number | undefined): LogError {
    const { name } = context.binding;
    const message = `${name} has dead letters that may have been sent back from its original`;
    const { topic } = partitionOf(name);
    const queue = nameInCommand(this.#name);
    const from = (start: number | string): string =>
      `\`balsa queue redrive ${queue} --dead-letters=${topic} --from ${start}\``;
    const hint =
      next === undefined
        ? `${from("start")} sends them, perhaps a second time`
        : `${from(next)} skips them; an earlier --from sends them`;
    const error = new LogError("INVALID_ARGUMENT", message, { hint });
    return errorAbout(this.#context.binding.nameInHints, error);
  }

  #rewoundError(log: DeadLetterLog, usedTimestamp: number): LogError {
    const { context, earlier, isAlone } = log;
    const message =
      `the log ${context.binding.name} has lost dead letters that were sent back, ` +
      "so new letters have their offsets";
    const since = new Date(usedTimestamp).toISOString();
    const queue = nameInCommand(this.#name);
    const producer = `${earlier?.name}${logSuffix(this.#source.binding.nameInHints)}`;
    const hint =
      `\`balsa producer delete ${producer}\` forgets which were sent; then ` +
      (isAlone
        ? `\`balsa queue redrive ${queue} --from @${since}\` sends those since the last time`
        : `\`balsa queue redrive ${queue}\` sends the letters of that log, some a second time`);
    return errorAbout(
      this.#context.binding.nameInHints,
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

function needsTime(topic: string, partitions: number): LogError {
  return invalid(
    `the dead letters are in the ${partitions} partitions of ${topic}, so an offset is ambiguous`,
    "give a time: --from @TIME in a command, or from: { timestamp } in a program",
  );
}

/** Says what a redrive does to the compacted log `source`. */
export function overwritingText(source: string): string {
  return `the log ${source} is compacted, so each letter replaces the newest record of its key`;
}

/** Whether the producer of another log has gone beyond this letter, if that log had it too. */
function hasPassed({ next, usedTimestamp }: WireName, { offset, timestamp }: LogRecord): boolean {
  return offset < next && timestamp <= usedTimestamp;
}

function deletedLogOf(id: string, queue: string, { names }: NamesResponse): DeletedLog {
  const prefix = `${redriveName(id, queue)}-`;
  const name = names.find((one) => one.kind === "producer" && one.name?.startsWith(prefix))?.name;
  return { id, partition: name === undefined ? undefined : Number(name.slice(prefix.length)) };
}

/**
 * Whether the deleted log `id` was certainly not this partition of a topic. The ids of partitions
 * that were created together have the same token and consecutive sequences.
 */
function isOtherPartition(
  id: string,
  partition: number,
  partitions: number,
  deleted: readonly DeletedLog[],
): boolean {
  return deleted.some((sibling) => {
    if (tokenOf(sibling.id) !== tokenOf(id)) return false;
    const distance = sequenceOf(id) - sequenceOf(sibling.id);
    const own = (sibling.partition ?? 0) + distance;
    // Two restores of one backup have the same token too.
    if (distance !== 0 && own >= partitions) return false;
    return sibling.partition === undefined ? own > partition : own >= 0 && own !== partition;
  });
}

/**
 * Names the producer which records that a caller has named the log `id` as a restored one. The
 * log's own producer does not prove that, because an interrupted call can leave it empty too.
 */
function markName(id: string, queue: string): string {
  return `redrive-named-${hashOfParts([id, queue])}`;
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
