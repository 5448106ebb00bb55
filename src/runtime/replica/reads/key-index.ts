import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import {
  type Frame,
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerBaseOffsetAt,
  isDataAt,
  viewOf,
} from "../../../common/frame.ts";
import { compacts } from "../../../statemachine/settings.ts";
import type { FrameRun } from "../../../storage/types.ts";
import { selectRecords } from "../../../wire/frame-records.ts";
import { splitBatch } from "../../../wire/record-batch.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { HighWatermarkWaiters, reachBound } from "./high-watermark-waiters.ts";
import { NewestRecords } from "./newest-records.ts";
import type {
  CallOptions,
  Consistency,
  KeyIndexApi,
  NewestRecord,
  ReadApi,
  ReadOptions,
} from "./read-api.ts";
import type { LogReader } from "./log-reader.ts";

/** The most keys that a node can read by key. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;

/** So much of the log is read at once; its keys take a few milliseconds at most. */
const READ_BYTES = 512 << 10;
/** How soon a read that failed is tried again: the entry may be repaired by then. */
const RETRY_MS = 200;

type Reader = Pick<LogReader, "logStartOffset" | "read">;

/**
 * Finds the newest record of each key of a log that is compacted by key. It reads the committed log
 * in the background, after the appends, so it never delays one. It holds no keys and no values: who
 * asks reads the record.
 *
 * A compaction drops deleted keys for good. So none starts before this index has read everything
 * that it covers, and the index begins again when files of another node replaced what it had not
 * read.
 */
export class KeyIndex implements KeyIndexApi {
  readonly #context: ReplicaContext;
  readonly #reader: Reader;
  readonly #caughtUp: () => void;
  readonly #maxKeys: number;
  readonly #waiters = new HighWatermarkWaiters(Offset(0));
  /** Absent while the log is not compacted by key, or has too many keys. */
  #records: NewestRecords | undefined;
  /** Everything below it is in the index. */
  #position = Offset(0);
  /** The compaction that the index last read. */
  #compaction = "";
  #isFull = false;
  #isReading = false;
  /** A compaction waits for the index. */
  #isAwaited = false;
  /** Why the record at `#position` cannot be read, if no node has it. */
  #lost: LogError | undefined;
  #isStopped = false;

  /** `caughtUp` is called when a compaction may start that {@link covers} has delayed. */
  constructor(
    context: ReplicaContext,
    reader: Reader,
    caughtUp: () => void,
    maxKeys = MAX_INDEXED_KEYS,
  ) {
    this.#context = context;
    this.#reader = reader;
    this.#caughtUp = caughtUp;
    this.#maxKeys = maxKeys;
  }

  /** More is applied: records, or other settings. */
  applied(): void {
    const { compacted, state } = this.#context;
    if (state.settings === undefined || !compacts(state.settings)) {
      if (this.#records !== undefined) this.#release();
      this.#isFull = false;
      return;
    }
    // A compaction may have dropped enough keys.
    if (this.#isFull && compactionOf(compacted) === this.#compaction) return;
    if (this.#records === undefined) this.#begin();
    if (this.#isReading || this.#isStopped || this.#position >= state.highWatermark) return;
    void this.#readAll();
  }

  newest(key: Uint8Array): NewestRecord | undefined {
    return this.unlessTrimmed(this.#records?.get(key));
  }

  unlessTrimmed(record: NewestRecord | undefined): NewestRecord | undefined {
    return record && record.offset >= this.#reader.logStartOffset ? record : undefined;
  }

  async reached(offset: Offset, options: CallOptions = {}): Promise<void> {
    const problem = this.problem(Offset(0));
    if (problem !== undefined) throw problem;
    const bound = { ...options, minHighWatermark: offset };
    if (this.#lost !== undefined && this.#position < offset) throw this.#lost;
    await reachBound(this.#waiters, this.#context.scheduler, bound, notRead);
    // The index may have ended meanwhile.
    const later = this.problem(offset);
    if (later !== undefined) throw later;
  }

  /** Why `newest` does not know everything below `offset`; absent: it does. */
  problem(offset: Offset): LogError | undefined {
    if (this.#records !== undefined)
      return this.#position < offset ? (this.#lost ?? notRead(offset)) : undefined;
    if (this.#isFull)
      return new LogError("INVALID_ARGUMENT", `the log has more than ${this.#maxKeys} keys`, {
        hint: "so many cannot be read by key: read the log with a tail",
      });
    if (this.#context.state.settings === undefined)
      return new LogError("UNAVAILABLE", "this node does not know the settings of the log yet");
    return new LogError("INVALID_ARGUMENT", "the log is not compacted by key", {
      hint: "`balsa config set cleanup.policy=compact` changes that",
    });
  }

  /** Whether the index has read everything below `offset`, or never will. */
  covers(offset: Offset): boolean {
    const isRead = this.#records === undefined || this.#position >= offset;
    this.#isAwaited ||= !isRead;
    return isRead;
  }

  stop(): void {
    this.#isStopped = true;
    this.#waiters.close();
  }

  #begin(): void {
    const { compacted, random } = this.#context;
    const isNeeded = ({ offset, isTombstone }: NewestRecord) =>
      offset >= (isTombstone ? compacted.upTo.nextOffset : this.#reader.logStartOffset);
    this.#records = new NewestRecords(random, this.#maxKeys, isNeeded);
    this.#isFull = false;
    this.#position = Offset(0);
    this.#waiters.advance(this.#position);
    this.#compaction = compactionOf(compacted);
  }

  async #readAll(): Promise<void> {
    const { fail, scheduler, state } = this.#context;
    this.#isReading = true;
    while (!this.#isStopped && this.#records !== undefined) {
      if (this.#position >= state.highWatermark) break;
      try {
        await this.#readNext(this.#records);
        this.#lost = undefined;
        // Other events get their turn.
        await new Promise<void>((resolve) => scheduler.defer(resolve));
      } catch (thrown) {
        if (!(thrown instanceof LogError)) return fail(thrown);
        if (this.#isStopped) return;
        this.#lost = thrown.code === "CORRUPT" ? thrown : undefined;
        await new Promise<void>((resolve) => void scheduler.after(RETRY_MS, resolve));
      }
    }
    this.#isReading = false;
    if (!this.#isAwaited) return;
    this.#isAwaited = false;
    this.#caughtUp();
  }

  async #readNext(records: NewestRecords): Promise<void> {
    const { compacted } = this.#context;
    const from = Offset(Math.max(this.#position, this.#reader.logStartOffset));
    const { run, nextOffset } = await this.#reader.read(from, READ_BYTES, "local");
    // The settings have changed twice meanwhile.
    if (records !== this.#records) return;
    const compaction = compactionOf(compacted);
    if (compaction !== this.#compaction && from < compacted.upTo.nextOffset) return this.#begin();
    this.#compaction = compaction;
    if (!addRecords(records, run)) {
      this.#isFull = true;
      return this.#release();
    }
    this.#position = nextOffset;
    this.#waiters.advance(nextOffset);
  }

  /** Gives the memory back. Who waits is refused; compactions do not wait any more. */
  #release(): void {
    this.#records = undefined;
    this.#waiters.advance(Offset(Number.MAX_SAFE_INTEGER));
  }
}

/** Changes when records are dropped. Another node may have dropped more of the same entries. */
function compactionOf({ manifest, upTo }: ReplicaContext["compacted"]): string {
  return `${upTo.index} ${manifest?.cleanTo}`;
}

/**
 * The newest record of `key` as a frame of its own; absent: there is none. Of a deleted key it is
 * the tombstone, as long as the log has it.
 * @throws LogError
 */
export async function readNewest(
  {
    keyIndex,
    reader,
  }: { readonly keyIndex: KeyIndexApi; readonly reader: Pick<ReadApi, "offsets" | "read"> },
  key: Uint8Array,
  consistency: Consistency,
  options: ReadOptions,
): Promise<{ readonly frame: Frame | undefined; readonly highWatermark: Offset }> {
  const { highWatermark } = await reader.offsets(consistency, options);
  let end = highWatermark;
  for (let before: Offset | undefined; ; ) {
    await keyIndex.reached(end, options);
    const offset = keyIndex.newest(key)?.offset;
    // A record that is gone, and has no newer one, is a tombstone or trimmed.
    if (offset === undefined || offset === before) return { frame: undefined, highWatermark };
    const frame = await recordAt(reader, offset, options);
    if (frame !== undefined) return { frame, highWatermark };
    before = offset;
    // If a snapshot has replaced the log, the index may not have read the newer record yet.
    end = (await reader.offsets("local")).highWatermark;
  }
}

/** The record at `offset`; absent: compaction or a trim has deleted it. */
async function recordAt(
  reader: Pick<ReadApi, "read">,
  offset: Offset,
  { signal }: CallOptions,
): Promise<Frame | undefined> {
  try {
    for (;;) {
      const { run, nextOffset = offset + 1 } = await reader.read(offset, 1, "local", { signal });
      const [found] = selectRecords(joined(run), (_record, at) => at === offset);
      // An entry without records may come first; the next read continues after it.
      if (found !== undefined || run.byteLength === 0 || nextOffset > offset) return found;
    }
  } catch (thrown) {
    if (thrown instanceof LogError && thrown.code === "OFFSET_TRIMMED") return undefined;
    throw thrown;
  }
}

function notRead(bound: Offset): LogError {
  return new LogError("UNAVAILABLE", `this node has not read all keys below offset ${bound} yet`, {
    hint: "it reads the log after a start; ask another node, or try again",
  });
}

/** @returns false when there are too many keys */
function addRecords(records: NewestRecords, run: FrameRun): boolean {
  const bytes = joined(run);
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length; ) {
    const end = at + frameLengthAt(view, at);
    if (isDataAt(view, at)) {
      let offset: number = headerBaseOffsetAt(view, at);
      for (const { key, tombstone } of splitBatch(bytes.subarray(at + FRAME_HEADER_BYTES, end))) {
        if (key !== undefined && !records.set(key, offset, tombstone)) return false;
        offset++;
      }
    }
    at = end;
  }
  return true;
}

function joined({ chunks }: FrameRun): Uint8Array {
  const [only] = chunks;
  return chunks.length === 1 && only !== undefined ? only : Buffer.concat(chunks);
}
