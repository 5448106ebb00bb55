import type { AppendAck } from "../../../client/producer/append-buffer.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import type { Tail } from "../../../client/reading/tail-loops.ts";
import type { View } from "../../../client/reading/view.ts";
import { randomInteger } from "../../../common/platform.ts";
import type { KeyRead, ReadOperation } from "../observations/history.ts";
import type { Delivery } from "../observations/programs-record.ts";
import { nameOfRecord } from "../observations/read-log.ts";
import { type DrawnBatch, nameOfRead, batchFor } from "./batch.ts";
import type { Operations } from "./operations.ts";
import { Program, type Run } from "./program.ts";
import { Writer } from "./writers.ts";

const MAX_BYTES = 1500;
/** The fraction of records after which a tail's loop pauses while the log grows. */
const SLOW_SHARE = 0.02;
/** The history shows this instead of a node id when the library chooses the node. */
export const ANY_NODE = "any node";

/** Follows the log with one tail, from where its last run ended. */
export class Follower extends Program {
  #next = 0;

  protected async main({ log, host }: Run): Promise<void> {
    const { operations } = this;
    const tail = log.tail({
      from: { offset: this.#next },
      consistency: this.oneOf("linearizable", "local"),
      onTrimmed: "skip-to-start",
      maxBytes: MAX_BYTES,
      signal: operations.stopSignal,
    });

    const { keyIndex, keys } = operations.simulation.options;
    const delivery: Delivery = {
      client: this.name,
      from: this.#next,
      records: [],
      skipped: keys === undefined || keyIndex !== undefined ? 0 : undefined,
    };
    operations.programs.deliveries.push(delivery);

    for await (const record of tail) {
      host.handle();
      delivery.records.push({ offset: record.offset, value: nameOfRead(record) });
      if (delivery.skipped !== undefined) delivery.skipped = tail.skipped;
      if (record.offset > this.#next) operations.report("tail.skipped");
      this.#next = record.offset + 1;
      operations.report("tail.delivered");

      if (this.random.next() >= SLOW_SHARE) continue;
      operations.report("tail.slow");
      await host.sleep(randomInteger(this.random, 500, 3000));
    }
  }
}

/**
 * A program that appends and then reads to the end of the log. The read is either linearizable, or
 * local on any node that has what this client has seen.
 */
export class SessionClient extends Writer {
  #runs = 0;

  protected async main(run: Run): Promise<void> {
    const { operations } = this;
    const producer = run.client.producer();
    // Each run has a new client, and therefore a new session.
    const session = `${this.name}#${++this.#runs}`;

    let from = 0;
    while (!operations.stopped) {
      await this.think(run);
      const drawn = this.draw();
      const operation = operations.beginAppend(session, drawn);
      const acks = await producer.appendBatch(drawn.inputs).catch((thrown: unknown) => {
        operations.reject(operation, this.note(thrown));
        throw thrown;
      });
      const { offset } = acks[0] as AppendAck;
      operations.acknowledge(operation, offset);

      if (this.random.next() < 0.5) {
        from = await this.#read(run, session, Math.max(from, offset - 5));
      }
    }
  }

  async #read({ client }: Run, session: string, from: number): Promise<number> {
    const { operations } = this;
    const consistency = this.oneOf("linearizable", "local", "local");
    const operation: ReadOperation = {
      client: session,
      nodeId: ANY_NODE,
      consistency,
      from,
      session: consistency === "local" || undefined,
      invokedMs: operations.nowMs,
      settledMs: undefined,
      answer: undefined,
    };
    operations.reads.push(operation);

    const options = { consistency, session: true, onTrimmed: "skip-to-start" } as const;
    const tail = client.tail({ ...options, from: { offset: from }, to: "end" });
    operation.answer = await answerOf(tail, operations);
    operation.settledMs = operations.nowMs;
    operations.report("tail.toEnd");
    return tail.position ?? from;
  }
}

/**
 * Reads a tail to its end and returns it as the answer of one read. Returns undefined if the tail
 * skipped to a log start, which may be later than the read.
 */
async function answerOf(tail: Tail, operations: Operations): Promise<ReadOperation["answer"]> {
  const values: string[] = [];
  const offsets: number[] = [];
  for await (const record of tail) {
    values.push(nameOfRead(record));
    offsets.push(record.offset);
  }
  if (tail.skipped > 0) return undefined;

  const highWatermark = tail.position ?? 0;
  // A tail does not report the log start or the end of the compacted log, so gaps are checked only
  // for `Follower`. Compaction may have passed the tail's end meanwhile, but not the end of the
  // log.
  const ends = operations.simulation.running.map(
    ({ node }) => node?.defaultLog.status().nextOffset ?? 0,
  );
  const compactedTo = Math.max(highWatermark, operations.acknowledgedEnd, ...ends);
  return { values, offsets, highWatermark, logStartOffset: 0, compactedTo };
}

/**
 * The fraction of reads by key after which the client changes that key, provided that no other
 * client has.
 */
const CHANGE_SHARE = 0.4;

/** Reads the newest values of random keys through a view, and changes some of them. */
export class KeyClient extends Writer {
  protected async main(run: Run): Promise<void> {
    const view = run.client.view();
    const producer = run.client.producer();
    while (!this.operations.stopped) {
      await this.think(run);
      const drawn = this.draw();
      const key = drawn.keys?.[0];
      if (key === undefined) continue;
      // Gets that follow each other closely use a shared stream to the leader, which this loop
      // exercises.
      for (let more = this.oneOf(0, 0, 5); more > 0; more--) await this.#read(view, key);
      const offset = await this.#read(view, key);
      if (this.random.next() < CHANGE_SHARE) await this.#change(producer, drawn, offset);
    }
  }

  async #read(view: View, key: string): Promise<number | null> {
    const { operations } = this;
    const operation: KeyRead = {
      client: this.name,
      nodeId: ANY_NODE,
      key,
      invokedMs: operations.nowMs,
      settledMs: undefined,
      answer: undefined,
    };
    operations.keyReads.push(operation);

    const entry = await view.entry(key);
    operation.settledMs = operations.nowMs;
    operations.report(entry === undefined ? "read.key.none" : "read.key");

    if (entry === undefined) return (operation.answer = null);
    const value = nameOfRecord({ key: Buffer.from(key), value: entry.value, headers: [] });
    operation.answer = { offset: entry.offset, value };
    return entry.offset;
  }

  async #change(
    producer: Producer,
    whole: DrawnBatch,
    lastKeyOffset: number | null,
  ): Promise<void> {
    const { operations } = this;
    const drawn = batchFor(lastKeyOffset, whole);
    const operation = operations.beginAppend(this.name, drawn);
    operation.lastKeyOffset = lastKeyOffset;
    try {
      const [first] = await producer.appendBatch(drawn.inputs, { expect: { lastKeyOffset } });
      operations.acknowledge(operation, (first as AppendAck).offset);
    } catch (thrown) {
      operations.reject(operation, this.note(thrown));
    }
  }
}
