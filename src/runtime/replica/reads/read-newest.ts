import type { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { Frame } from "../../../common/frame.ts";
import type { Scheduler } from "../../../common/ports.ts";
import { Semaphore } from "../../../common/semaphore.ts";
import { selectOffset } from "../../../wire/records/frame-records.ts";
import type { CallOptions, Consistency, KeyIndexApi, ReadApi, ReadOptions } from "./read-api.ts";
import { bytesOfRun } from "./record-source.ts";

/** So many records are read at once, each with its whole batch. */
const MAX_READS = 8;

/**
 * Bounds the memory and the turns of the event loop that the reads by key of a node take, however
 * many clients ask at once.
 */
export class KeyReads {
  readonly #scheduler: Pick<Scheduler, "defer">;
  readonly #permits = new Semaphore(MAX_READS);

  constructor(scheduler: Pick<Scheduler, "defer">) {
    this.#scheduler = scheduler;
  }

  async run<T>(read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    if (!this.#permits.tryAcquire()) {
      await this.#permits.acquire(signal);
      // Reads from memory would all follow each other in one turn.
      await new Promise<void>((resolve) => this.#scheduler.defer(resolve));
    }
    try {
      return await read();
    } finally {
      this.#permits.release();
    }
  }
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
  reads: KeyReads,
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
    const frame = await reads.run(() => recordAt(reader, offset, options), options.signal);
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
      const found = selectOffset(bytesOfRun(run), offset);
      // An entry without records may come first; the next read continues after it.
      if (found !== undefined || run.byteLength === 0 || nextOffset > offset) return found;
    }
  } catch (thrown) {
    if (thrown instanceof LogError && thrown.code === "OFFSET_TRIMMED") return undefined;
    throw thrown;
  }
}
