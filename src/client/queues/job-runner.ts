import { copyError, LogError } from "../../common/errors.ts";
import { joinedWithin } from "../../common/job-error.ts";
import { messageAbout } from "../../common/log-hints.ts";
import type { JobOutcome } from "../../wire/messages/log-messages.ts";
import type { ClientContext } from "../connection/calls.ts";
import type { LogBinding } from "../connection/log-binding.ts";
import type { DeadLetters } from "./dead-letters.ts";
import { awaitReturned, resultsIn } from "../handler-results.ts";
import { DecodedJob, type HeldJob, type Job } from "./job.ts";
import { GiveUp, givingUp, verdictOf } from "./job-verdicts.ts";
import { inOwnContext } from "../own-context.ts";
import type { WorkOptions } from "./queue-options.ts";
import { type Codec, codecs, encodeInputs, plainOr } from "../record.ts";
import { checkKeysOfResults } from "../topics/result-keys.ts";
import { thrownText } from "./thrown-text.ts";

interface RunnerSettings<V> extends Pick<WorkOptions, "onFailure" | "onNotice"> {
  readonly queue: string;
  /** The partition whose records are the jobs. */
  readonly source: LogBinding;
  /** The source as the program has named it, which may mean several partitions. */
  readonly topic: LogBinding;
  /** The queue's log, as the program has named it. */
  readonly own: LogBinding;
  readonly handler: (job: Job<V>) => unknown;
  readonly codec: Codec<V> | undefined;
  /** False if the queue has no source. Its handler must then return no records. */
  readonly hasResults: boolean;
  readonly deadLetters: DeadLetters | undefined;
}

const NO_RESULTS = new Uint8Array(0);

/** Runs the program's code for the jobs of one worker, and turns what it does into outcomes. */
export class JobRunner<V> {
  readonly #context: ClientContext;
  readonly #settings: RunnerSettings<V>;
  readonly #codec: Codec<V>;
  readonly #resultCodec: Codec<unknown>;

  constructor(context: ClientContext, settings: RunnerSettings<V>) {
    this.#context = context;
    this.#settings = settings;
    this.#codec = settings.codec ?? (codecs.bytes as Codec<V>);
    this.#resultCodec = plainOr(settings.codec);
  }

  /** Runs the handler, or writes the dead letter of a dead job. Never rejects. */
  async run(job: HeldJob): Promise<JobOutcome> {
    const { id } = job;
    const { deadLetters, handler, queue, source } = this.#settings;
    try {
      if (!id.dead) {
        const returned = await handler(new DecodedJob(job, this.#codec, source.partition));
        return { id, results: this.#encode(await awaitReturned(returned)) };
      }

      if (deadLetters === undefined) {
        throw new LogError("INVALID_ARGUMENT", "the worker has no log for dead letters");
      }
      const origin = { log: source.key, queue, partition: this.#shownPartition };
      return { id, results: NO_RESULTS, ...(await deadLetters.append(job, origin)) };
    } catch (thrown) {
      const verdict = verdictOf(thrown);
      if (!job.isTaken && verdict?.retryAfterMs === undefined) this.reportFailure(job, thrown);

      const text = thrownText(thrown);
      const error = id.dead ? joinedWithin([job.lastError, text], "; ") : text;
      return { id, error, results: NO_RESULTS, ...verdict };
    }
  }

  /** The partition of the jobs. Undefined if the source is not known to have several. */
  get #shownPartition(): number | undefined {
    const { source, topic } = this.#settings;
    return source.partition > 0 || topic.partitions > 1 ? source.partition : undefined;
  }

  /** Passes a failure to `onFailure`, or else warns of each distinct error. */
  reportFailure({ id: { attempt, offset }, key }: HeldJob, error: unknown): void {
    const { onFailure, queue, source } = this.#settings;
    const { partition } = source;
    if (onFailure === undefined) {
      const line = thrownText(error);
      const where = this.#shownPartition === undefined ? "" : ` in partition ${partition}`;
      const job = `job ${offset}${where} of the queue ${queue} in attempt ${attempt}`;
      // Errors that differ only in the job's offset are the same error.
      const kind = line.replaceAll(new RegExp(String.raw`\b${offset}\b`, "g"), "");
      return this.#warn(kind, `failed at ${job}: ${line}. onFailure receives every failure.`);
    }
    this.#callBack("onFailure", () => onFailure({ partition, offset, key, attempt, error }));
  }

  /**
   * Passes a message about the worker's state to `onNotice`, or else emits it as a warning.
   * @param text the rest of a sentence that begins with "the worker of the queue NAME"
   */
  notify(text: string): void {
    const { binding, mistakes } = this.#context;
    const { onNotice, queue } = this.#settings;
    const message = messageAbout(binding.name, `the worker of the queue ${queue} ${text}`);
    if (onNotice === undefined) mistakes?.notify(message);
    else this.#callBack("onNotice", () => onNotice(message));
  }

  #callBack(option: string, call: () => unknown): void {
    inOwnContext(call).catch((thrown: unknown) => {
      const line = thrownText(thrown);
      this.#warn(line, `has an ${option} that failed: ${line}. Catch errors in ${option}.`);
    });
  }

  /** @throws LogError INVALID_ARGUMENT | RECORD_TOO_LARGE */
  #encode(returned: unknown): Uint8Array {
    if (returned === undefined || returned === null) return NO_RESULTS;
    // A handler should throw RetryLater or GiveUp. If it returns one, that is treated as a throw.
    if (verdictOf(returned) !== undefined) throw returned as Error;

    const { hasResults, own } = this.#settings;
    const results = resultsIn(returned, hasResults);
    if (results.length === 0) return NO_RESULTS;
    if (!hasResults) {
      // Another attempt would repeat the handler's effects, and end in the same way.
      throw new GiveUp(
        "the handler returned records, but the queue has no source: return nothing, or put the " +
          "queue in the log for the results, as in log(RESULTS).queue(NAME, { source: JOBS })",
      );
    }

    try {
      const batch = encodeInputs(results, this.#resultCodec);
      checkKeysOfResults(own, this.#context.binding, batch);
      return batch;
    } catch (cause) {
      const error = LogError.from(cause);
      const message = `the results cannot be stored: ${error.message}`;
      const refusal = copyError(error, { message, cause });
      // Another attempt may have smaller results, but an invalid record would come again.
      throw error.code === "INVALID_ARGUMENT" ? givingUp(refusal) : refusal;
    }
  }

  #warn(mistake: string, text: string): void {
    const { binding, mistakes } = this.#context;
    mistakes?.report(messageAbout(binding.name, "work()"), mistake, () => text);
  }
}
