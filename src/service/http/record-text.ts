// A record as JSON, in parts. As one string, a large record would take up to six times its size for
// as long as its reader stalls.
import { isUtf8 } from "node:buffer";
import { jsonLine } from "../../common/text/json-line.ts";
import { asBuffer } from "../../wire/codecs/short-text.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import { readHeaders } from "../../wire/records/header-map.ts";
import { recordJson } from "../../wire/records/record-lines.ts";

/** The bytes of a value in one part. It is a multiple of three, so that base64 needs no padding. */
const PART_BYTES = 24 << 10;

/** No string of JSON can contain this, because its quotes would be escaped. */
const VALUE_FIELD = ',"value":';

/**
 * Returns the parts of a record's line, without a newline. A large value is cut on demand.
 * @param partition the partition that the line names, if any
 */
export function recordText(record: LogRecord, partition: number | undefined): Iterable<string> {
  const { value } = record;
  if (value === undefined || value.length <= PART_BYTES) return [lineOf(record, partition)];
  return withValue(lineOf({ ...record, value: undefined }, partition), asBuffer(value));
}

function lineOf(record: LogRecord, partition: number | undefined): string {
  const { key, value, headers, producerId: id, producerEpoch, producerSequence } = record;
  const fields = recordJson({
    ...record,
    key: key === undefined ? null : key,
    value: value === undefined ? null : value,
    headers: readHeaders(headers),
    producer: id === 0 ? undefined : { id, epoch: producerEpoch, sequence: producerSequence },
  });
  return jsonLine(partition === undefined ? fields : { partition, ...fields });
}

/** Yields a line with `value` in the place of its `null`. */
function* withValue(line: string, value: Buffer): Generator<string> {
  const at = line.indexOf(VALUE_FIELD) + VALUE_FIELD.length;
  yield line.slice(0, at);
  yield* isUtf8(value) ? asString(value) : asBase64(value);
  yield line.slice(at + "null".length);
}

function* asString(value: Buffer): Generator<string> {
  yield '"';
  for (let at = 0; at < value.length;) {
    let end = at + PART_BYTES;
    while (continuesCharacter(value[end])) end--;
    yield jsonLine(value.toString("utf8", at, end)).slice(1, -1);
    at = end;
  }
  yield '"';
}

function* asBase64(value: Buffer): Generator<string> {
  yield '{"base64":"';
  for (let at = 0; at < value.length; at += PART_BYTES) {
    yield value.toString("base64", at, at + PART_BYTES);
  }
  yield '"}';
}

function continuesCharacter(byte = 0): boolean {
  return (byte & 0xc0) === 0x80;
}
