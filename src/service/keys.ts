import type { Offset } from "../common/brand.ts";
import { startsWith } from "../runtime/replica/reads/ordered-keys.ts";
import type { KeyIndexApi, ReadAnswer } from "../runtime/replica/reads/read-api.ts";
import { readNewest } from "../runtime/replica/reads/read-newest.ts";
import { frameRecords, selectRecords } from "../wire/records/frame-records.ts";
import type { GetRequest, GetResponse, TailRequest } from "../wire/messages/log-messages.ts";
import type { ServiceContext } from "./context.ts";
import { frameBytes, offsetAfterFrames, readConsistency, type SelectedAnswer } from "./read.ts";

/** `Get`: the newest record of a key. */
export async function getKey(
  { log, keyReads, metrics }: ServiceContext,
  { key, consistency, minHighWatermark: bound }: GetRequest,
  signal: AbortSignal,
): Promise<GetResponse> {
  const minHighWatermark = bound as Offset | undefined;
  const options = { signal, minHighWatermark };
  const found = await readNewest(
    log.replica(),
    keyReads,
    key,
    readConsistency(consistency),
    options,
  );
  const { frame, highWatermark } = found;
  const [record = null] = frame === undefined ? [] : frameRecords(frame);
  metrics.fetched(1, record?.value?.length ?? 0);
  const leader = consistency === "CONSISTENCY_LOCAL" ? undefined : leaderOf(log);
  return { record, highWatermark, leader };
}

/** As `GetResponse.leader`. */
function leaderOf(log: ServiceContext["log"]): string | undefined {
  const { raft, clientAddresses } = log.status();
  if (raft?.role === "leader") return "";
  return raft?.leaderId && clientAddresses.get(raft.leaderId);
}

/**
 * What a tail selects by key. Its reader gets what it would get from a log where the other records
 * have been compacted away.
 */
export class KeySelection {
  readonly #keyIndex: KeyIndexApi;
  readonly #prefix: Uint8Array;
  readonly #newestOnly: boolean;
  /** The index is asked for the keys once, as soon as it knows everything below this offset. */
  #listsAt: number;
  /** Below `#listedTo`, only these offsets can have a record that is selected. Highest first. */
  #listed: Offset[] = [];
  #listedTo = 0;

  /** Absent: the tail wants all records. `highWatermark`: the end of the log when it began. */
  static of(
    keyIndex: KeyIndexApi,
    request: TailRequest,
    highWatermark: Offset,
  ): KeySelection | undefined {
    if (request.keyPrefix === undefined && request.newestOnly !== true) return undefined;
    return new KeySelection(keyIndex, request, highWatermark);
  }

  private constructor(keyIndex: KeyIndexApi, request: TailRequest, highWatermark: Offset) {
    const { keyPrefix = new Uint8Array(0), newestOnly = false } = request;
    this.#keyIndex = keyIndex;
    this.#prefix = keyPrefix;
    this.#newestOnly = newestOnly;
    this.#listsAt = newestOnly ? highWatermark : Number.POSITIVE_INFINITY;
  }

  /** Where the tail reads on: no record between `position` and there is selected. */
  skip(position: Offset): Offset {
    if (this.#keyIndex.position >= this.#listsAt) this.#list();
    while ((this.#listed.at(-1) ?? position) < position) this.#listed.pop();
    return this.#listed.at(-1) ?? (Math.max(position, this.#listedTo) as Offset);
  }

  #list(): void {
    this.#listsAt = Number.POSITIVE_INFINITY;
    const offsets = this.#keyIndex.offsetsOf(this.#prefix);
    if (offsets === undefined) return;
    this.#listed = offsets.toReversed();
    this.#listedTo = this.#keyIndex.position;
  }

  /** Leaves out the records of an answer that the tail does not want. */
  async select(answer: ReadAnswer, signal: AbortSignal): Promise<SelectedAnswer> {
    const bytes = frameBytes(answer);
    const nextOffset = answer.nextOffset ?? offsetAfterFrames(bytes);
    const keyIndex = this.#keyIndex;
    const newestOnly = this.#newestOnly;
    // The index must know the records that it judges.
    if (newestOnly) await keyIndex.reached(nextOffset, { signal });
    let supersededTo: number | undefined;
    const supersededBelow = (end: number) => (supersededTo = Math.max(supersededTo ?? 0, end));
    // What compaction has dropped here has newer records below `compactedTo`.
    const { compactedTo = 0 } = answer;
    if (newestOnly && nextOffset <= compactedTo) supersededBelow(compactedTo);
    // What was skipped may have older records of the keys that are listed.
    const [lastListed] = this.#listed;
    if (lastListed !== undefined) supersededBelow(lastListed + 1);
    const selected = selectRecords(bytes, ({ key }, offset) => {
      if (key === undefined || !startsWith(key, this.#prefix)) return false;
      if (!newestOnly) return true;
      const newest = keyIndex.newest(key);
      if (newest === undefined || newest.isTombstone) return false;
      if (newest.offset > offset) supersededBelow(newest.offset + 1);
      return newest.offset === offset;
    });
    const chunk = Buffer.concat(selected.map((frame) => frame.bytes));
    const run = { ...answer.run, chunks: [chunk], byteLength: chunk.length };
    return { ...answer, run, nextOffset, compactedTo: nextOffset, supersededTo };
  }
}
