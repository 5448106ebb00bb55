import type { Log } from "../../../client/log.ts";
import type { AppendAck } from "../../../client/producer/append-buffer.ts";
import type { Entry, View } from "../../../client/reading/view.ts";
import type { AppendInput } from "../../../client/record.ts";
import { LogError } from "../../../common/errors.ts";
import { partitionName } from "../../../common/partition-name.ts";
import { randomInteger } from "../../../common/platform.ts";
import { nameOfRecord } from "../observations/read-log.ts";
import { type DrawnBatch, keyedBatch } from "./batch.ts";
import { KEYED_TOPIC } from "./keyed-topic.ts";
import type { Operations } from "./operations.ts";
import { Program, type Run } from "./program.ts";
import { ANY_NODE } from "./readers.ts";

type Value = Pick<Entry, "offset" | "value">;

interface PlacedKey {
  readonly key: string;
  readonly at: number;
  readonly home: Operations;
}

/**
 * Creates a compacted topic, and uses its keys through the topic's name. Each call goes into the
 * history of the key's partition, so the checks of a single log judge it.
 */
export class TopicKeyClient extends Program {
  readonly #partitions: () => readonly Operations[];
  #batches = 0;

  /** @param partitions returns the histories of the partitions that exist, in order */
  constructor(
    name: string,
    operations: Operations,
    thinkMsMax: () => number,
    partitions: () => readonly Operations[],
  ) {
    super(name, operations, thinkMsMax);
    this.#partitions = partitions;
  }

  protected async main(run: Run): Promise<void> {
    const topic = await this.#create(run);
    const view = topic.view();
    const steps = [
      () => this.#change(topic, view),
      () => this.#change(topic, view),
      () => this.#change(topic, view),
      () => this.#stray(run, topic),
      () => this.#copy(run, topic, view),
    ] as const;

    while (!this.isStopped) {
      await this.think(run);
      if (this.#partitions().length === KEYED_TOPIC.partitions) await this.oneOf(...steps)();
    }
  }

  async #create({ client }: Run): Promise<Log> {
    const { name, partitions } = KEYED_TOPIC;
    const { nowMs: invokedMs, simulation } = this.operations;
    for (let at = 0; at < partitions; at++) {
      const change = { name: partitionName(name, at), id: undefined, invokedMs };
      simulation.catalogueChanges.push({ ...change, kind: "create", outcome: "unknown" });
    }

    await client.logs.create(name, {}, { partitions, ifNotExists: true });
    return client.log(name);
  }

  /** Reads a key, and then writes or deletes it, perhaps on the condition that it is unchanged. */
  async #change(topic: Log, view: View): Promise<void> {
    const { home, key } = this.#drawKey();
    const invokedMs = home.nowMs;
    const entry = await view.entry(key);
    this.#noteRead(home, key, invokedMs, entry);

    const drawn = this.#draw(key, { deleted: this.oneOf(true, false) });
    await this.#write(topic, home, drawn, this.oneOf(undefined, entry?.offset ?? null));
  }

  async #write(
    topic: Log,
    home: Operations,
    drawn: DrawnBatch,
    lastKeyOffset?: number | null,
  ): Promise<void> {
    const options = lastKeyOffset === undefined ? {} : { ifOffset: lastKeyOffset };
    const operation = home.beginAppend(this.name, drawn);
    if (lastKeyOffset !== undefined) operation.lastKeyOffset = lastKeyOffset;

    // A tombstone has its name in a header, which `del` cannot give it.
    await using producer = topic.producer();
    await using view = topic.view();
    const [input] = drawn.inputs as [AppendInput];
    const appending =
      typeof input.value === "string"
        ? view.put(input.key as string, Buffer.from(input.value), options)
        : producer.append(input, options);
    await appending.then(
      ({ offset }) => home.acknowledge(operation, offset),
      (thrown: unknown) => home.reject(operation, this.note(thrown)),
    );
  }

  /** Writes a key to a wrong partition, as a client with another hash does. */
  async #stray({ client }: Run, topic: Log): Promise<void> {
    if ((await topic.admin.settings()).keyRouting !== "hash") return;
    const { at, key } = this.#drawKey();
    const wrong = (at + 1) % KEYED_TOPIC.partitions;
    const operations = this.#partitions()[wrong] as Operations;

    const drawn = this.#draw(key, { deleted: false });
    const operation = operations.beginAppend(this.name, drawn);
    await using producer = client.log(partitionName(KEYED_TOPIC.name, wrong)).producer();
    await producer.appendBatch(drawn.inputs).then(
      ([first]) => operations.acknowledge(operation, (first as AppendAck).offset),
      (thrown: unknown) => operations.reject(operation, LogError.from(thrown)),
    );
  }

  /** Lists all keys, deletes one, and catches up when its tombstone may have been dropped. */
  async #copy({ host }: Run, topic: Log, view: View): Promise<void> {
    const copy = new Map<string, Value>();
    const noteAll = (invokedMs: number): void => {
      for (const [at, home] of this.#partitions().entries()) {
        const keys = KEYED_TOPIC.keys[at] ?? [];
        for (const key of keys) this.#noteRead(home, key, invokedMs, copy.get(key));
      }
    };

    const { at, home } = this.#drawKey();
    const rare = KEYED_TOPIC.keys[at]?.at(-1) as string;
    await this.#write(topic, home, this.#draw(rare, { deleted: false }));

    const listedMs = this.operations.nowMs;
    for await (const [key, value, offset] of view.entries()) copy.set(key, { offset, value });
    noteAll(listedMs);

    await this.#write(topic, home, this.#draw(rare, { deleted: true }));
    await host.sleep(this.oneOf(100, 3000, 6000));
    const watchedMs = this.operations.nowMs;
    for await (const change of view.watch({ to: "end" })) {
      if (change.type === "del") copy.delete(change.key);
      else copy.set(change.key, change);
    }
    noteAll(watchedMs);
  }

  #noteRead(home: Operations, key: string, invokedMs: number, found: Value | undefined): void {
    const record = { key: Buffer.from(key), value: found?.value, headers: [] };
    const answer =
      found === undefined ? null : { offset: found.offset, value: nameOfRecord(record) };
    const settledMs = home.nowMs;
    home.keyReads.push({ client: this.name, nodeId: ANY_NODE, key, invokedMs, settledMs, answer });
  }

  #drawKey(): PlacedKey {
    const all = this.#partitions().flatMap((home, at) =>
      (home.keys ?? []).map((key) => ({ at, home, key })),
    );
    return all[randomInteger(this.random, 0, all.length - 1)] as PlacedKey;
  }

  #draw(key: string, { deleted }: { readonly deleted: boolean }): DrawnBatch {
    return keyedBatch(`${this.name}-${++this.#batches}-0`, { key, deleted });
  }
}
