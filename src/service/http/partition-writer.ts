import { sequenceOfShare } from "../../common/producer-routing.ts";
import { checksumOf } from "../../wire/input/same-input.ts";
import type {
  AppendRequest,
  OpenNameRequest,
  OpenNameResponse,
} from "../../wire/messages/log-messages.ts";
import { type NewRecord, partOfBatch } from "../../wire/records/record-batch.ts";
import type { ServiceContext } from "../context.ts";
import { OpenBatch } from "./open-batch.ts";
import type { Relay } from "./relay.ts";
import type { HttpPartition } from "./topic.ts";

/** What a request has written to one partition. */
export interface Stored {
  readonly records: number;
  readonly firstOffset: number;
  readonly lastOffset: number;
}

/** The last batch that a partition has under a producer's name. */
interface LastBatch {
  readonly name: string;
  readonly sequence: number;
  readonly recordCount: number;
  /** The checksums of the newest records that the request has skipped in this partition. */
  readonly checksums: number[];
}

/** Writes a request's records to one partition, one batch after the other. */
export class PartitionWriter {
  readonly partition: HttpPartition;
  readonly context: ServiceContext;
  readonly relay: Relay;
  readonly batch = new OpenBatch();
  stored: Stored | undefined;
  #producer: OpenNameResponse | undefined;
  #lastBatch: LastBatch | undefined;
  /** The place in the request of each record of `batch`. Only a request with a name needs it. */
  #sequences: number[] = [];

  constructor(partition: HttpPartition, context: ServiceContext, relay: Relay) {
    this.partition = partition;
    this.context = context;
    this.relay = relay;
  }

  get isOpen(): boolean {
    return this.#producer !== undefined;
  }

  /** The sequence after the last one that the partition had when the name was opened. */
  get openedEnd(): number {
    return this.#producer?.nextSequence ?? 0;
  }

  /** How many records the active segment still takes. Undefined without `segment.records`. */
  get segmentRoom(): number | undefined {
    const limit = this.context.log.recoveredReplica?.proposals.recordLimit();
    if (limit === undefined) return undefined;

    // A follower may not have received this request's last batch yet.
    const { room, segmentBaseOffset, segmentRecords } = limit;
    const lastOffset = this.stored?.lastOffset ?? -1;
    const used = Math.max(segmentRecords - room, lastOffset + 1 - segmentBaseOffset);
    return segmentRecords - (used % segmentRecords);
  }

  /** Opens the name under which the partition recognizes repeated records. */
  async open(opening: OpenNameRequest): Promise<OpenNameResponse> {
    const producer = await this.relay.call("OpenName", opening);
    this.#producer = producer;

    const { lastBatchSequence: sequence, nextSequence } = producer;
    if (sequence === undefined) return producer;
    const recordCount = nextSequence - sequence;
    this.#lastBatch = { name: opening.name, sequence, recordCount, checksums: [] };
    return producer;
  }

  /**
   * Notes a record that an earlier request has appended.
   * @param isAlone whether this partition has all records, so that sequences have no gaps in it
   */
  skip(record: NewRecord, sequence: number, isAlone: boolean): void {
    const last = this.#lastBatch;
    if (last === undefined || (isAlone && sequence < last.sequence)) return;
    if (sequence >= this.openedEnd) return;
    const { checksums, recordCount } = last;
    if (checksums.push(checksumOf(record)) >= 2 * recordCount) checksums.splice(0, recordCount);
  }

  add(record: NewRecord, size: number, sequence: number): void {
    this.batch.add(record, size);
    if (this.#producer !== undefined) this.#sequences.push(sequence);
  }

  /**
   * Compares the skipped records with the name's last batch, as soon as the request has passed it.
   * @param records how many records of the request have arrived
   */
  async hasOtherRecords(records: number): Promise<boolean> {
    if (this.#lastBatch === undefined || records < this.openedEnd) return false;
    const { name, recordCount, sequence } = this.#lastBatch;
    const checksums = this.#lastBatch.checksums.slice(-recordCount);
    this.#lastBatch = undefined;

    if (checksums.length < recordCount) return true;
    return (await this.relay.call("CheckRepeat", { name, sequence, checksums })).differs;
  }

  /**
   * Sends the gathered records. After a failure, `from` has those that are not acknowledged.
   * @param fitsSegments whether to cut them into batches that end where segments do
   */
  async send(
    fields: Partial<AppendRequest>,
    fitsSegments: boolean,
    from: OpenBatch = this.batch,
  ): Promise<void> {
    const total = from.recordCount;
    const sequences = this.#sequences;
    let rest = from.take();
    this.#sequences = [];

    for (let sent = 0; sent < total;) {
      const left = total - sent;
      const recordCount = Math.min(left, (fitsSegments && this.segmentRoom) || left);
      const batch = recordCount === left ? rest : partOfBatch(rest, 0, recordCount);
      sent += recordCount;

      const last = sequences[sent - 1];
      const appending = this.relay.call("Append", {
        ...fields,
        batch,
        recordCount,
        producerId: this.#producer?.producerId ?? 0,
        producerEpoch: this.#producer?.producerEpoch ?? 0,
        producerSequence: last === undefined ? 0 : sequenceOfShare(last, recordCount),
      });
      const { offset } = await appending.catch((thrown: unknown) => {
        from.restore(rest, left);
        throw thrown;
      });
      rest = rest.subarray(batch.length);

      const { firstOffset = offset, records = 0 } = this.stored ?? {};
      const lastOffset = offset + recordCount - 1;
      this.stored = { records: records + recordCount, firstOffset, lastOffset };
    }
  }
}
