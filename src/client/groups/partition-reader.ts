import { copyError, LogError } from "../../common/errors.ts";
import { errorAbout, nameInCommand } from "../../common/log-hints.ts";
import { Scope } from "../../common/scope.ts";
import type { TailResponse } from "../../wire/messages/log-messages.ts";
import { maxBytesOfPartition } from "../reading/read-options.ts";
import { TailIterator } from "../reading/tail.ts";
import { decodeInPlace, type LogRecord } from "../record.ts";
import { seekCommand } from "./group-partitions.ts";
import type { GroupRun } from "./group-run.ts";
import type { Membership } from "./membership.ts";

/** The records for one call of a handler, or one record with the reason why it has no value. */
export type Delivery<V> =
  | { readonly records: readonly LogRecord<V>[]; readonly undecodable?: undefined }
  | { readonly records: readonly [LogRecord]; readonly undecodable: LogError };

/** Reads one partition for a group, and decodes its records as the handlers ask for them. */
export class PartitionReader<V> {
  readonly #run: GroupRun<V>;
  readonly #membership: Membership;
  readonly #tail: TailIterator<Uint8Array>;
  #arrays: AsyncGenerator<LogRecord[], void, void> | undefined;
  /** The array that was read ahead, and how many of its records are delivered. */
  #records: LogRecord[] = [];
  #taken = 0;

  /** @param onPassed called when no further record for the program lies before `position` */
  constructor(
    run: GroupRun<V>,
    membership: Membership,
    offset: number,
    onPassed: (position: number) => void,
  ) {
    this.#run = run;
    this.#membership = membership;

    const { key, keyPrefix, onSkipped, onTrimmed } = run.options;
    const { index, source } = membership.partition;
    this.#tail = new TailIterator(source, {
      from: { offset },
      ...(key !== undefined && { key }),
      ...(keyPrefix !== undefined && { keyPrefix }),
      maxBytes: maxBytesOfPartition(run.topic.binding.partitions),
      joinsMessages: true,
      onTrimmed,
      onSkipped,
      onPassed,
      budget: run.budget,
      onEvicted: () => this.#dropRecords(),
      check: (message, position) => checkDeletions(run, membership, message, position),
      onServed: () => void (this.#tail.lag === 0 && run.failures.served(index)),
    });
  }

  /** Yields the records until `stop` aborts. An error comes after all records before it. */
  async *deliveries(stop: AbortSignal): AsyncGenerator<Delivery<V>, void, void> {
    const { consumer, options, slice, topic } = this.#run;
    const { codec } = options;
    using scope = new Scope().follow(stop).follow(topic.closing);

    try {
      while (!stop.aborted) {
        if (this.#taken === this.#records.length) await this.#fetch(scope.signal);
        const first = this.#taken;
        this.#taken = Math.min(consumer.endOfDelivery(this.#records, first), this.#records.length);
        const part = this.#records.slice(first, this.#taken);
        // Delivered records must not stay in memory until the end of a large array.
        (this.#records as unknown[]).fill(undefined, first, this.#taken);
        this.#tail.advancePast(part.at(-1) as LogRecord);

        let records: LogRecord<V>[] = [];
        for (const record of part) {
          if (records.length > 0 && slice.isOver) await slice.next();
          try {
            records.push(codec ? decodeInPlace(record, codec) : (record as LogRecord<V>));
          } catch (thrown) {
            if (records.length > 0) yield { records };
            records = [];
            yield this.#undecodable(record, LogError.from(thrown));
          }
        }

        if (records.length > 0) yield { records };
        if (slice.isOver) await slice.next();
      }
    } finally {
      this.#dropRecords();
    }
  }

  async #fetch(signal: AbortSignal): Promise<void> {
    this.#arrays ??= this.#tail.arrays(signal);
    this.#records = (await this.#arrays.next()).value as LogRecord[];
    this.#taken = 0;
    this.#run.failures.served(this.#membership.partition.index);
  }

  /** Closes the stream. The records that are not delivered are read again later. */
  #dropRecords(): void {
    this.#arrays?.return().catch(() => undefined);
    this.#arrays = undefined;
    this.#records = [];
    this.#taken = 0;
  }

  #undecodable(record: LogRecord, error: LogError): Delivery<V> {
    const { consumer, options } = this.#run;
    if (options.onUndecodable !== undefined) return { records: [record], undecodable: error };

    const { partition } = this.#membership;
    const next = record.offset + 1;
    const skip = consumer.position ? `storing the position ${next}` : seekCommand(partition, next);
    const hint =
      `${skip} skips this record; in the program, ` +
      "onUndecodable skips all such records, and keyPrefix those with other keys";
    const name = partition.source.binding.name;
    throw errorAbout(name, copyError(error, { cause: error.cause, hint }));
  }
}

/** Throws what a reader would throw at `offset`, because records or tombstones are gone. */
export async function checkReadable<V>(
  run: GroupRun<V>,
  membership: Membership,
  offset: number,
  signal: AbortSignal,
): Promise<void> {
  if (run.options.onTrimmed === "skip-to-start") return;

  const tail: TailIterator<Uint8Array> = new TailIterator(membership.partition.source, {
    from: { offset },
    maxBytes: 1,
    signal,
    check: (message, position) => checkDeletions(run, membership, message, position),
    onServed: () => void ((tail.lag === 0 || tail.position !== offset) && tail.close()),
  });
  for await (const _ of tail.batches()) break;
  signal.throwIfAborted();
}

/**
 * Throws if compaction has dropped a tombstone that the group has not reached. Tombstones wait for
 * groups, so this happens mainly when `max.compaction.lag.ms` forces one out.
 */
function checkDeletions<V>(
  { consumer, options }: GroupRun<V>,
  membership: Membership,
  { deletionsDroppedTo: droppedTo = 0 }: TailResponse,
  position: number,
): void {
  if (membership.tombstonesGoneTo === "sought") membership.tombstonesGoneTo = droppedTo;
  const { partition, tombstonesGoneTo = Infinity } = membership;
  if (droppedTo <= Math.max(position, tombstonesGoneTo)) return;
  // A program that skips trimmed records accepts that it misses some.
  if (options.onTrimmed === "skip-to-start") return;

  const message =
    `the group ${nameInCommand(partition.name)} at offset ${position} may miss a deletion: ` +
    `compaction has dropped those before offset ${droppedTo}`;
  const [again, onward] = consumer.position
    ? ["by deleting its stored position", 'onTrimmed: "skip-to-start"']
    : [`with ${seekCommand(partition, "start")}`, seekCommand(partition, position)];
  throw new LogError("OFFSET_TRIMMED", message, {
    hint:
      `drop what the group has stored about the keys, and read them again ${again}; ` +
      `${onward} goes on without these deletions`,
  });
}
