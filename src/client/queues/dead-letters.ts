import { copyError, LogError } from "../../common/errors.ts";
import { storedName } from "../../common/stored-name.ts";
import type { JobOutcome } from "../../wire/messages/log-messages.ts";
import { type ClientContext, logIdOf } from "../connection/calls.ts";
import type { HeldJob } from "./job.ts";
import { type AppendInput, asCopy } from "../record.ts";
import { isTransient, Retries } from "../connection/retries.ts";
import { Topic } from "../topics/topic.ts";
import { TopicProducer } from "../topics/topic-producer.ts";

const AFTER_DELETION = "create it again, and retry the parked jobs";

/** The log and the queue from which dead jobs come. */
interface Origin {
  readonly log: string;
  readonly queue: string;
  /** Undefined unless that log is one of several partitions. */
  readonly partition: number | undefined;
}

/** Where a dead letter is stored. */
type LetterPlace = Pick<JobOutcome, "letterLogId" | "letterOffset">;

/**
 * Writes to a queue's dead-letter log, which receives a copy of each job that has failed for good.
 * This class keeps working if that log is deleted and created again.
 */
export class DeadLetters {
  readonly #onNewLog: (id: string) => void;
  #context: ClientContext;
  #producer: TopicProducer<string | Uint8Array> | undefined;

  /**
   * @param onNewLog called with the new id when the dead-letter log was deleted and created again
   */
  constructor(context: ClientContext, onNewLog: (id: string) => void) {
    this.#context = context;
    this.#onNewLog = onNewLog;
  }

  /**
   * Repeats the append until it succeeds or the job is taken away, so that an outage of the log
   * parks no job. A repeat can write a letter twice.
   * @throws LogError if no repeat can succeed
   */
  async append(job: HeldJob, origin: Origin): Promise<LetterPlace> {
    const { signal } = job;
    const retries = new Retries(this.#context, "member");
    for (;;) {
      try {
        const place = await this.#attempt(job, origin);
        if (place !== undefined) return place;
      } catch (cause) {
        const error = LogError.from(cause);
        const message = `the dead letter cannot be written: ${error.message}`;
        // This error becomes the job's error, of which the queue stores only the message. The
        // advice therefore goes into the message, and not into the error's `hint`.
        if (error.code === "LOG_NOT_FOUND") {
          throw new LogError(error.code, `${message}; ${AFTER_DELETION}`);
        }
        if (!isTransient(error)) throw copyError(error, { message });

        await retries.pause(error, signal);
        signal.throwIfAborted();
      }
    }
  }

  [Symbol.dispose](): void {
    void this.#producer?.close();
  }

  /**
   * Appends one dead letter, and resolves with its place. Resolves with undefined if the
   * dead-letter log was deleted and created again meanwhile. The caller must then try again.
   */
  async #attempt(job: HeldJob, origin: Origin): Promise<LetterPlace | undefined> {
    const { signal } = job;
    const context = this.#context;
    this.#producer ??= new TopicProducer(context, {}, "work()");

    try {
      const { offset, partition } = await this.#producer.append(letterOf(job, origin), { signal });
      const further =
        context.binding.meansTopic && partition > 0 && Topic.of(context).known[partition];
      const letterLogId = further ? await logIdOf(further, { signal }) : undefined;
      return context === this.#context ? { letterOffset: offset, letterLogId } : undefined;
    } catch (thrown) {
      if (context !== this.#context) return undefined;
      if (LogError.from(thrown).code !== "LOG_NOT_FOUND") throw thrown;

      const newLog = context.forLog(context.binding.givenName);
      const id = await logIdOf(newLog, { signal });
      if (id === context.binding.id) throw thrown;
      if (context === this.#context) this.#moveTo(newLog, id);
      return undefined;
    }
  }

  #moveTo(log: ClientContext, id: string): void {
    void this.#producer?.close();
    this.#producer = undefined;
    this.#context = log;
    this.#onNewLog(id);
  }
}

/** The new headers come last, so that they win if the job was a dead letter itself. */
function letterOf({ id, lastError, record }: HeldJob, origin: Origin): AppendInput {
  const { log, partition, queue } = origin;
  const headers = [
    ...record.headers.map(({ name, value }) => [name, value]),
    // A redrive of release 0.13.0 would skip a letter that says `orders@0`.
    ["balsa-log", storedName(log)],
    ["balsa-queue", queue],
    ["balsa-offset", String(id.offset)],
    ...(partition === undefined ? [] : [["balsa-partition", String(partition)]]),
    ["balsa-attempts", String(id.attempt)],
    ["balsa-error", lastError],
  ];

  // A producer takes any list of pairs. Unlike a Map, it keeps repeated names and raw bytes.
  const pairs = headers as unknown as AppendInput["headers"];
  return asCopy({
    key: record.key,
    value: record.value ?? null,
    headers: pairs,
    createTime: record.createTime,
  });
}
