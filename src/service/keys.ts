import type { Offset } from "../common/brand.ts";
import { readNewest } from "../runtime/replica/reads/key-index.ts";
import type { NodeApi } from "../runtime/node-api.ts";
import type { ReadAnswer } from "../runtime/replica/reads/read-api.ts";
import { frameRecords, selectRecords } from "../wire/frame-records.ts";
import type { GetRequest, GetResponse, TailRequest } from "../wire/log-messages.ts";
import type { ServiceContext } from "./context.ts";
import { frameBytes, offsetAfterFrames, readConsistency, type SelectedAnswer } from "./read.ts";

/** `Get`: the newest record of a key. */
export async function getKey(
  { node, metrics }: ServiceContext,
  { key, consistency, minHighWatermark: bound }: GetRequest,
  signal: AbortSignal,
): Promise<GetResponse> {
  const minHighWatermark = bound as Offset | undefined;
  const options = { signal, minHighWatermark };
  const found = await readNewest(node.log(), key, readConsistency(consistency), options);
  const { frame, highWatermark } = found;
  const [record = null] = frame === undefined ? [] : frameRecords(frame);
  metrics.fetched(1, record?.value?.length ?? 0);
  return { record, highWatermark };
}

/** Leaves out the records of an answer that a tail does not want. */
type Selection = (answer: ReadAnswer, signal: AbortSignal) => Promise<SelectedAnswer>;

/**
 * What a tail selects by key; absent: all records. Its reader gets what it would get from a log
 * where the others have been compacted away.
 */
export function selectionOf(
  node: Pick<NodeApi, "log">,
  { keyPrefix, newestOnly = false }: TailRequest,
): Selection | undefined {
  if (keyPrefix === undefined && !newestOnly) return undefined;
  const prefix = Buffer.from(keyPrefix ?? []);
  const hasPrefix = (key: Uint8Array) =>
    key.length >= prefix.length && prefix.compare(key, 0, prefix.length) === 0;
  return async (answer, signal) => {
    const bytes = frameBytes(answer);
    const nextOffset = answer.nextOffset ?? offsetAfterFrames(bytes);
    const { keyIndex } = node.log();
    // The index must know the records that it judges.
    if (newestOnly) await keyIndex.reached(nextOffset, { signal });
    // What compaction has dropped here has newer records below `compactedTo`.
    const { compactedTo = 0 } = answer;
    let supersededTo = newestOnly && nextOffset <= compactedTo ? compactedTo : undefined;
    const selected = selectRecords(bytes, ({ key }, offset) => {
      if (key === undefined || !hasPrefix(key)) return false;
      if (!newestOnly) return true;
      const newest = keyIndex.newest(key);
      if (newest === undefined || newest.isTombstone) return false;
      if (newest.offset > offset) supersededTo = Math.max(supersededTo ?? 0, newest.offset + 1);
      return newest.offset === offset;
    });
    const chunk = Buffer.concat(selected.map((frame) => frame.bytes));
    const run = { ...answer.run, chunks: [chunk], byteLength: chunk.length };
    return { ...answer, run, nextOffset, compactedTo: nextOffset, supersededTo };
  };
}
