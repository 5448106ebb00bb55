// This file searches the log for the appends whose acknowledgements a producer has lost.
import { LogError } from "../common/errors.ts";
import type { Channel } from "../wire/call-network.ts";
import type { FoundAppend } from "../wire/messages/log-messages.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";

interface Search {
  readonly producerId: number;
  readonly from: number;
  readonly barrier: number;
}

/**
 * Yields the producer's committed appends from the offset `from` up to `barrier`. Everything that
 * the producer sent on its earlier streams lies below `barrier`, if it was written at all. The
 * generator ends only when the node has committed up to `barrier`, because only then is it certain
 * that an append that was not found was never written.
 * @throws LogError OFFSET_TRIMMED if a part of that range is trimmed or compacted
 */
export async function* committedAppends(
  channel: Channel,
  search: Search,
  signal: AbortSignal,
): AsyncGenerator<FoundAppend, void, void> {
  const { producerId, from, barrier } = search;
  try {
    for (let fromOffset = from; fromOffset < barrier; ) {
      const found = await channel.unary("FindAppends", { producerId, fromOffset }, signal);
      if (found.compactedTo > from) throw compacted(from, found.compactedTo);
      yield* found.appends;
      fromOffset = found.nextOffset;
    }
  } catch (thrown) {
    // An older node lacks FindAppends and answers INVALID_ARGUMENT, so the client searches by
    // itself.
    if (LogError.from(thrown).code !== "INVALID_ARGUMENT") throw thrown;
    yield* searchInTail(channel, search, signal);
  }
}

/** Downloads the whole range, and searches it in the client. */
async function* searchInTail(
  channel: Channel,
  { producerId, from, barrier }: Search,
  signal: AbortSignal,
): AsyncGenerator<FoundAppend, void, void> {
  const request = {
    fromOffset: from,
    consistency: "CONSISTENCY_LINEARIZABLE",
    rawFrames: true,
    maxBytes: 0,
  } as const;
  for await (const { frames, compactedTo } of channel.serverStream("Tail", request, signal)) {
    if (compactedTo > from) throw compacted(from, compactedTo);
    for (const { header } of iterateFrames(frames)) {
      const { producer, baseOffset: offset, recordCount, term, index } = header;
      if (offset >= barrier) return;
      if (producer?.id === producerId) yield { sequence: producer.sequence, offset, term, index };
      if (offset + recordCount >= barrier) return;
    }
  }
  throw new LogError("UNAVAILABLE", "the node ended the stream before the barrier");
}

/**
 * Returns the error for a compacted range. Such a range cannot show that an append was never
 * written, because compaction may have removed its records.
 */
function compacted(from: number, logStartOffset: number): LogError {
  const message = `the log from offset ${from} on is compacted`;
  return new LogError("OFFSET_TRIMMED", message, { logStartOffset });
}
