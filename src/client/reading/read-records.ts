import { invalid, LogError } from "../../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { errorAbout } from "../../common/log-hints.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  checkCallOptions,
  type ClientContext,
  openScope,
} from "../connection/calls.ts";
import { checkCodec } from "../producer/append-arguments.ts";
import { shownOption } from "../shown-values.ts";
import { type Codec, codecs, decodeInPlace, type LogRecord } from "../record.ts";
import { type Names, rejectUnknownOptions } from "../usage-checks.ts";
import { newestInOneTail } from "./newest-in-one-tail.ts";
import { newestRecords, newStart } from "./page-search.ts";
import { CONSISTENCIES } from "./read-options.ts";
import { type Ends, ReadRequests } from "./read-requests.ts";
import { StreamedCalls } from "./streamed-calls.ts";

export interface ReadCallOptions<V = Uint8Array> extends CallOptions {
  /** If true, the read returns the records before its offset, newest first. */
  readonly backward?: boolean | undefined;
  /** Decodes the values. By default, values are bytes. */
  readonly codec?: Codec<V> | undefined;
  /**
   * With `linearizable` (the default), the read sees everything that was acknowledged before it
   * began, whichever node serves it. With `local`, it sees what its node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
  /** If true, a `local` read also sees everything that its handle appended or read before. */
  readonly session?: boolean | undefined;
}

const READ_CALL_OPTIONS: Names<ReadCallOptions> = {
  backward: "boolean",
  codec: "opaque",
  consistency: CONSISTENCIES,
  session: "boolean",
  ...CALL_OPTIONS,
};

/** Where a read begins. A backward read begins just before it. */
type ReadPosition = number | "start" | "end";

/** Performs the calls of `read` on one log. */
export class RecordReader {
  readonly #context: ClientContext;
  readonly #linearizable: StreamedCalls<"Read">;
  readonly #local: StreamedCalls<"Read">;
  /** The ends of the log that a backward read has last looked up. */
  #ends: Ends = { logStartOffset: 0, highWatermark: 0 };

  constructor(context: ClientContext) {
    this.#context = context;
    this.#linearizable = new StreamedCalls(context, "Read", ({ fastestAt }) => fastestAt);
    this.#local = new StreamedCalls(context, "Read", ({ fastestAt }) => fastestAt);
  }

  callsFor(consistency: ReadCallOptions["consistency"]): StreamedCalls<"Read"> {
    return consistency === "local" ? this.#local : this.#linearizable;
  }

  async read<V>(
    position: ReadPosition,
    count: number,
    options: ReadCallOptions<V>,
  ): Promise<LogRecord<V>[]> {
    const context = this.#context;
    try {
      checkRange(position, count);
      checkOptions(options);
      if (count === 0) return [];

      const { backward, codec = codecs.bytes as Codec<V>, consistency, timeoutMs } = options;
      // The caller's timeout covers all requests together.
      using scope = timeoutMs === undefined ? undefined : openScope(context, options);
      const limit = { signal: scope?.signal ?? options.signal, timeoutMs };
      const requests = new ReadRequests(context, this.callsFor(consistency), options, limit);
      if (backward !== true) return await readForward(requests, position, count, codec);

      // The search also fetches records that it does not return, and the codec must not see them.
      const reading = { consistency, session: options.session, signal: limit.signal };
      const page = await this.#readBackward(requests, position, count, reading);
      return page.map((record) => decodeInPlace(record, codec));
    } catch (thrown) {
      throw errorAbout(context.binding.name, LogError.from(thrown));
    }
  }

  async #readBackward(
    requests: ReadRequests,
    position: ReadPosition,
    count: number,
    reading: Pick<ReadCallOptions, "consistency" | "session" | "signal">,
  ): Promise<LogRecord[]> {
    const before = position === "start" ? 0 : position === "end" ? Infinity : position;
    // A page within the known ends needs no lookup, unless a node that lags may serve it.
    const isWithin =
      before - count >= this.#ends.logStartOffset && before <= this.#ends.highWatermark;
    const ends = isWithin && !requests.areLocal ? this.#ends : await requests.ends();
    this.#ends = ends;

    const end = Math.min(before, ends.highWatermark);
    const page = await newestRecords({ start: ends.logStartOffset, end }, count, (from, to, most) =>
      requests.records(from, most, codecs.bytes, to),
    );

    // A trim or a compaction has taken a part of the page, and newer records have taken its place.
    const hasNoGap = page.length === count && page.at(-1)?.offset === end - count;
    const isOvertaken = (requests.isTrimmed && page.length < count) || requests.compactedTo > end;
    if (before === end || hasNoGap || !isOvertaken) return page;
    return newestInOneTail(this.#context, { before, end }, count, reading);
  }
}

async function readForward<V>(
  requests: ReadRequests,
  position: ReadPosition,
  count: number,
  codec: Codec<V>,
): Promise<LogRecord<V>[]> {
  // A node refuses a larger number, and no log reaches it.
  if (typeof position === "number" && position <= MAX_RECEIVED_NUMBER) {
    return requests.records(position, count, codec);
  }

  let from = (await requests.ends()).logStartOffset;
  if (position !== "start") return [];
  for (;;) {
    try {
      return await requests.records(from, count, codec);
    } catch (thrown) {
      from = newStart(thrown, from);
    }
  }
}

/** @throws LogError INVALID_ARGUMENT */
function checkRange(offset: unknown, count: unknown): void {
  if (!isWhole(offset) && offset !== "start" && offset !== "end") {
    throw invalid(
      `the offset of read() is ${shownOption(offset)}`,
      "offset" in Object(offset)
        ? "give only the number: read(record.offset)"
        : 'give a number: 0, 1, 2 …, or "start" or "end"',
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
  for (const name of ["backward", "session"] as const) {
    const given: unknown = options[name];
    if (given !== undefined && typeof given !== "boolean") {
      throw invalid(`${name} is ${shownOption(given)}`, "give true or false");
    }
  }
  checkCallOptions(options);
}
