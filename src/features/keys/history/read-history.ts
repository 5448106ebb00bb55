import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { type Frame, payloadOf } from "../../../common/frame.ts";
import type { CallOptions, ReadApi } from "../../../replica/reads/read-api.ts";
import { bytesOfRun } from "../../../replica/reads/record-source.ts";
import { selectOffset, selectRecords } from "../../../wire/records/frame-records.ts";
import { recordOfBatch } from "../../../wire/records/record-batch.ts";
import type { KeyOffsets, KeysApi } from "../keys-api.ts";

/** The records of a key that are looked up at once. */
const MAX_OFFSETS = 1024;
/** The batches that one reader reads at the same time. */
const READS_AT_ONCE = 4;
/** Records that are this close are read together, with a read of `NEAR_BYTES`. */
const NEAR_OFFSETS = 16;
const NEAR_BYTES = 32 << 10;

/** The parts of a replica that read the records of a key. */
interface Source {
  readonly keys: Pick<KeysApi, "history">;
  readonly reader: Pick<ReadApi, "read">;
}

/** Limits the reads by key that run on a node at the same time. */
interface KeyReads {
  run<T>(read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T>;
}

/** The records of a key up to, but not including, the offset `end`. */
interface HistoryPage {
  readonly frames: readonly Frame[];
  readonly end: Offset;
}

/** Reads the records of one key in a log with `key.index`. */
export class HistoryReader {
  readonly #source: Source;
  readonly #reads: KeyReads;
  readonly #key: Uint8Array;
  readonly #options: CallOptions;
  /** The result of the last lookup. A page that ends early leaves the rest to the next one. */
  #listed: KeyOffsets = { offsets: [], end: Offset(0) };
  /** How many offsets the last read covered. Records that are further apart need a read each. */
  #reach = Number.POSITIVE_INFINITY;

  constructor(source: Source, reads: KeyReads, key: Uint8Array, { signal }: CallOptions) {
    this.#source = source;
    this.#reads = reads;
    this.#key = key;
    this.#options = { signal };
  }

  /**
   * Returns the next records from `from` on, of about `maxBytes` at most. Undefined if the index
   * has not reached `from`, so that the caller must search the log.
   * @throws LogError
   */
  async page(from: Offset, maxBytes: number): Promise<HistoryPage | undefined> {
    if (from >= this.#listed.end && !(await this.#list(from))) return undefined;

    let unread = this.#listed.offsets.filter((offset) => offset >= from);
    const frames: Frame[] = [];
    for (let bytes = 0; unread.length > 0 && bytes < maxBytes;) {
      const wanted = this.#spread(unread);
      const pages = await Promise.all(wanted.map((offsets) => this.#read(offsets)));
      unread = wanted.flatMap((offsets, at) =>
        offsets.filter((one) => one >= (pages[at]?.end ?? 0)),
      );
      for (const frame of pages.flatMap((page) => page.frames)) {
        frames.push(frame);
        bytes += frame.bytes.length;
      }
    }

    const end = unread[0] ?? this.#listed.end;
    const offsetOf = ({ header }: Frame) => header.baseOffset;
    const inOrder = frames.filter((frame) => offsetOf(frame) < end);
    return { frames: inOrder.sort((a, b) => offsetOf(a) - offsetOf(b)), end };
  }

  /** Looks up the next offsets. Returns false if the index cannot tell them soon. */
  async #list(from: Offset): Promise<boolean> {
    const { history } = this.#source.keys;
    if (history === undefined || from > history.position) return false;
    try {
      this.#listed = await history.offsets(this.#key, from, MAX_OFFSETS, this.#options);
      return this.#listed.end > from;
    } catch (thrown) {
      if (thrown instanceof LogError && thrown.code === "UNAVAILABLE") return false;
      throw thrown;
    }
  }

  /** Splits the offsets into a few parts, whose first records are likely in different batches. */
  #spread(offsets: readonly Offset[]): Offset[][] {
    const parts: Offset[][] = [];
    for (const offset of offsets) {
      const part = parts.at(-1);
      const isFar = offset - (part?.[0] ?? 0) >= this.#reach;
      if (part === undefined || (isFar && parts.length < READS_AT_ONCE)) parts.push([offset]);
      else part.push(offset);
    }
    return parts;
  }

  /** Reads the record at the first of `offsets`, and the others that come with it. */
  #read(offsets: readonly Offset[]): Promise<HistoryPage> {
    const [first = Offset(0), second = Number.POSITIVE_INFINITY] = offsets;
    const maxBytes = second - first <= NEAR_OFFSETS ? NEAR_BYTES : 1;
    return this.#reads.run(async () => {
      for (;;) {
        const answer = await this.#source.reader.read(first, maxBytes, "local", this.#options);
        const { run, nextOffset: end = Offset(first + 1) } = answer;
        // An entry without records may come first; the next read continues after it.
        if (end <= first && run.byteLength > 0) continue;

        this.#reach = Math.max(1, end - first, Number.isFinite(this.#reach) ? this.#reach >> 1 : 0);
        return { frames: this.#select(bytesOfRun(run), offsets, end), end };
      }
    }, this.#options.signal);
  }

  /** Returns the records at `offsets`. It checks their keys, because the index has only hashes. */
  #select(bytes: Uint8Array, offsets: readonly Offset[], end: Offset): readonly Frame[] {
    const isOurs = (key: Uint8Array | undefined) =>
      key !== undefined && Buffer.compare(key, this.#key) === 0;
    const wanted = offsets.filter((offset) => offset < end);
    if (wanted.length > 2) {
      const set: ReadonlySet<number> = new Set(wanted);
      return selectRecords(bytes, ({ key }, offset) => set.has(offset) && isOurs(key));
    }
    const frames = wanted.flatMap((offset) => selectOffset(bytes, offset) ?? []);
    return frames.filter((frame) => isOurs(recordOfBatch(payloadOf(frame), 0).key));
  }
}
