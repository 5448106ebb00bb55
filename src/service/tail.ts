import type { Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { within } from "../common/scope.ts";
import type { LogOffsets, ReadAnswer, ReadApi } from "../replica/reads/read-api.ts";
import { accept, type ServerStream } from "../wire/call-network.ts";
import type { TailRequest, TailResponse } from "../wire/messages/log-messages.ts";
import type { Received } from "../wire/method.ts";
import { bytesForRecords } from "../wire/read-from.ts";
import { recordBytesIn } from "../wire/records/frame-records.ts";
import type { ServiceContext } from "./context.ts";
import type { KeySubscription } from "./key-dispatcher.ts";
import { KeyHistoryTail, KeySelection } from "./keys.ts";
import { learnPartitions, mayMissPartitions, partitionsBeside } from "./partitions-beside.ts";
import {
  endsOf,
  frameBytes,
  framePages,
  NO_FRAMES,
  offsetAfterFrames,
  readBytes,
  readConsistency,
  recordPages,
} from "./read.ts";
import type { ReaderShare } from "./reader-budget.ts";
import { hashPartitions, requireHashedKeys } from "./topic-keys.ts";
import { WholeRead } from "./whole-read.ts";
import type { ReplicaApi } from "../features/replica-api.ts";

type TailCall = ServerStream<TailResponse>;

/**
 * Handles `Tail`: streams all records from an offset on, as they are committed. The first message
 * has no records and reports the end of the log. With `linearizable`, a majority has confirmed that
 * end, and the tail ends when this node loses contact with the leader.
 */
export function tail(
  context: ServiceContext,
  request: Received<TailRequest>,
  call: TailCall,
): void {
  const signal = context.calls.track(call, "tail");
  pump(context, request, call, signal).catch((thrown: unknown) => {
    if (!call.cancelled) call.end(thrown);
  });
}

/** The bytes that are filtered by key in one step, which takes a few milliseconds at most. */
const MAX_SELECTED_BYTES = 128 << 10;

async function pump(
  context: ServiceContext,
  received: Received<TailRequest>,
  call: TailCall,
  signal: AbortSignal,
): Promise<void> {
  const share = context.readers.shareOf(call);
  const writer = new BoundedWriter(context, call, share, signal);
  const request = accept(received);
  const messages: AsyncGenerator<TailMessage> = tailMessages(context, request, share, signal);

  try {
    // A `for await` loop would keep the last message in memory while it waits for the next.
    for (;;) {
      let next: TailMessage | undefined = (await messages.next()).value as TailMessage;
      if (request.forTopic === true) requireHashedKeys(context);
      const partitions = partitionsBeside(context);
      const hashed = request.key === undefined ? undefined : hashPartitions(context);
      await writer.write({ ...next.message, partitions, hashPartitions: hashed }, next.bytes);
      next = undefined;
    }
  } finally {
    await messages.return(undefined);
  }
}

/** A message of a tail, and the size of its records. */
interface TailMessage {
  readonly message: TailResponse;
  readonly bytes: number;
}

/**
 * Yields the messages of a tail, reading each on demand. The generator ends only with an error.
 *
 * A tail with a key filter may have skipped many records since its last message, so it sends its
 * current position before the error. Otherwise the client would resume at its old offset, perhaps
 * on a node that has already deleted that offset.
 */
export async function* tailMessages(
  context: ServiceContext,
  request: TailRequest,
  share: ReaderShare,
  signal: AbortSignal,
): AsyncGenerator<TailMessage, never> {
  const { log, readers } = context;
  const consistency = readConsistency(request.consistency);
  if (consistency === "linearizable") context.calls.needLeader(signal);

  const minHighWatermark = request.minHighWatermark as Offset | undefined;
  const replica = log.replica();
  const ends = await replica.reader.offsets(consistency, { signal, minHighWatermark });
  const { highWatermark } = ends;
  const first = firstMessage(replica, request, ends);
  let position = first.message.nextOffset as Offset;
  using whole = WholeRead.of(replica.reader, request, highWatermark);
  if (mayMissPartitions(context, consistency, request.key)) await learnPartitions(context);
  yield first;

  const selection = KeySelection.of(replica.keys.list, request, highWatermark);
  const history = KeyHistoryTail.of(context, replica, request, signal);
  const askedBytes = readBytes(request.maxBytes);
  const pageBytes = selection === undefined ? askedBytes : Math.min(askedBytes, MAX_SELECTED_BYTES);
  const reader = context.calls.reader(signal, position);
  const end = whole?.end ?? Infinity;
  const search = searcher(replica.reader, selection, whole, signal);
  const read: typeof search =
    history === undefined
      ? search
      : async (from, maxBytes) => (await history.read(from, maxBytes)) ?? search(from, maxBytes);

  let subscription: KeySubscription | undefined;
  try {
    for (;;) {
      reader.nextOffset = position;
      whole?.reached(position);
      // The reader ends the call. It would take an end from this side for a fault.
      if (position >= end) await within(signal, Promise.withResolvers<never>().promise);
      if (selection !== undefined && position >= highWatermark) {
        subscription ??= context.keyDispatchers.subscribe(
          { reader: replica.reader, unexpected: context.log.unexpected },
          request,
          signal,
        );
      }

      // Wait until this node has committed records at or after `position`.
      await (subscription?.wait(position) ?? replica.reader.waitBeyond(position, { signal }));
      const from = subscription?.position ?? position;
      if (subscription?.mustRead === false) {
        if (from > position) yield positionMessage(replica.reader, from);
        position = from;
        continue;
      }

      const turn = readers.beginRead(share);
      if (turn !== undefined) await turn;
      const maxBytes = readers.allowed(pageBytes);
      // A node that is too slow to serve this tail is also slow to finish its read.
      let answer: ReadAnswer | undefined = await within(signal, read(from, maxBytes));
      share.holdRead(answer.run.byteLength);
      readers.endRead(share);

      // The tail has skipped the records from `position` to `from`, which have other keys. If
      // compaction may have dropped tombstones there, send the new position first. Otherwise the
      // client would conclude that it may have missed a deletion of its own key.
      if (from > position && (answer.deletionsDroppedTo ?? 0) > position) {
        yield positionMessage(replica.reader, from);
        position = from;
      }

      let next: TailMessage | undefined;
      for (next of messagesOf(answer, from, request.rawFrames, maxBytes)) {
        yield next;
        position = next.message.nextOffset as Offset;
      }
      if (answer.run.byteLength > 0) {
        context.metrics.fetched(Math.max(0, position - from), answer.run.byteLength);
      }

      // A waiting generator keeps all its variables, so every idle tail would keep its last read.
      answer = next = undefined;
      share.holdRead(0);
    }
  } catch (thrown) {
    if (subscription !== undefined && subscription.position > position) {
      yield positionMessage(replica.reader, subscription.position);
    }
    throw thrown;
  } finally {
    readers.endRead(share);
    subscription?.[Symbol.dispose]();
  }
}

/** Returns the function that reads for a tail. It reads about as much as the tail has left. */
function searcher(
  reader: ReadApi,
  selection: KeySelection | undefined,
  whole: WholeRead | undefined,
  signal: AbortSignal,
): (at: Offset, maxBytes: number) => Promise<ReadAnswer> {
  const end = whole?.end ?? Infinity;
  let recordBytes: number | undefined;
  return async (at, maxBytes) => {
    const from = selection?.skip(at) ?? at;
    const bytes = Math.min(maxBytes, bytesForRecords(Math.max(1, end - from), recordBytes));
    const found = await reader.read(from, bytes, "local", { signal });
    whole?.check(found, from);
    const [frames = NO_FRAMES] = found.run.chunks;
    if (end < Infinity) recordBytes = recordBytesIn(frames) ?? recordBytes;
    return selection === undefined ? found : selection.select(found, signal);
  };
}

/** @throws LogError OFFSET_TRIMMED if the tail would begin before the start of the log */
function firstMessage(replica: ReplicaApi, request: TailRequest, ends: LogOffsets): TailMessage {
  const { fromOffset, skipTrimmed } = request;
  const { highWatermark, logStartOffset } = ends;
  const position = skipTrimmed === true ? Math.max(fromOffset, logStartOffset) : fromOffset;
  if (position < logStartOffset) {
    throw new LogError("OFFSET_TRIMMED", `offset ${position} is gone`, {
      logStartOffset,
      hint: `the log now starts at ${logStartOffset}: tail from there`,
    });
  }

  const keyIndexed = request.key === undefined ? undefined : replica.keys.history !== undefined;
  return withoutRecords({
    highWatermark,
    logStartOffset,
    compactedTo: 0,
    nextOffset: position,
    keyIndexed,
  });
}

/**
 * The memory counted for an unsent message that has no records. If such messages counted as 0
 * bytes, they could pile up without limit for a client that does not read.
 */
const EMPTY_MESSAGE_BYTES = 256;

function withoutRecords(ends: Omit<TailResponse, "records" | "frames">): TailMessage {
  return { message: { ...ends, records: [], frames: NO_FRAMES }, bytes: EMPTY_MESSAGE_BYTES };
}

/**
 * Returns a message without records, which tells a client that filters by key to continue at
 * `nextOffset`.
 */
function positionMessage(reader: ReadApi, nextOffset: Offset): TailMessage {
  const { highWatermark, logStartOffset } = reader;
  return withoutRecords({ highWatermark, logStartOffset, compactedTo: nextOffset, nextOffset });
}

/** Yields the messages for the result of one read. */
function* messagesOf(
  answer: ReadAnswer,
  from: Offset,
  rawFrames: boolean,
  maxBytes: number,
): Generator<TailMessage> {
  const ends = endsOf(answer);
  const frames = frameBytes(answer);
  let position = from;

  if (rawFrames && frames.length > 0) {
    // A raw tail sends whole frames, beginning with the frame that contains the position.
    const end = answer.nextOffset ?? offsetAfterFrames(frames);
    for (const page of framePages(frames, from, end)) {
      yield { message: { ...ends, ...page, records: [] }, bytes: page.frames.length };
      position = page.nextOffset;
    }
  } else {
    for (const { records, heldBytes: bytes, nextOffset } of recordPages(frames, from, maxBytes)) {
      yield { message: { ...ends, nextOffset, records, frames: NO_FRAMES }, bytes };
      position = nextOffset;
    }
  }

  // If compaction removed the following records, an empty message moves the reader past them.
  const { nextOffset = position } = answer;
  if (nextOffset > position) yield withoutRecords({ ...ends, nextOffset });
}

/**
 * Writes to a stream at the reader's pace: `write` waits while too many bytes are
 * unsent. The stream's own `drain` event does not help, because it counts messages and not bytes.
 */
class BoundedWriter {
  readonly #call: TailCall;
  readonly #context: ServiceContext;
  readonly #share: ReaderShare;
  readonly #signal: AbortSignal;
  #room: PromiseWithResolvers<void> | undefined;

  constructor(context: ServiceContext, call: TailCall, share: ReaderShare, signal: AbortSignal) {
    this.#call = call;
    this.#context = context;
    this.#share = share;
    this.#signal = signal;
    // A cancelled call never runs the `written` callback, so the abort must end the wait.
    signal.addEventListener("abort", () => this.#room?.reject(signal.reason), { once: true });
  }

  get #hasRoom(): boolean {
    const { node, readers } = this.#context;
    return this.#share.unsentBytes < readers.allowed(node.limits.unsentBytes);
  }

  /** Resolves when there is room for more. Rejects when the call has ended. */
  async write(message: TailResponse, bytes: number): Promise<void> {
    if (!this.#call.cancelled) {
      this.#share.queued(bytes);
      this.#call.write(message, () => {
        this.#share.sent(bytes);
        if (this.#hasRoom) this.#room?.resolve();
      });
    }

    // The signal is checked only after the write, so that a tail which this node aborts can still
    // tell its client at which offset to resume.
    this.#signal.throwIfAborted();
    if (this.#hasRoom) return;

    this.#room = Promise.withResolvers();
    await this.#room.promise;
    this.#room = undefined;
  }
}
