import type { Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { payloadOf } from "../common/frame.ts";
import { startsWith } from "../features/keys/compacted/ordered-keys.ts";
import type { KeyHistory } from "../features/keys/keys-api.ts";
import { bytesOfRun } from "../replica/reads/record-source.ts";
import type { LastOfKeyResponse } from "../wire/messages/log-messages.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { splitBatch } from "../wire/records/record-batch.ts";
import type { ServiceContext } from "./context.ts";

/** The most offsets that one call of {@link lastOfKey} takes from the key index. */
const MAX_INDEXED = 4096;
/** One search stops reading the log after this many bytes, so that its call does not time out. */
const STEP_BYTES = 2 << 20;
/** The bytes that are searched in one turn of the event loop. */
const READ_BYTES = 64 << 10;
/**
 * The number of offsets in the first range that a search reads. Each further range is twice as
 * long.
 */
const FIRST_RANGE = 8;

/** The offsets of the wanted records, highest first. The backward search has reached `from`. */
interface Found {
  readonly offsets: readonly number[];
  readonly from: number;
}

type KeyTest = (key: Uint8Array | undefined) => boolean;

/**
 * Searches backwards from `before` for `count` records of a key, and stops after a limited amount
 * of work. It scans the log only where the key index does not cover it.
 * @param before an offset that is at most the high watermark
 */
export async function lastOfKey(
  context: ServiceContext,
  key: Uint8Array,
  count: number,
  before: number,
  signal: AbortSignal,
): Promise<LastOfKeyResponse> {
  const { history } = context.log.replica().keys;
  const isWanted: KeyTest = (found) => found !== undefined && Buffer.compare(found, key) === 0;
  const search = new BackwardSearch(context, isWanted, signal);
  const indexedTo = history?.position ?? 0;
  const found =
    history !== undefined && before <= indexedTo
      ? await search.inIndex(history, key, count, before)
      : await search.inLog(count, indexedTo, before);
  return responseOf(context, found, count);
}

/**
 * Works like {@link lastOfKey} for all records, or for those whose key begins with `prefix`.
 * @param before an offset that is at most the high watermark
 */
export async function lastRecords(
  context: ServiceContext,
  prefix: Uint8Array | undefined,
  count: number,
  before: number,
  signal: AbortSignal,
): Promise<LastOfKeyResponse> {
  const { reader } = context.log.replica();
  const { compactedTo = 0, logStartOffset } = await reader.offsets("local", { signal });

  // After the compacted part, each offset has a record, so nothing needs to be read.
  const from = Math.max(before - count, compactedTo, logStartOffset);
  if (prefix === undefined && from < before) {
    return { count: before - from, firstOffset: from, searchedFrom: from };
  }

  const isWanted: KeyTest = (key) =>
    prefix === undefined || (key !== undefined && startsWith(key, prefix));
  const found = await new BackwardSearch(context, isWanted, signal).inLog(count, 0, before);
  return responseOf(context, found, count);
}

function responseOf({ log }: ServiceContext, found: Found, count: number): LastOfKeyResponse {
  const { reader } = log.replica();
  const offsets = found.offsets.filter((offset) => offset >= reader.logStartOffset).slice(0, count);
  return { count: offsets.length, firstOffset: offsets.at(-1), searchedFrom: found.from };
}

class BackwardSearch {
  readonly #context: ServiceContext;
  readonly #isWanted: KeyTest;
  readonly #signal: AbortSignal;
  #readBytes = 0;

  constructor(context: ServiceContext, isWanted: KeyTest, signal: AbortSignal) {
    this.#context = context;
    this.#isWanted = isWanted;
    this.#signal = signal;
  }

  async inIndex(
    history: KeyHistory,
    key: Uint8Array,
    count: number,
    before: number,
  ): Promise<Found> {
    const limit = Math.min(count, MAX_INDEXED);
    const options = { signal: this.#signal };
    try {
      const offsets = await history.offsetsBefore(key, before as Offset, limit, options);
      return { offsets, from: offsets.length < limit ? 0 : (offsets.at(-1) ?? before) };
    } catch (thrown) {
      // The node is rebuilding a file of the key index, so the search reads the log instead.
      if (LogError.from(thrown).code === "UNAVAILABLE") return this.inLog(count, 0, before);
      throw thrown;
    }
  }

  /**
   * Searches the log backwards in ranges of doubling length. Each range is read forwards, because a
   * log can be read only in that direction.
   */
  async inLog(count: number, lowest: number, before: number): Promise<Found> {
    const { reader } = this.#context.log.replica();
    let found: Found = { offsets: [], from: before };
    for (let length = FIRST_RANGE; found.offsets.length < count; length *= 2) {
      const from = Math.max(found.from - length, lowest, reader.logStartOffset);
      if (from >= found.from || this.#readBytes >= STEP_BYTES) break;

      // The first range of offsets is read without a byte limit, so that a search always advances.
      const maxBytes = length === FIRST_RANGE ? Number.POSITIVE_INFINITY : 2 * STEP_BYTES;
      const range = await this.#inRange(from, found.from, maxBytes);
      if (range === undefined) break;
      found = { offsets: found.offsets.concat(range.offsets), from: range.from };
    }
    return found;
  }

  /**
   * Searches from the batch that contains `from` up to `to`. Returns undefined if a trim has
   * deleted a part of the range, or if the bytes read reach `maxBytes` before the search gets to
   * `to`. The bytes read for earlier ranges count too.
   */
  async #inRange(from: number, to: number, maxBytes: number): Promise<Found | undefined> {
    const offsets: number[] = [];
    let first = from;
    for (let at = from; at < to;) {
      const page = this.#readBytes < maxBytes ? await this.#read(at) : undefined;
      if (page === undefined) return undefined;

      for (const frame of iterateFrames(page.bytes)) {
        const { baseOffset, recordCount, type } = frame.header;
        if (baseOffset >= to) return { offsets: offsets.reverse(), from: first };
        if (type !== "data") continue;
        first = Math.min(first, baseOffset);
        for (const [number, { key }] of splitBatch(payloadOf(frame)).entries()) {
          const offset = baseOffset + number;
          const isNew = offset < to && (at === from || offset >= at);
          if (isNew && this.#isWanted(key)) offsets.push(offset);
        }
        at = Math.max(at, baseOffset + recordCount);
      }
      at = Math.max(at, page.nextOffset);
    }

    return { offsets: offsets.reverse(), from: first };
  }

  /** Reads frames from the offset `from` on. Returns undefined if that offset has been trimmed. */
  async #read(
    from: number,
  ): Promise<{ readonly bytes: Uint8Array; readonly nextOffset: number } | undefined> {
    const { keyReads, log, scheduler } = this.#context;
    const signal = this.#signal;
    // Without this pause, reads from memory would all run in one turn of the event loop.
    await new Promise<void>((resolve) => scheduler.defer(resolve));

    const read = () => log.replica().reader.read(from as Offset, READ_BYTES, "local", { signal });
    try {
      const { run, nextOffset = from } = await keyReads.run(read, signal);
      this.#readBytes += run.byteLength;
      return { bytes: bytesOfRun(run), nextOffset };
    } catch (thrown) {
      if (LogError.from(thrown).code === "OFFSET_TRIMMED") return undefined;
      throw thrown;
    }
  }
}
