import { MAX_BATCH_RECORDS } from "../../common/limits.ts";
import { checksumOf, OTHER_RECORDS } from "../../wire/input/same-input.ts";
import { callCluster } from "../connection/calls.ts";
import { RecordReader } from "../reading/read-records.ts";
import type { AppendInput } from "../record.ts";
import type { NameOpening, NameOpenings } from "./producer.ts";
import { PAGE_RECORDS, type Skipped, unlessRefused, withoutProof } from "./skipped-records.ts";

type PartitionOf = NonNullable<NameOpenings["partitionOf"]>;

interface Share extends NameOpening {
  /** The checksums of the skipped records that may belong to the partition's last batch. */
  readonly checksums: number[];
}

/**
 * Compares the records that a named import skips with those in a topic's partitions. Each partition
 * has a last batch of its own, which is compared before that partition gets anything new.
 */
export class SkippedInTopic implements Skipped {
  readonly #name: string;
  readonly #partitionOf: PartitionOf;
  readonly #signal: AbortSignal;
  readonly #shares = new Map<number, Share>();
  readonly #byLastSequence = new Map<number, Share>();
  /** The partitions whose last record the input has reached, and which are not compared yet. */
  readonly #due: Share[] = [];
  #isMisplaced = false;
  #last:
    | { readonly share: Share; readonly sequence: number; readonly record: AppendInput }
    | undefined;

  constructor({ name, partitions }: NameOpenings, partitionOf: PartitionOf, signal: AbortSignal) {
    this.#name = name;
    this.#partitionOf = partitionOf;
    this.#signal = signal;
    for (const opening of partitions) {
      const share = { ...opening, checksums: [] };
      this.#shares.set(opening.context.binding.partition, share);
      this.#byLastSequence.set(opening.opened.nextSequence - 1, share);
    }
  }

  /** The sequence after the highest one that any partition has. */
  get #end(): number {
    return Math.max(...this.#byLastSequence.keys()) + 1;
  }

  add(records: readonly AppendInput[], first: number): number {
    let firstMissing = records.length;
    for (const [at, record] of records.entries()) {
      const sequence = first + at;
      const share = this.#shares.get(this.#partitionOf(sequence, record.key));
      const endsHere = this.#byLastSequence.get(sequence);
      if (endsHere !== undefined && endsHere === share) this.#due.push(endsHere);
      else if (endsHere !== undefined) this.#isMisplaced = true;

      const ahead = (share?.opened.nextSequence ?? 0) - sequence;
      if (share === undefined || ahead <= 0) {
        firstMissing = Math.min(firstMissing, at);
        continue;
      }
      if (ahead <= MAX_BATCH_RECORDS) share.checksums.push(checksumOf(record));
      this.#last = { share, sequence, record };
    }
    return firstMissing;
  }

  async difference(): Promise<string | undefined> {
    if (this.#isMisplaced) return OTHER_RECORDS;
    const differing = await Promise.all(this.#due.map((share) => this.#differs(share)));
    this.#due.length = 0;
    return differing.includes(true) ? OTHER_RECORDS : undefined;
  }

  async differenceBySearch(): Promise<string | undefined> {
    return (await this.#search()) === "absent" ? OTHER_RECORDS : undefined;
  }

  async differenceAtEnd(): Promise<string | undefined> {
    if (this.#last === undefined) return undefined;
    const found = await this.#search();
    if (found === "unknown") return withoutProof(this.#end - 1 - this.#last.sequence);
    return found === "absent" ? OTHER_RECORDS : undefined;
  }

  async #differs({ checksums: all, context, opened }: Share): Promise<boolean> {
    const { lastBatchSequence: sequence, nextSequence } = opened;
    if (sequence === undefined) return false;

    const request = { name: this.#name, sequence, checksums: all.slice(sequence - nextSequence) };
    const asking = callCluster(context, "read", "CheckRepeat", request, { signal: this.#signal });
    return (await unlessRefused(asking, this.#signal))?.differs === true;
  }

  /**
   * Looks for the newest skipped record, from the end of the name's records in its partition. The
   * sequence that the partition has for a record is never below the record's own.
   */
  async #search(): Promise<"present" | "absent" | "unknown"> {
    if (this.#last === undefined) return "unknown";
    const { record, sequence, share } = this.#last;
    const { lastBatchOffset = 0, lastBatchSequence = 0, nextSequence, producerId } = share.opened;
    const { binding, forLog } = share.context;
    const reader = new RecordReader(forLog(binding.key, binding.id));
    const options = { backward: true, signal: this.#signal };
    const checksum = checksumOf(record);

    let before = lastBatchOffset + nextSequence - lastBatchSequence;
    let hasGaps = false;
    while (before > 0) {
      const reading = reader.read<Uint8Array>(before, PAGE_RECORDS, options);
      const page = await unlessRefused(reading, this.#signal);
      if (page === undefined || page.length === 0) return "unknown";

      for (const stored of page) {
        hasGaps ||= stored.offset !== before - 1;
        before = stored.offset;
        if (stored.producer?.id !== producerId) continue;
        if (stored.producer.sequence < sequence) return hasGaps ? "unknown" : "absent";
        if (checksumOf(stored) === checksum) return "present";
      }
    }
    return hasGaps ? "unknown" : "absent";
  }
}
