import type { AppendAck } from "../../../client/producer/append-buffer.ts";
import type { Log } from "../../../client/log.ts";
import type { Producer } from "../../../client/producer/producer.ts";
import { type ErrorCode, LogError } from "../../../common/errors.ts";
import { isDefaultLog } from "../../../common/log-id.ts";
import { randomInteger } from "../../../common/platform.ts";
import { topicOf } from "../../../common/topics.ts";
import type { HistoryRead } from "../observations/programs-record.ts";
import { type DrawnBatch, nameOfRead, batchFor } from "./batch.ts";
import { Program, type Run } from "./program.ts";
import { Writer } from "./writers.ts";

/** The fraction of histories after which the client appends to that key. */
const CHANGE_SHARE = 0.6;

/**
 * Uses the log as an event store: it reads the history of a key, and then appends on the condition
 * that the history has not changed.
 */
export class HistoryClient extends Writer {
  protected async main(run: Run): Promise<void> {
    const producer = run.log.producer();
    while (!this.operations.stopped) {
      await this.think(run);
      const drawn = this.draw();
      const key = drawn.keys?.[0];
      if (key === undefined) continue;
      const read = await this.#read(run.log, key, this.#isSwitched ? 0 : undefined);
      if (this.random.next() >= CHANGE_SHARE) continue;
      // A pause gives other writers time to change the key.
      if (this.random.next() < 0.5) await this.think(run);
      await this.#change(producer, drawn, read);
    }
  }

  /** A log refuses conditions on keys while its index is switched off. */
  protected override isUnexpected(code: ErrorCode): boolean {
    return super.isUnexpected(code) && !(code === "INVALID_ARGUMENT" && this.#isSwitched);
  }

  get #isSwitched(): boolean {
    return this.operations.simulation.options.keyIndex === "switched";
  }

  /** Without `from`, the tail must deliver the whole history or say that it cannot. */
  async #read(log: Log, key: string, from: number | undefined): Promise<HistoryRead> {
    const { operations } = this;
    const { nowMs: invokedMs } = operations;
    const read: HistoryRead = { client: this.name, key, invokedMs, from: from ?? 0, records: [] };
    (operations.programs.histories ??= []).push(read);

    const tail = log.tail({
      key,
      from: from === undefined ? undefined : { offset: from },
      to: "end",
      maxBytes: this.oneOf(300, 1500, undefined),
    });
    try {
      for await (const record of tail) {
        read.records.push({ offset: record.offset, value: nameOfRead(record) });
      }
    } catch (thrown) {
      const { code, logStartOffset } = LogError.from(thrown);
      if (code !== "OFFSET_TRIMMED" || logStartOffset === undefined) throw thrown;
      return this.#read(log, key, logStartOffset);
    }

    read.end = tail.position;
    return read;
  }

  async #change(producer: Producer, whole: DrawnBatch, read: HistoryRead): Promise<void> {
    const { operations } = this;
    const lastKeyOffset = read.records.at(-1)?.offset ?? null;
    const drawn = batchFor(lastKeyOffset, whole);
    read.appendAt = operations.appends.length;
    const append = operations.beginAppend(this.name, drawn);
    try {
      const [first] = await producer.appendBatch(drawn.inputs, { expect: { lastKeyOffset } });
      operations.acknowledge(append, (first as AppendAck).offset);
    } catch (thrown) {
      const error = this.note(thrown);
      operations.reject(append, error);
      read.conflict = error.code === "EXPECTATION_FAILED";
    }
  }
}

/** Switches `key.index` on in a log that has records, and now and then off again. */
export class IndexSwitch extends Program {
  protected async main({ client, host }: Run): Promise<void> {
    // The handle of the run names one partition, but settings belong to the whole topic.
    const { id, name } = this.operations.log;
    const log = isDefaultLog({ id }) ? client : client.log(topicOf(name), { id });

    for (;;) {
      await host.sleep(randomInteger(this.random, 500, 5000));
      if (this.operations.stopped) return;
      await log.admin.changeSettings({ keyIndex: this.random.next() < 0.8 });
    }
  }
}
