import { invalid, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import type { ReadRequest, ReadResponse } from "../../wire/messages/log-messages.ts";
import { bytesForRecords } from "../../wire/read-from.ts";
import { iterateFrames, recordBytesIn } from "../../wire/records/frame-records.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkCallOptions,
  type ClientContext,
  openScope,
  recordLogEnd,
} from "../connection/calls.ts";
import { checkCodec, shownOption } from "../producer/append-arguments.ts";
import { addRecords, type Codec, codecs, type LogRecord } from "../record.ts";
import { type Names, rejectUnknownOptions } from "../usage-warnings.ts";
import { CONSISTENCIES, DEFAULT_MAX_BYTES, refuseHole } from "./read-options.ts";
import { StreamedCalls } from "./streamed-calls.ts";

export interface ReadCallOptions<V = Uint8Array> extends CallOptions {
  /** Decodes the values. By default, values are bytes. */
  readonly codec?: Codec<V> | undefined;
  /**
   * With `linearizable` (the default), the read sees everything that was acknowledged before it
   * began, whichever node serves it. With `local`, it sees what its node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
  /** If true, a `local` read also sees everything that this client appended or read before. */
  readonly session?: boolean | undefined;
}

const READ_CALL_OPTIONS: Names<ReadCallOptions> = {
  codec: "opaque",
  consistency: CONSISTENCIES,
  session: "boolean",
  ...CALL_OPTIONS,
};

/** The wire has 32 bits for a count. No answer has this many records. */
const MAX_RECORDS = 2 ** 31;
/** How often compactions may move the end of a read. A slow read would otherwise never end. */
const MAX_MOVES = 4;

/** Performs the calls of `read` on one log. */
export class RecordReader {
  readonly #context: ClientContext;
  readonly #linearizable: StreamedCalls<"Read">;
  readonly #local: StreamedCalls<"Read">;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#linearizable = new StreamedCalls(context, "Read", ({ fastestAt }) => fastestAt);
    this.#local = new StreamedCalls(context, "Read", ({ fastestAt }) => fastestAt);
  }

  async read<V>(
    offset: number,
    count: number,
    options: ReadCallOptions<V>,
  ): Promise<LogRecord<V>[]> {
    try {
      checkRange(offset, count);
      checkOptions(options);
      return await this.#collect(offset, count, options);
    } catch (thrown) {
      throw errorAbout(this.#context.binding.name, LogError.from(thrown));
    }
  }

  async #collect<V>(
    offset: number,
    count: number,
    options: ReadCallOptions<V>,
  ): Promise<LogRecord<V>[]> {
    const context = this.#context;
    const { codec = codecs.bytes as Codec<V>, consistency, session, timeoutMs } = options;
    // The caller's timeout covers all requests together.
    using scope = timeoutMs === undefined ? undefined : openScope(context, options);
    const limit = { signal: scope?.signal ?? options.signal, timeoutMs };
    const calls = consistency === "local" ? this.#local : this.#linearizable;

    const records: LogRecord<V>[] = [];
    let position = offset;
    let end = Infinity;
    let moves = 0;
    let recordBytes: number | undefined;
    while (records.length < count && position < end) {
      const maxRecords = Math.min(count - records.length, MAX_RECORDS);
      const request: ReadRequest = {
        fromOffset: position,
        maxRecords,
        maxBytes: Math.min(DEFAULT_MAX_BYTES, bytesForRecords(maxRecords, recordBytes)),
        consistency: consistency === "local" ? "CONSISTENCY_LOCAL" : "CONSISTENCY_LINEARIZABLE",
        rawFrames: true,
        minHighWatermark: session === true ? context.seenEnd : undefined,
      };
      const answer = await calls.ask(request, limit).catch(nothingBeyondEnd);
      if (answer === undefined) break;

      recordLogEnd(context, answer.highWatermark);
      addAnswer(records, answer, position, count, codec);
      position = answer.nextOffset;
      // The first answer fixes the end, so that a read does not chase a fast producer.
      end = Math.min(end, answer.highWatermark);
      // A compaction past the end may have removed unread records of keys that have newer ones.
      if (answer.compactedTo > end && moves < MAX_MOVES) {
        end = answer.compactedTo;
        moves++;
      }
      if (records.length < count) recordBytes = recordBytesIn(answer.frames) ?? recordBytes;
    }
    return records;
  }
}

function nothingBeyondEnd(thrown: unknown): undefined {
  if (LogError.from(thrown).code !== "OFFSET_BEYOND_END") throw thrown;
}

/** Adds the records of an answer, starting at `from`, until there are `count`. */
function addAnswer<V>(
  records: LogRecord<V>[],
  { compactedTo, frames }: ReadResponse,
  from: number,
  count: number,
  codec: Codec<V>,
): void {
  let position = from;
  for (const frame of iterateFrames(frames)) {
    const { baseOffset, recordCount, type } = frame.header;
    if (type !== "data" || baseOffset + recordCount <= position) continue;
    refuseHole(position, baseOffset, compactedTo);

    const to = Math.max(position, baseOffset) + count - records.length;
    addRecords(records, frame, { from: position, to }, codec);
    if (records.length === count) return;
    position = baseOffset + recordCount;
  }
}

/** @throws LogError INVALID_ARGUMENT */
function checkRange(offset: unknown, count: unknown): void {
  if (!isWhole(offset)) {
    throw invalid(
      `the offset of read() is ${shownOption(offset)}`,
      "offset" in Object(offset)
        ? "give only the number: read(record.offset)"
        : "give a number: 0, 1, 2 …",
    );
  }

  if (!isWhole(count) && count !== Infinity) {
    throw invalid(
      `the count of read() is ${shownOption(count)}`,
      typeof count === "object"
        ? "the options come third: read(offset, 1, options)"
        : "give a number: 1, 2, 3 …, or Infinity for all records up to the end",
    );
  }
}

function isWhole(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** @throws LogError INVALID_ARGUMENT, or ABORTED or TIMEOUT if the signal is already aborted */
function checkOptions<V>(options: ReadCallOptions<V>): void {
  rejectUnknownOptions("read()", options, READ_CALL_OPTIONS);
  checkCodec(options.codec, "decode");
  const { session = false } = options;
  if (typeof session !== "boolean") {
    throw invalid(`session is ${shownOption(session)}`, "give true or false");
  }
  checkCallOptions(options);
}
