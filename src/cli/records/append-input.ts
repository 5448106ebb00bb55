import type { Readable } from "node:stream";
import type { Batch } from "../../client/producer/import.ts";
import type { AppendInput } from "../../client/index.ts";
import { asCopy } from "../../client/record.ts";
import { invalid } from "../../common/errors.ts";
import {
  MAX_BATCH_BYTES,
  MAX_BATCH_RECORDS,
  MAX_RECORD_BYTES,
  MAX_RECORD_HEADERS,
} from "../../common/limits.ts";
import { JsonObjects } from "../../wire/input/json-objects.ts";
import type { JsonRecords } from "../../wire/input/json-records.ts";
import { asUtf8, beginsLikeGzip, TextLines } from "../../wire/input/input-encoding.ts";
import { tooManyHeaders } from "../../wire/records/header-limit.ts";
import { checkKeyCondition } from "../../wire/records/key-condition.ts";
import { recordSize } from "../../wire/records/record-batch.ts";
import { batchRecordOf, type RecordInput as Input } from "../../wire/records/record-lines.ts";
import { LineSplitter } from "../../wire/input/line-splitter.ts";
import { beginsArrayOfObjects, ObjectSplitter } from "../../wire/input/object-splitter.ts";
import { EXIT, Failure } from "../failure.ts";
import { pluralize } from "../output/numbers.ts";
import type { CsvRows } from "./csv-rows.ts";
import { KeyDelimiter } from "./key-delimiter.ts";

/** Batches are large enough for speed and far below the limits. */
export const BATCH_RECORDS = 2_000;
const BATCH_BYTES = 512 << 10;
/** A line that holds a JSON array of at least this size was probably meant to be many records. */
const LARGE_ARRAY_BYTES = 64 << 10;
const NEWLINE = 0x0a;
const WITH_OBJECTS = "with --objects, each of its objects becomes a record";
const NO_DELIMITER = "has no key: the --key-delimiter is not in it";
const ZERO_IN_KEY = "has zero bytes in its key, as UTF-16 has";
const AS_BYTES = String.raw`-D '\n'`;
const WITH_CSV =
  "--csv --key-field NAME, in place of -K, reads a table with a header and quotes; " +
  `if the quotes are part of the text, add ${AS_BYTES}`;

interface InputOptions {
  /** If set, the input is records as `tail -w ndjson` prints them, or objects to store whole. */
  readonly json?: JsonRecords | JsonObjects | undefined;
  /** If set, the input is a table, and each row is a record. */
  readonly csv?: CsvRows | undefined;
  /** Key of every record. */
  readonly key?: string | undefined;
  readonly keyDelimiter?: string | undefined;
  readonly headers?: readonly (readonly [name: string, value: string])[];
  /** An empty value becomes a tombstone if the record has a key. */
  readonly tombstone?: boolean;
  /** The largest number of records in one batch. */
  readonly maxRecords?: number | undefined;
  readonly notes?: InputNotes | undefined;
  /** Refuses a last line without an end, because a later run may bring its rest. */
  readonly mayGrow?: boolean;
  /** Yields what is added to the input after its end, cut after each byte `end`. */
  readonly later?: (end: number) => AsyncIterable<Buffer>;
}

/**
 * Collects warnings about input that is stored as it came, but probably not as the user meant it.
 */
export class InputNotes {
  #withoutKey = 0;
  #firstWithoutKey = "";
  #arrayNote: string | undefined;

  get warnings(): readonly string[] {
    const withoutKey =
      `${pluralize(this.#withoutKey, "record")} got no key, first ${this.#firstWithoutKey}: ` +
      "the --key-delimiter is not in it";
    const ofKeys = this.#withoutKey === 0 ? [] : withoutKey;
    return [ofKeys, this.#arrayNote ?? []].flat();
  }

  /**
   * Prepares a warning if the first line of the input looks like the start of a JSON array, because
   * each line becomes a record, and the user probably expects one for each element.
   */
  firstLine(line: Buffer): void {
    const isLarge = line.length >= LARGE_ARRAY_BYTES && beginsArrayOfObjects(line);
    if (isLarge || /^\[\r?$/.test(line.toString("latin1", 0, 3))) {
      this.#arrayNote =
        "the input looks like a JSON array, and is stored by lines: " + WITH_OBJECTS;
    }
  }

  /** @param name the place of the record in the input, such as `line 3` */
  lacksKeyDelimiter(name: string): void {
    if (this.#withoutKey++ === 0) this.#firstWithoutKey = name;
  }
}

/** Yields the given values in batches. */
export function* batchesOfValues(
  values: readonly string[],
  options: InputOptions,
): Generator<Batch> {
  const gather = new Gatherer(options, "values");
  for (const [at, value] of values.entries()) {
    const bytes = Buffer.from(value);
    const whole = options.json instanceof JsonObjects ? objectsIn(bytes) : [bytes];
    for (const piece of whole) yield* gather.add(piece, `value ${at + 1}`);
  }
  yield* gather.rest();
}

function* objectsIn(value: Buffer): Generator<Buffer> {
  const splitter = new ObjectSplitter();
  yield* splitter.split(value);
  splitter.rest();
}

/**
 * Yields the lines of a stream in batches. Lines that have arrived do not wait for later ones.
 * `delimiter` is the byte that ends a line. With `none`, the whole stream is one line. Without a
 * delimiter, the stream is text.
 */
export async function* batchesOfLines(
  stream: Readable,
  options: InputOptions,
  delimiter?: number | "none",
): AsyncGenerator<Batch> {
  const { csv } = options;
  const isText = delimiter === undefined && options.json === undefined;
  const gather = new Gatherer(options, isText ? "text" : "bytes");

  // The delimiter of the key is not stored.
  const maxTextBytes = MAX_RECORD_BYTES + Buffer.byteLength(options.keyDelimiter ?? "");
  // In JSON one byte takes up to six characters, as in \u0000.
  const maxBytes = options.json === undefined ? maxTextBytes : 7 * MAX_RECORD_BYTES;
  const refuse = (lineNumber: number, beginning: Buffer) => {
    throw tooLarge(`line ${lineNumber}`, beginning);
  };
  const objects = options.json instanceof JsonObjects ? new ObjectSplitter() : undefined;
  const pieces = new LineSplitter(maxBytes, refuse, delimiter);
  const asBytes = csv === undefined ? AS_BYTES : `${AS_BYTES} in place of --csv`;
  const splitter = objects ?? (isText ? new TextLines(pieces, asBytes) : pieces);

  let lines = 0;
  function* counted(arrived: Iterable<Buffer>): Generator<Buffer> {
    for (const line of arrived) {
      if (lines === 0 && isText && beginsLikeGzip(line)) {
        throw invalid("the input is compressed with gzip", "decompress it: gunzip < FILE");
      }
      if (lines === 0 && options.json === undefined && delimiter !== "none") {
        options.notes?.firstLine(line);
      }
      lines++;
      yield line;
    }
  }

  function* add(arrived: Iterable<Buffer>, hasEnd = true): Generator<Batch> {
    if (csv !== undefined) {
      const rows = csv.read(counted(arrived), hasEnd);
      for (const row of rows) yield* gather.addRecord(row, row.place);
      return;
    }
    for (const line of counted(arrived)) yield* gather.add(line, objects?.place ?? `line ${lines}`);
  }

  // JSON itself shows whether it is whole.
  const mayBeCut = options.json === undefined && delimiter !== "none";
  const end = typeof delimiter === "number" ? delimiter : NEWLINE;
  let isWithinLine = false;
  async function* toEndOfLine(): AsyncGenerator<Buffer> {
    yield* stream;
    if (!mayBeCut || !isWithinLine) return;
    for await (const piece of options.later?.(end) ?? []) {
      yield piece;
      if (!isWithinLine) return;
    }
  }

  try {
    const chunks = toEndOfLine();
    for await (const chunk of isText || options.json !== undefined ? asUtf8(chunks) : chunks) {
      if (chunk.length > 0) isWithinLine = chunk.at(-1) !== end;
      yield* add(splitter.split(chunk));
      yield* gather.rest();
    }

    const last = splitter.rest();
    if (last !== undefined && mayBeCut && options.mayGrow === true) {
      throw invalid(
        `line ${lines + 1} has no end, so it may be cut off, and is not appended`,
        "repeat the command when the line has its end; if it is whole already, leave out --wait",
      );
    }
    if (last !== undefined) yield* add([last], false);
    csv?.end();
  } catch (error) {
    yield* gather.rest();
    throw error;
  }
  yield* gather.rest();
}

/**
 * Joins the whole input into one batch. A condition on a key would not hold back other writers
 * between two batches.
 */
export async function* conditionalBatch(
  batches: AsyncIterable<Batch> | Iterable<Batch>,
  lastKeyOffset: number | null,
): AsyncGenerator<Batch> {
  const all: AppendInput[] = [];
  let bytes = 0;
  for await (const batch of batches) {
    all.push(...batch);
    for (const input of batch as readonly Input[]) {
      bytes += recordSize(batchRecordOf({ ...input, value: input.value ?? undefined }));
    }
    if (all.length > MAX_BATCH_RECORDS || bytes > MAX_BATCH_BYTES) {
      throw new Failure(
        EXIT.invalidValue,
        "RECORD_TOO_LARGE",
        "an input with a condition on a key is one batch, " +
          `of at most ${MAX_BATCH_RECORDS} records and ${MAX_BATCH_BYTES} bytes`,
        "append it in parts, each with its own condition",
      );
    }
  }

  if (all.length === 0) return;
  checkKeyCondition(all, lastKeyOffset);
  yield all;
}

/** Where the input comes from: the arguments, or stdin without or with `--delimiter`. */
type Source = "values" | "text" | "bytes";

class Gatherer {
  readonly #source: Source;
  readonly #json: InputOptions["json"];
  readonly #key: Buffer | undefined;
  readonly #delimiter: KeyDelimiter | undefined;
  readonly #headers: Input["headers"];
  readonly #tombstone: boolean;
  readonly #maxRecords: number;
  readonly #notes: InputNotes | undefined;
  #batch: AppendInput[] = [];
  #bytes = 0;

  constructor(options: InputOptions, source: Source) {
    this.#source = source;
    const { key, keyDelimiter, headers = [], tombstone = false } = options;
    const { maxRecords = BATCH_RECORDS, json } = options;
    this.#json = json;
    this.#notes = options.notes;
    this.#key = key === undefined ? undefined : Buffer.from(key);
    this.#headers = headers.length === 0 ? undefined : new Map(headers);
    this.#tombstone = tombstone;
    this.#delimiter = keyDelimiter === undefined ? undefined : new KeyDelimiter(keyDelimiter);
    this.#maxRecords = Math.min(maxRecords, BATCH_RECORDS);
  }

  /**
   * Adds one line. `name`, such as `line 3`, is for the error. @throws Failure if it is too large
   */
  *add(line: Buffer, name: string): Generator<Batch> {
    const input = this.#json === undefined ? this.#split(line, name) : this.#json.read(line, name);
    if (input !== undefined) yield* this.addRecord(input, name, line);
  }

  /** @param line the record's text in the input, for the error */
  *addRecord(input: Partial<Input>, name: string, line?: Buffer): Generator<Batch> {
    const { key, value, headers = this.#headers, createTime } = input;
    const record = batchRecordOf({ key, value, headers, createTime });
    const size = recordSize(record);
    if (size > MAX_RECORD_BYTES) {
      yield* this.rest();
      throw tooLarge(name, line, size);
    }
    if (record.headers.length > MAX_RECORD_HEADERS) throw tooManyHeaders(name);

    if (this.#bytes + size > BATCH_BYTES) yield* this.rest();
    // The reader of JSON has checked the time already.
    this.#batch.push(asCopy({ key, value: value ?? null, headers, createTime }));
    this.#bytes += size;
    if (this.#batch.length >= this.#maxRecords) yield* this.rest();
  }

  *rest(): Generator<Batch> {
    if (this.#batch.length === 0) return;
    const batch = this.#batch;
    this.#batch = [];
    this.#bytes = 0;
    yield batch;
  }

  #split(line: Buffer, name: string): Input | undefined {
    const delimiter = this.#delimiter;
    const { key, value } = delimiter?.split(line) ?? { key: this.#key, value: line };
    if (delimiter !== undefined && this.#source === "text") {
      if (delimiter.isBlankRow(line)) return undefined;
      const quote = key === undefined ? undefined : delimiter.quoteIn(key, value);
      if (quote !== undefined) throw invalid(`${name} has ${quote}`, WITH_CSV);

      const fault = key === undefined ? NO_DELIMITER : key.includes(0) ? ZERO_IN_KEY : undefined;
      if (fault !== undefined) {
        throw invalid(`${name} ${fault}`, `${AS_BYTES} stores such lines as they are`);
      }
    } else if (delimiter !== undefined && key === undefined) {
      if (this.#source === "values") throw invalid(`${name} ${NO_DELIMITER}`, "-k gives one key");
      this.#notes?.lacksKeyDelimiter(name);
    }

    const deletes = this.#tombstone && key !== undefined && value.length === 0;
    return { key, value: deletes ? undefined : value, headers: this.#headers };
  }
}

function tooLarge(what: string, beginning: Buffer | undefined, bytes?: number): Failure {
  return new Failure(
    EXIT.invalidValue,
    "RECORD_TOO_LARGE",
    `${what} ${bytes === undefined ? "is too large" : `makes a record of ${bytes} bytes`}; ` +
      `the limit is ${MAX_RECORD_BYTES}, with key, headers and a few bytes of encoding`,
    beginning !== undefined && beginsArrayOfObjects(beginning)
      ? `it looks like a JSON array: ${WITH_OBJECTS}`
      : "store the large value elsewhere and append its name",
  );
}
