import type { AppendAck } from "../../../client/producer/append-buffer.ts";
import type { AppendExpectation } from "../../../client/producer/conditions.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import type { ErrorCode, LogError } from "../../../common/errors.ts";
import { randomInteger } from "../../../common/platform.ts";
import type { AppendOperation } from "../observations/history.ts";
import { batchFor, type DrawnBatch, keyedBatch } from "./batch.ts";
import type { Run } from "./program.ts";
import { Writer } from "./writers.ts";

/**
 * The largest number of appends that the writer sends at once, as a *burst*. No burst begins while
 * this many appends are unanswered.
 */
const BURST = 16;
/** The fraction of bursts during which the program's connections are reset. */
const RESET_SHARE = 0.15;
/**
 * The connections are reset within this time after a burst of appends was sent, so that the appends
 * or their answers are still in flight.
 */
const RESET_WITHIN_MS = 20;

/** The state of one producer. The log must contain its appends in the order of `sequence`. */
interface Session {
  readonly name: string;
  readonly producer: Producer;
  sequence: number;
  unanswered: number;
  /** The highest sequence that was acknowledged. */
  acknowledged: number;
  isOver: boolean;
}

/**
 * Sends many concurrent appends through one producer, as a service does for its requests. Some have
 * a true condition, some a false one, and some none. The conditions may concern the same key.
 */
export class ConditionalWriter extends Writer {
  /** The offset of each key's newest record, as far as this program knows. */
  readonly #newest = new Map<string, number | null>();
  #runs = 0;
  #deletions = 0;

  protected async main(run: Run): Promise<void> {
    const { operations, random } = this;
    const producer = run.log.producer({ maxInFlight: this.oneOf(undefined, undefined, 4) });
    const name = `${this.name}#${++this.#runs}`;
    const session = { name, producer, sequence: 0, unanswered: 0, acknowledged: -1, isOver: false };
    while (!operations.stopped && !session.isOver) {
      if (session.unanswered < BURST) this.#burst(session);
      if (random.next() < RESET_SHARE) {
        operations.simulation.time.plan(random.next() * RESET_WITHIN_MS, () =>
          operations.simulation.calls.reset(run.host.link),
        );
      }
      await this.think(run);
    }
  }

  /**
   * INVALID_ARGUMENT is expected in runs that switch the key index on and off, because a log
   * refuses conditions on keys while that index is off.
   */
  protected override isUnexpected(code: ErrorCode): boolean {
    const isSwitched = this.operations.simulation.options.keyIndex === "switched";
    return super.isUnexpected(code) && !(code === "INVALID_ARGUMENT" && isSwitched);
  }

  #burst(session: Session): void {
    // `end` is the log's next offset if nobody else writes and all conditions of the burst hold.
    let end = this.operations.acknowledgedEnd;
    for (let left = randomInteger(this.random, 2, BURST); left > 0; left--) {
      let drawn = this.draw();
      const key = this.#conditionKey(drawn);
      const kind = this.oneOf("plain", "end", "known", "known", "known", "absent");
      if (kind === "plain") void this.#append(session, drawn, undefined);
      else if (kind === "end" || key === undefined) {
        // The expected offset is sometimes too high on purpose. Such a condition is false at first,
        // but may be true when the append is retried.
        void this.#append(session, drawn, { nextOffset: end + this.oneOf(0, 0, 1, 2) });
      } else if (kind === "known") {
        const lastKeyOffset = this.#newest.get(key) ?? null;
        drawn = batchFor(lastKeyOffset, drawn);
        void this.#append(session, drawn, { lastKeyOffset });
      } else {
        // This append expects the key to be absent, and a deletion of the key is sent right after
        // it. If the deletion overtook the append, the condition would wrongly become true.
        drawn = batchFor(null, drawn);
        void this.#append(session, drawn, { lastKeyOffset: null });
        const name = `${this.name}.del-${++this.#deletions}-0`;
        const deletion = keyedBatch(name, { key, deleted: true });
        void this.#append(session, deletion, undefined);
        end++;
      }
      end += drawn.values.length;
    }
  }

  /** Returns the first key of a batch, if the log can check conditions on keys. */
  #conditionKey({ keys }: DrawnBatch): string | undefined {
    const { keyIndex, settings } = this.operations.simulation.options;
    const isCompacted = settings?.cleanupPolicy?.includes("compact") === true;
    return keyIndex !== undefined || isCompacted ? keys?.[0] : undefined;
  }

  async #append(
    session: Session,
    drawn: DrawnBatch,
    expect: AppendExpectation | undefined,
  ): Promise<void> {
    const { operations } = this;
    const sequence = session.sequence++;
    const operation = operations.beginAppend(session.name, drawn, sequence, expect?.nextOffset);
    operation.lastKeyOffset = expect?.lastKeyOffset;

    session.unanswered++;
    try {
      const options = { ...this.drawTimeout(), ...(expect && { expect }) };
      const [first] = await session.producer.appendBatch(drawn.inputs, options);
      const { offset } = first as AppendAck;
      operations.acknowledge(operation, offset);
      session.acknowledged = Math.max(session.acknowledged, sequence);
      for (const [at, key] of (drawn.keys ?? []).entries()) {
        if (key !== undefined) this.#newest.set(key, offset + at);
      }
      if (expect !== undefined) operations.report("program.conditionHeld");
    } catch (thrown) {
      this.#failed(session, operation, this.note(thrown));
    }
    session.unanswered--;
  }

  #failed(session: Session, operation: AppendOperation, error: LogError): void {
    const { operations } = this;
    const { actualOffset, code, outcome } = error;
    const { expectedOffset, keys, lastKeyOffset, sequence = 0, values } = operation;
    operations.reject(operation, error);
    session.isOver ||= code === "CLUSTER_MISMATCH";
    if (code === "UNAVAILABLE" && outcome === "failed" && sequence < session.acknowledged) {
      operations.report("program.conditionPassed");
    }

    if (code !== "EXPECTATION_FAILED") return;
    operations.report("program.conditionFailed");
    const key = keys?.[0];
    if (lastKeyOffset !== undefined && key !== undefined) {
      this.#newest.set(key, actualOffset ?? null);
    }

    const expected = expectedOffset ?? lastKeyOffset;
    if (expected === undefined || expected === actualOffset) {
      operations.programs.surprises.push({
        client: this.name,
        timeMs: operations.nowMs,
        error: `${values[0]} failed with ${code}, but had no false condition`,
      });
    }
  }
}
