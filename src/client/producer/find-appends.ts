// This file searches the log for the appends whose acknowledgements a producer has lost.
import { LogError } from "../../common/errors.ts";
import type { Channel } from "../../wire/call-network.ts";
import type { FoundAppend } from "../../wire/messages/log-messages.ts";

interface Search {
  readonly producerId: number;
  readonly from: number;
  readonly barrier: number;
}

/**
 * Yields a producer's committed appends from the offset `from` up to the offset `barrier`. Any
 * append that the producer sent before it reconnected is either below `barrier` or never written.
 * The generator ends only when the node has committed up to `barrier`. So if such an append has not
 * been yielded by then, it was certainly not written.
 * @throws LogError OFFSET_TRIMMED if a part of that range is trimmed or compacted
 */
export async function* committedAppends(
  channel: Channel,
  search: Search,
  signal: AbortSignal,
): AsyncGenerator<FoundAppend, void, void> {
  const { producerId, from, barrier } = search;
  for (let fromOffset = from; fromOffset < barrier;) {
    const found = await channel.unary("FindAppends", { producerId, fromOffset }, signal);
    if (found.compactedTo > from) throw compacted(from, found.compactedTo);
    yield* found.appends;
    fromOffset = found.nextOffset;
  }
}

/**
 * Returns the error for a search for a producer's appends in a compacted part of the log. Not
 * finding an append there proves nothing, because compaction may have removed its records.
 */
function compacted(from: number, logStartOffset: number): LogError {
  const message = `the log from offset ${from} on is compacted`;
  return new LogError("OFFSET_TRIMMED", message, { logStartOffset });
}
