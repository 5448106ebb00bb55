import { LogError } from "../common/errors.ts";
import { MAX_BATCH_BYTES } from "../common/limits.ts";
import type { OffsetsResponse } from "../wire/messages/log-messages.ts";
import { invalid, kindOf } from "./append-arguments.ts";
import { CALL_OPTIONS, callCluster, type CallOptions, type ClientContext } from "./calls.ts";
import { type Names, onlyOneOf } from "./mistakes.ts";
import { type Codec, type LogRecord, readKey } from "./record.ts";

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
   * the key's history may have lost its beginning.
   */
  readonly key?: string | Uint8Array | undefined;
  /** Selects the records whose key begins with this prefix. Other records are not decoded. */
  readonly keyPrefix?: string | undefined;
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
  /** Where the tail begins. Default `start`. */
  readonly from?: From | undefined;
  /**
   * The tail ends before this offset. `end` means the high watermark when the tail starts, as
   * confirmed by a majority. If omitted, the tail follows the log until it is stopped.
   */
  readonly to?: number | "end" | undefined;
  /**
   * With `linearizable` (the default), the tail sees everything that was acknowledged before it
   * began, whichever node serves it. With `local`, it sees what its node has.
   */
  readonly consistency?: "linearizable" | "local" | undefined;
  /**
   * If true, a `local` tail also sees everything that this client appended or read before the tail
   * began. Default false.
   */
  readonly session?: boolean | undefined;
  /** The size limit of a message in bytes. Up to 16 messages are read ahead. Default 512 KiB. */
  readonly maxBytes?: number | undefined;
  /** Stops the tail. The loop receives no more records, and ends without an error. */
  readonly signal?: AbortSignal | undefined;
  /** The loop ends with `TIMEOUT` after this time. By default, there is no limit. */
  readonly timeoutMs?: number | undefined;
}

export interface BatchesOptions {
  /** The most records in one array. Default 1000 for a group, and one whole message for a tail. */
  readonly maxRecords?: number | undefined;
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

export const TAIL_OPTIONS: Names<TailOptions> = {
  from: FROM_NAMES,
  to: true,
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
  if (typeof options !== "object" || options === null)
    throw invalid(`the options of batches are ${kindOf(options)}`, example);
  mistakes?.checkOptions("batches()", options, BATCHES_OPTIONS);
  const { maxRecords = 1 } = options;
  if (!Number.isSafeInteger(maxRecords) || maxRecords < 1)
    throw invalid(`maxRecords is ${kindOf(maxRecords)}`, `give 1, 2, 3 …: ${example}`);
}

/** @throws LogError INVALID_ARGUMENT naming the option */
export function checkTailOptions(options: Omit<TailOptions, "codec">): void {
  const { from, to = "end", maxBytes = 1 } = options;
  if (typeof to === "number") count("to", to);
  else if (to !== "end") throw new LogError("INVALID_ARGUMENT", `to is ${String(to)}`);
  if (!(maxBytes >= 1 && maxBytes <= MAX_BATCH_BYTES))
    throw new LogError("INVALID_ARGUMENT", `maxBytes is ${maxBytes}`, {
      hint: `give 1 to ${MAX_BATCH_BYTES}`,
    });
  checkFrom(from);
  checkReadOptions(options);
}

/** @throws LogError INVALID_ARGUMENT naming the option */
export function checkReadOptions(options: Omit<ReadOptions, "codec">): void {
  const key: unknown = options.key ?? "";
  if (typeof key !== "string" && !(key instanceof Uint8Array))
    throw invalid(`key is ${kindOf(key)}`, "give a string or bytes: convert it with String()");
  const types = { keyPrefix: "string", onSkipped: "function", onUndecodable: "function" };
  for (const [name, type] of Object.entries(types)) {
    const given = typeof options[name as keyof typeof types];
    if (given !== "undefined" && given !== type)
      throw new LogError("INVALID_ARGUMENT", `${name} has the type ${given}`, {
        hint: `give a ${type}`,
      });
  }
}

/** The filter that the options `key` and `keyPrefix` describe. */
export interface KeyFilter {
  /** The nodes may omit records whose key does not begin with this prefix. */
  readonly prefix: Uint8Array;
  /** The only key that is wanted, if there is one. It is the prefix, too, for older nodes. */
  readonly key?: Uint8Array;
  readonly has: (record: LogRecord) => boolean;
}

/** Builds the filter for the options. Returns undefined if they select all records. */
export function keyFilter({
  key,
  keyPrefix,
}: Pick<ReadOptions, "key" | "keyPrefix">): KeyFilter | undefined {
  const hasItsPrefix = (record: LogRecord) =>
    keyPrefix === undefined || hasPrefix(record, keyPrefix);
  if (key === undefined || key === null)
    return keyPrefix === undefined
      ? undefined
      : { prefix: Buffer.from(keyPrefix), has: hasItsPrefix };
  const bytes = Buffer.from(key);
  const wanted = readKey(bytes);
  const isWanted = (found: LogRecord["key"]) =>
    found instanceof Uint8Array ? Buffer.compare(found, bytes) === 0 : found === wanted;
  return {
    prefix: bytes,
    key: bytes,
    has: (record) => isWanted(record.key) && hasItsPrefix(record),
  };
}

function hasPrefix({ key }: LogRecord, prefix: string): boolean {
  if (key === null) return false;
  if (typeof key === "string") return key.startsWith(prefix);
  const bytes = Buffer.from(prefix);
  return Buffer.compare(key.subarray(0, bytes.length), bytes) === 0;
}

/** @throws LogError INVALID_ARGUMENT */
export function checkFrom(from: From = "start"): void {
  if (from === "start" || from === "end") return;
  if (typeof from !== "object")
    throw new LogError("INVALID_ARGUMENT", `from is ${String(from)}`, {
      hint: "give start, end, { offset }, { timestamp } or { last }",
    });
  if ("offset" in from) count("from.offset", from.offset);
  else if ("last" in from) count("from.last", from.last);
  else count("from.timestamp", Number(from.timestamp));
}

function count(name: string, value: number): void {
  if (Number.isSafeInteger(value) && value >= 0) return;
  throw new LogError("INVALID_ARGUMENT", `${name} is ${value}`, { hint: "give 0, 1, 2 …" });
}

/** Asks a node for the start and end of the log, and optionally for the offset at a time. */
type AskOffsets = (atTimestamp: number | undefined) => Promise<OffsetsResponse>;

/** Resolves `from` to an offset, as confirmed by a majority. */
export function startOffset(
  context: ClientContext,
  from: From,
  options?: CallOptions,
): Promise<number> {
  return offsetOf(from, (atTimestamp) => {
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", atTimestamp } as const;
    return callCluster(context, "read", "Offsets", request, options);
  });
}

export async function offsetOf(from: From, ask: AskOffsets): Promise<number> {
  if (typeof from === "object" && "offset" in from) return from.offset;
  const atTimestamp =
    typeof from === "object" && "timestamp" in from ? Number(from.timestamp) : undefined;
  const answer = await ask(atTimestamp);
  const { logStartOffset, highWatermark, offsetAtTimestamp = highWatermark } = answer;
  if (from === "start") return logStartOffset;
  if (from === "end") return highWatermark;
  return "last" in from
    ? Math.max(logStartOffset, highWatermark - from.last)
    : Math.max(logStartOffset, offsetAtTimestamp);
}
