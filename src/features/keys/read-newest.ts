import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { type Frame, payloadOf } from "../../common/frame.ts";
import { NODE_LIMITS } from "../../common/node-limits.ts";
import type { Scheduler } from "../../common/platform.ts";
import { Semaphore } from "../../common/semaphore.ts";
import type {
  CallOptions,
  Consistency,
  ReadApi,
  ReadOptions,
} from "../../replica/reads/read-api.ts";
import { bytesOfRun } from "../../replica/reads/record-source.ts";
import { selectOffset } from "../../wire/records/frame-records.ts";
import { recordOfBatch } from "../../wire/records/record-batch.ts";
import type { KeyFinder } from "./keys-api.ts";

/**
 * Limits the memory and event loop time that a node spends on reads by key, however many clients
 * ask at once.
 */
export class KeyReads {
  readonly #scheduler: Pick<Scheduler, "defer">;
  readonly #permits: Semaphore;

  constructor(scheduler: Pick<Scheduler, "defer">, maxReads = NODE_LIMITS.keyReads) {
    this.#permits = new Semaphore(maxReads);
    this.#scheduler = scheduler;
  }

  async run<T>(read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    if (!this.#permits.tryAcquire()) {
      await this.#permits.acquire(signal);
      // Without this pause, reads from memory would all run in one turn of the event loop.
      await new Promise<void>((resolve) => this.#scheduler.defer(resolve));
    }
    try {
      return await read();
    } finally {
      this.#permits.release();
    }
  }
}

/** The parts of a replica that read by key. */
interface KeySource {
  readonly keys: KeyFinder;
  readonly reader: Pick<ReadApi, "offsets" | "read">;
}

/**
 * Returns the newest record of `key` as a frame of its own, or undefined if there is none. For a
 * deleted key it returns the tombstone, as long as the log has it.
 * @throws LogError
 */
export async function readNewest(
  { keys, reader }: KeySource,
  reads: KeyReads,
  key: Uint8Array,
  consistency: Consistency,
  options: ReadOptions,
): Promise<{ readonly frame: Frame | undefined; readonly highWatermark: Offset }> {
  const { highWatermark } = await reader.offsets(consistency, options);

  let end = highWatermark;
  for (let before: Offset | undefined; ;) {
    const { offset } = (await keys.newest(key, end, options)) ?? {};
    // If the record is gone and the key has no newer one, it was a tombstone or was trimmed.
    if (offset === undefined || offset === before) return { frame: undefined, highWatermark };

    const frame = await reads.run(() => recordAt(reader, offset, options), options.signal);
    if (frame !== undefined) return { frame: checkKey(frame, key), highWatermark };

    before = offset;
    // If a snapshot has replaced the log, the index may not have read the newer record yet.
    end = (await reader.offsets("local")).highWatermark;
  }
}

/** The indexes have only the hashes of the keys. */
function checkKey(frame: Frame, key: Uint8Array): Frame {
  const found = recordOfBatch(payloadOf(frame), 0).key;
  if (found !== undefined && Buffer.compare(found, key) === 0) return frame;
  const { baseOffset } = frame.header;
  throw new LogError("UNAVAILABLE", `this node's index has another key at offset ${baseOffset}`);
}

/** Returns the record at `offset`, or undefined if compaction or a trim has deleted it. */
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
