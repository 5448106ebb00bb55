import { LogError } from "../../../common/errors.ts";
import type { LogSettings } from "../../../common/log-settings.ts";
import { randomInteger } from "../../../common/platform.ts";
import { drawBatch, keyedBatch } from "./batch.ts";
import { Program, type Run } from "./program.ts";

/**
 * Switches a log back and forth between compaction and remote storage. It aims at a compaction that
 * is still running or has left no record, so it must be the only writer.
 */
export class PolicyOperator extends Program {
  #batches = 0;

  protected async main(run: Run): Promise<void> {
    const { operations } = this;
    for (;;) {
      for (const step of this.#drawRound(run)) {
        if (operations.stopped) return;
        await step().catch((thrown: unknown) => this.#failed(thrown));
      }
    }
  }

  #drawRound(run: Run): readonly (() => Promise<unknown>)[] {
    const { admin } = run.client;
    const pause = (maxMs: number) => run.host.sleep(randomInteger(this.random, 1, maxMs));
    const empties = this.random.next() < 0.5;
    const snapshot = () => admin.triggerSnapshot().catch((thrown: unknown) => this.#failed(thrown));
    const change = (settings: Partial<LogSettings>) =>
      admin.changeSettings(settings, { confirmDeletion: true });
    return [
      () => this.#write(run, 8, empties),
      () => (empties ? snapshot() : Promise.race([snapshot(), pause(1500)])),
      () => change({ cleanupPolicy: "delete", remoteStorageEnable: true }),
      () => this.#write(run, 30, false),
      () => pause(4000),
      () => change({ cleanupPolicy: "delete", remoteStorageEnable: false }),
      () => this.#trimAll(run),
      () => change({ cleanupPolicy: "compact" }),
    ];
  }

  async #write({ log }: Run, count: number, onlyTombstones: boolean): Promise<void> {
    const { name, operations, random } = this;
    const producer = log.producer();
    for (let left = count; left > 0 && !operations.stopped; left--) {
      const number = ++this.#batches;
      const drawn = onlyTombstones
        ? keyedBatch(`${name}-${number}-0`, { key: "k1", deleted: true })
        : drawBatch(name, number, random, operations.keys);
      const operation = operations.beginAppend(name, drawn);
      await producer.appendBatch(drawn.inputs).then(
        ([first]) => first && operations.acknowledge(operation, first.offset),
        (thrown: unknown) => operations.reject(operation, this.note(thrown)),
      );
    }
    await producer.close();
  }

  /** A log can be compacted again only when remote storage has none of its records. */
  #trimAll({ client }: Run): Promise<unknown> {
    const { acknowledgedEnd: beforeOffset, nowMs, trims } = this.operations;
    trims.push({ invokedMs: nowMs, beforeOffset });
    return client.admin.trim(beforeOffset);
  }

  #failed(thrown: unknown): void {
    const { outcome } = LogError.from(thrown);
    this.operations.report(outcome === "unknown" ? "operator.unknown" : "operator.refused");
  }
}
