import { createHash } from "node:crypto";
import { MAX_DETAILED_JOBS } from "../../../common/limits.ts";
import { type Random, randomHex } from "../../../common/ports.ts";
import { type JobKey, NO_KEY, UNKNOWN_KEY } from "../../../statemachine/open-jobs.ts";
import type { StoredText } from "../../../statemachine/queue-controls.ts";
import type { Queue } from "../../../statemachine/queues.ts";
import type { LogRecord } from "../../../wire/messages/log-messages.ts";
import type { QueueTexts } from "../stored-texts.ts";

/** Operators see this much of a key. */
const SHOWN_BYTES = 100;
const SECRET_BYTES = 16;

/**
 * What the leader knows about the keys of an ordered queue's jobs. The rows have their hashes, so a
 * new leader need not read their records. The secret of the hashes belongs to the queue, and so
 * outlasts a restore. If the leader cannot use that secret, it makes another, and reads the keys.
 */
export class JobKeys {
  readonly #queue: Queue;
  readonly #texts: QueueTexts;
  readonly #secret: string;
  readonly #storedSecret: StoredText;
  /** The hashes that the rows lack, by offset. */
  readonly #hashes = new Map<number, number>();
  /** The beginnings of some keys, by hash. */
  readonly #shown = new Map<number, string>();
  /** The jobs whose records are read only to show their keys. */
  readonly #unshown: number[] = [];

  constructor(queue: Queue, texts: QueueTexts, random: Random) {
    this.#queue = queue;
    this.#texts = texts;
    const { definition, secret: stored = "" } = queue;
    const secret = texts.isExposed(stored) ? "" : (texts.open(stored) ?? "");
    const needsNew = definition.byKey && secret === "";
    this.#secret = needsNew ? randomHex(random, SECRET_BYTES) : secret;
    this.#storedSecret = needsNew ? texts.seal(this.#secret) : stored;
  }

  /** Whether the log has begun to encrypt. Anyone could then use this secret to guess keys. */
  get isExposed(): boolean {
    return this.#queue.definition.byKey && this.#texts.isExposed(this.#storedSecret);
  }

  /** The secret that a deal with hashes must set, unless the queue has it. */
  get newSecret(): StoredText | undefined {
    const isSet = contentOf(this.#queue.secret ?? "") === contentOf(this.#storedSecret);
    return isSet ? undefined : this.#storedSecret;
  }

  hashOf(job: JobKey): number {
    if (!this.#queue.definition.byKey) return NO_KEY;
    return this.#isInRow(job) ? job.keyHash : (this.#hashes.get(job.offset) ?? UNKNOWN_KEY);
  }

  /** Notes the key of a job that is open or is being opened, and returns its hash. */
  note({ key, offset }: LogRecord): number {
    if (!this.#queue.definition.byKey) return NO_KEY;
    const hash = key === undefined ? NO_KEY : this.#hash(key);
    if (!this.#isInRow(this.#queue.jobs.get(offset))) this.#hashes.set(offset, hash);
    if (key !== undefined && this.#shown.size < MAX_DETAILED_JOBS && !this.#shown.has(hash))
      this.#shown.set(hash, Buffer.from(key.subarray(0, SHOWN_BYTES)).toString("latin1"));
    return hash;
  }

  /** Forgets the noted hash of a job that is closed, or whose row has it by now. */
  changed(offset: number, job: JobKey | undefined): void {
    if (job === undefined || this.#isInRow(job)) this.#hashes.delete(offset);
  }

  /** Called for the first open job of a key. */
  began(hash: number, offset: number): void {
    if (this.#shown.size + this.#unshown.length < MAX_DETAILED_JOBS && !this.#shown.has(hash))
      this.#unshown.push(offset);
  }

  /** Called when a key has no open job any more. */
  ended(hash: number): void {
    this.#shown.delete(hash);
  }

  takeUnshown(count: number): number[] {
    return this.#unshown.splice(0, count);
  }

  /** Returns the beginning of a job's key, if it is known. */
  bytesOf(job: JobKey): Uint8Array | undefined {
    const text = this.#shown.get(this.hashOf(job));
    return text === undefined ? undefined : Buffer.from(text, "latin1");
  }

  #isInRow(job: JobKey | undefined): boolean {
    return job !== undefined && job.keyHash !== UNKNOWN_KEY && this.newSecret === undefined;
  }

  /** Returns 52 bits. Two keys with the same hash would only wait for each other. */
  #hash(key: Uint8Array): number {
    const digest = createHash("sha256").update(this.#secret).update(key).digest("hex");
    return NO_KEY + 1 + Number.parseInt(digest.slice(0, 13), 16);
  }
}

function contentOf(text: StoredText): string {
  return typeof text === "string" ? text : text.sealed;
}
