import { varintSize, writeVarint } from "./protobuf.ts";

/** The trailer in which gRPC clients of all languages look for the details of an error. */
export const DETAILS_KEY = "grpc-status-details-bin";

const ERROR_INFO_URL = "type.googleapis.com/google.rpc.ErrorInfo";
const RETRY_INFO_URL = "type.googleapis.com/google.rpc.RetryInfo";

/** The part of a gRPC status that is repeated in the details; clients compare the two. */
interface ErrorStatus {
  readonly code: number;
  readonly message: string;
  readonly retryAfterMs: number | undefined;
}

/**
 * A `google.rpc.Status` with a `google.rpc.ErrorInfo` and, where it helps, a `google.rpc.RetryInfo`
 * in protobuf's wire format:
 *
 * ```
 * Status    = 08 code  12 message  { 1a Any }
 * Any       = 0a type URL  12 ErrorInfo | RetryInfo
 * ErrorInfo = 0a reason  12 domain  { 1a entry }      entry = 0a key  12 value
 * RetryInfo = 0a Duration                             Duration = 08 seconds  10 nanoseconds
 * ```
 */
export function encodeErrorInfo(
  { code, message, retryAfterMs }: ErrorStatus,
  reason: string,
  facts: Readonly<Record<string, string | number | undefined>>,
): Buffer {
  const entries = Object.entries(facts)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => field(0x1a, field(0x0a, key), field(0x12, String(value))));
  const info = [field(0x0a, reason), field(0x12, "balsa"), ...entries];
  const any = field(0x1a, field(0x0a, ERROR_INFO_URL), field(0x12, ...info));
  const retry = retryAfterMs === undefined ? [] : [retryInfo(retryAfterMs)];
  return Buffer.concat([Buffer.from([0x08, code]), field(0x12, message), any, ...retry]);
}

function retryInfo(afterMs: number): Buffer {
  const seconds = Math.floor(afterMs / 1000);
  const duration = Buffer.concat([number(0x08, seconds), number(0x10, (afterMs % 1000) * 1e6)]);
  return field(0x1a, field(0x0a, RETRY_INFO_URL), field(0x12, field(0x0a, duration)));
}

function number(tag: number, value: number): Buffer {
  const bytes = Buffer.alloc(1 + varintSize(value));
  bytes[0] = tag;
  writeVarint(bytes, 1, value);
  return bytes;
}

/** Encodes a length-delimited field, which holds text, bytes or a message. */
function field(tag: number, ...parts: readonly (string | Buffer)[]): Buffer {
  const content = Buffer.concat(
    parts.map((part) => (typeof part === "string" ? Buffer.from(part) : part)),
  );
  const start = Buffer.alloc(1 + varintSize(content.length));
  start[0] = tag;
  writeVarint(start, 1, content.length);
  return Buffer.concat([start, content]);
}
