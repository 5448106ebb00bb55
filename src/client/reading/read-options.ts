import { invalid, LogError } from "../../common/errors.ts";
import { MAX_BATCH_BYTES } from "../../common/limits.ts";
import { isBytes, isDate } from "../../common/realms.ts";
import { otherUnitOf } from "../../common/time-units.ts";
import { checkCodec } from "../producer/append-arguments.ts";
import { kindOf, shownOption } from "../shown-values.ts";
import { CALL_OPTIONS, type CallOptions, type ClientContext } from "../connection/calls.ts";
import { type Names, onlyOneOf, rejectUnknownOptions } from "../usage-checks.ts";
import type { Codec, LogRecord } from "../record.ts";

/**
 * Where a tail begins. `last` is a number of records before the end, and `timestamp` is a Date or
 * milliseconds since 1970.
 */
export type From =
  | "start"
  | "end"
  | { readonly offset: number }
  | { readonly timestamp: number | Date }
  | { readonly last: number };

/** Options that select the records of a tail or a group, and say how to handle unreadable ones. */
export interface ReadOptions<V = Uint8Array> {
  /** Decodes the values. By default, values are bytes. */
  readonly codec?: Codec<V> | undefined;
  /**
   * Selects the records with this key. Other records are not decoded. In a log with `key.index`,
   * the node does not read them either, and a tail from the start fails with `OFFSET_TRIMMED` if
   * the key's history may have lost its beginning. `undefined` is refused: to read all keys, leave
   * the option out.
   */
  readonly key?: string | Uint8Array;
  /** Selects the records whose key begins with this prefix. Other records are not decoded. */
  readonly keyPrefix?: string;
  /**
   * Receives each record whose value the codec cannot decode. The loop then continues after that
   * record, unless this function throws. If omitted, the loop ends with the error.
   */
  readonly onUndecodable?: ((record: LogRecord, error: LogError) => unknown) | undefined;
  /** What to do if the next record was trimmed: fail (the default), or skip to the log start. */
  readonly onTrimmed?: "error" | "skip-to-start" | undefined;
  /** Receives the number of offsets that `skip-to-start` skips. If it throws, the loop ends. */
  readonly onSkipped?: ((offsets: number) => unknown) | undefined;
}

export interface TailOptions<V = Uint8Array> extends ReadOptions<V>, CallOptions {
  /**
   * Where the tail begins. Default `start`. A number is an offset.
   * If it is a time in the future, the tail waits for the
   * first record at or after that time. `{ last: n }` begins with the newest n records that
   * match the options `key` and `keyPrefix`, and come before the option `to`.
   */
  readonly from?: number | From | { readonly lastOfKey: number } | undefined;
  /**
   * The tail ends before this offset. `end` means the high watermark when the tail starts, as
   * confirmed by a majority. With `timestamp`, the tail ends before the first record of that time
   * or later, or when the time has come. If omitted, the tail follows the log until it is stopped.
   */
  readonly to?: number | AtOffset | "end" | { readonly timestamp: number | Date } | undefined;
  /**
   * With `linearizable` (the default), the tail sees everything that was acknowledged before it
   * began, whichever node serves it. With `local`, it sees what its node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
  /**
   * If true, a `local` tail also sees everything that its handle appended or read before the tail
   * began. Default false.
   */
  readonly session?: boolean | undefined;
  /** The size limit of a message in bytes. Up to 16 messages are read ahead. Default 512 KiB. */
  readonly maxBytes?: number | undefined;
  /**
   * Stops the tail. The loop receives no more records. It ends without an error, unless it has not
   * reached its `to`: it then fails with `ABORTED`, or with `TIMEOUT` if the signal is a timeout.
   */
  readonly signal?: AbortSignal | undefined;
  /** The loop ends with `TIMEOUT` after this time. By default, there is no limit. */
  readonly timeoutMs?: number | undefined;
}

interface AtOffset {
  readonly offset: number;
}

/** The options of a tail after {@link withPlainPositions}. */
export interface PlainTailOptions<V = Uint8Array> extends TailOptions<V> {
  readonly from?: Exclude<TailOptions["from"], number>;
  readonly to?: Exclude<TailOptions["to"], AtOffset>;
}

export interface BatchesOptions {
  /** The most records in one array. Default 1000 for a group, and one whole message for a tail. */
  readonly maxRecords?: number | undefined;
}

/** This is twice the default size limit of a producer's batch, so that one read is enough. */
export const DEFAULT_MAX_BYTES = 512 * 1024;
const LEAST_MAX_BYTES = 64 * 1024;

/** The partitions of a reader share the default size of a message, down to a useful size. */
export function maxBytesOfPartition(partitions: number): number {
  return Math.max(LEAST_MAX_BYTES, Math.floor(DEFAULT_MAX_BYTES / partitions));
}

export const FROM_NAMES: Names<Exclude<From, string>> = onlyOneOf({
  offset: true,
  last: true,
  timestamp: true,
});

export const CONSISTENCIES = { oneOf: { linearizable: true, local: true } } as const;

export const READ_OPTIONS: Names<ReadOptions> = {
  codec: "opaque",
  key: true,
  keyPrefix: true,
  onUndecodable: true,
  onTrimmed: { oneOf: { error: true, "skip-to-start": true } },
  onSkipped: true,
};

export const TAIL_OPTIONS: Names<PlainTailOptions> = {
  from: onlyOneOf({ ...FROM_NAMES, lastOfKey: true }),
  to: "opaque",
  ...READ_OPTIONS,
  consistency: CONSISTENCIES,
  session: "boolean",
  maxBytes: true,
  ...CALL_OPTIONS,
};

const BATCHES_OPTIONS: Names<BatchesOptions> = { maxRecords: true };

/** @throws LogError INVALID_ARGUMENT */
export function checkBatchesOptions({ mistakes }: ClientContext, options: BatchesOptions): void {
  const example = "batches({ maxRecords: 100 })";
  if (typeof options !== "object" || options === null) {
    throw invalid(`the options of batches are ${kindOf(options)}`, example);
  }
  mistakes?.checkOptions("batches()", options, BATCHES_OPTIONS);
  const { maxRecords = 1 } = options;
  if (!Number.isSafeInteger(maxRecords) || maxRecords < 1) {
    throw invalid(`maxRecords is ${kindOf(maxRecords)}`, `give 1, 2, 3 …: ${example}`);
  }
}

/** Turns a number in `from` into `{ offset }`, and an `{ offset }` in `to` into a number. */
export function withPlainPositions<V>(options: TailOptions<V>): PlainTailOptions<V> {
  const { from, to } = options;
  for (const [name, place] of Object.entries({ from, to })) {
    // No log has so many records that its offsets look like milliseconds since 1970.
    if (typeof place !== "number" || otherUnitOf(place / 1000) !== "seconds") continue;
    throw invalid(
      `${name} is a number that looks like a time`,
      `write ${name}: { timestamp } for a time, or ${name}: { offset } for an offset`,
    );
  }

  const isOffsetObject = typeof to === "object" && to !== null && "offset" in to;
  if (typeof from !== "number" && !isOffsetObject) return options as PlainTailOptions<V>;

  if (typeof from === "number") count("from", from);
  return {
    ...options,
    from: typeof from === "number" ? { offset: from } : from,
    to: isOffsetObject ? offsetInTo(to) : to,
  };
}

function offsetInTo(to: AtOffset): number {
  const surplus = ["timestamp", "last"].find((name) => name in to);
  if (surplus !== undefined) {
    throw invalid(`to has both ${surplus} and offset`, "give only one, as in to: record.offset");
  }
  rejectUnknownOptions("tail()", to, { offset: true }, "to.");
  count("to.offset", to.offset);
  return to.offset;
}

const TIME_HINT = "give a Date, or whole milliseconds since 1970";

/** @throws LogError INVALID_ARGUMENT naming the option */
export function checkTailOptions<V>(options: PlainTailOptions<V>): void {
  const { from, key, to = "end", maxBytes = 1 } = options;
  checkTo(to);
  if (!(maxBytes >= 1 && maxBytes <= MAX_BATCH_BYTES)) {
    throw new LogError("INVALID_ARGUMENT", `maxBytes is ${shownOption(maxBytes)}`, {
      hint: `give 1 to ${MAX_BATCH_BYTES}`,
    });
  }
  checkReadOptions(options);

  if (!isLastOfKey(from)) return checkFrom(from);
  count("from.lastOfKey", from.lastOfKey);
  if (key === undefined || key === null) {
    throw invalid("from.lastOfKey needs a key", "give key too, or from: { last } for all keys");
  }
}

function checkTo(to: NonNullable<TailOptions["to"]>): void {
  if (to === "end") return;
  if (typeof to === "number") return count("to", to);
  if (typeof to !== "object" || to === null || !("timestamp" in to)) {
    throw invalid(`to is ${shownOption(to)}`, 'give an offset as a number, "end" or { timestamp }');
  }

  const surplus = Object.keys(to).find((name) => name !== "timestamp");
  if (surplus !== undefined) {
    throw invalid(`to has both timestamp and ${surplus}`, "give { timestamp } alone, or a number");
  }

  checkTime("to.timestamp", to.timestamp);
}

/**
 * Whether `from` is `{ lastOfKey }`, without an `offset`, `timestamp` or `last` that overrides it.
 */
export function isLastOfKey(from: TailOptions["from"]): from is { readonly lastOfKey: number } {
  if (typeof from !== "object" || from === null) return false;
  return "lastOfKey" in from && !Object.keys(FROM_NAMES).some((name) => name in from);
}

/** Returns how many of the newest records `from` asks for, if it counts records. */
export function lastRecordsIn(from: TailOptions["from"]): number | undefined {
  if (isLastOfKey(from)) return from.lastOfKey;
  if (typeof from !== "object" || "offset" in from) return undefined;
  return "last" in from ? from.last : undefined;
}

/** Returns the time that `from` or `to` names, in milliseconds since 1970. */
export function timeOf(place: TailOptions["from" | "to"]): number | undefined {
  if (typeof place !== "object" || "offset" in place || "last" in place) return undefined;
  return "timestamp" in place ? Number(place.timestamp) : undefined;
}

/** @throws LogError INVALID_ARGUMENT naming the option */
export function checkReadOptions<V>(options: ReadOptions<V>): void {
  checkCodec(options.codec, "decode");
  const key: unknown = options.key ?? "";
  if (typeof key !== "string" && !isBytes(key)) {
    throw invalid(`key is ${kindOf(key)}`, "give a string or bytes: convert it with String()");
  }

  const types = { keyPrefix: "string", onSkipped: "function", onUndecodable: "function" };
  for (const [name, type] of Object.entries(types)) {
    const given = typeof options[name as keyof typeof types];
    if (given !== "undefined" && given !== type) {
      throw new LogError("INVALID_ARGUMENT", `${name} has the type ${given}`, {
        hint: `give a ${type}`,
      });
    }
  }
}

/**
 * Refuses a key or a prefix without a value, which would select the records of all keys.
 * @throws LogError INVALID_ARGUMENT
 */
export function refuseMissingKey(options: object | undefined): void {
  const given: Record<string, unknown> = Object(options);
  for (const name of ["key", "keyPrefix", "prefix"]) {
    if (!(name in given) || (given[name] ?? null) !== null) continue;
    const kinds = name === "key" ? "a string or bytes" : "a string";
    throw invalid(
      `${name} is ${kindOf(given[name])}`,
      `give ${kinds}; to read the records of all keys, leave ${name} out`,
    );
  }
}

/** The options `key` and `keyPrefix` as bytes. A node sends only the records that match both. */
export interface KeyFilter {
  readonly key: Uint8Array | undefined;
  readonly prefix: Uint8Array | undefined;
}

/** Builds the filter for the options. Returns undefined if they select all records. */
export function keyFilter({
  key,
  keyPrefix,
}: Pick<ReadOptions, "key" | "keyPrefix">): KeyFilter | undefined {
  if (key === undefined && keyPrefix === undefined) return undefined;
  return {
    key: key === undefined ? undefined : Buffer.from(key),
    prefix: keyPrefix === undefined ? undefined : Buffer.from(keyPrefix),
  };
}

/** @throws LogError INVALID_ARGUMENT */
export function checkFrom(from: From = "start"): void {
  if (from === "start" || from === "end") return;
  const hint = 'give "start", "end", { offset }, { timestamp } or { last }';
  if (typeof from !== "object" || from === null) {
    throw invalid(`from is ${shownOption(from)}`, hint);
  }
  if ("offset" in from) count("from.offset", from.offset);
  else if ("last" in from) count("from.last", from.last);
  else if ("timestamp" in from) checkTime("from.timestamp", from.timestamp);
  else if ("lastOfKey" in from) throw invalid("only a tail can begin at lastOfKey", hint);
  else throw invalid(`from is ${shownOption(from)} without offset, timestamp or last`, hint);
}

function count(name: string, value: number): void {
  if (Number.isSafeInteger(value) && value >= 0) return;
  throw invalid(`${name} is ${shownOption(value)}`, "give a number: 0, 1, 2 …");
}

function checkTime(name: string, time: number | Date): void {
  // Null and "" would be read as times in 1970.
  const isTime = typeof time === "number" || isDate(time);
  const unit = isTime ? otherUnitOf(Number(time)) : undefined;
  if (unit !== undefined) {
    throw invalid(`${name} is ${Number(time)}, which looks like ${unit}`, TIME_HINT);
  }
  if (isTime && Number.isSafeInteger(Number(time)) && Number(time) >= 0) return;
  throw invalid(`${name} is ${shownOption(time)}`, TIME_HINT);
}

/** @throws LogError CORRUPT if a batch begins after `position`, and no compaction explains it */
export function refuseHole(position: number, baseOffset: number, compactedTo: number): void {
  if (baseOffset > position && baseOffset > compactedTo) {
    throw new LogError("CORRUPT", `after offset ${position - 1} came ${baseOffset}`, {
      hint: "a node served a log with a hole: run `balsa verify DIR` on its data directory",
    });
  }
}
