import {
  type AppendInput,
  type LogRecord,
  plainValues,
  toBatchRecord,
} from "../../../client/record.ts";
import { type Random, randomInteger } from "../../../common/platform.ts";
import { nameAt, nameOfRecord, ORIGIN_HEADER } from "../observations/read-log.ts";

/**
 * In runs with keys, the fraction of records that have a key, and the fraction of those that are
 * tombstones.
 */
const KEYED_SHARE = 0.85;
const TOMBSTONE_SHARE = 0.15;

type Headers = Readonly<Record<string, string>>;

export interface DrawnBatch {
  readonly values: readonly string[];
  readonly keys: readonly (string | undefined)[] | undefined;
  readonly deletes: readonly boolean[] | undefined;
  readonly inputs: readonly AppendInput[];
}

/**
 * Draws records that are unique in the run: `c1-17-0`, `c1-17-1` …; with keys `c1-17-0@k3`, or
 * `c1-17-0@k3!`, which deletes the key. Some are padded, so that segments fill at an uneven pace.
 */
export function drawBatch(
  client: string,
  number: number,
  random: Random,
  keys: readonly string[] | undefined,
  headers?: Headers,
): DrawnBatch {
  const count = randomInteger(random, 1, 3);
  const names = Array.from({ length: count }, (_, i) => `${client}-${number}-${i}`);
  const keyed = keys === undefined ? undefined : names.map(() => drawKey(random, keys));
  const padding = random.next() < 0.2 ? randomInteger(random, 0, 600) : 0;
  const inputs = names.map((name, at) => inputOf(name, keyed?.[at], padding, headers));

  return {
    values: inputs.map((input) => nameOfRecord(toBatchRecord(input, plainValues))),
    keys: keyed?.map(({ key }) => key),
    deletes: keyed?.map(({ deleted }) => deleted),
    inputs,
  };
}

/**
 * Returns a batch that writes or deletes `key`. `name` identifies its record for the checkers, so
 * it must be unique in the simulation run.
 */
export function keyedBatch(name: string, { key, deleted }: DrawnKey): DrawnBatch {
  const input = inputOf(name, { key, deleted }, 0);
  const value = nameOfRecord(toBatchRecord(input, plainValues));
  return { values: [value], keys: [key], deletes: [deleted], inputs: [input] };
}

/** Cuts a batch before its second key if the condition is `null`, which refuses several keys. */
export function batchFor(lastKeyOffset: number | null, drawn: DrawnBatch): DrawnBatch {
  if (lastKeyOffset !== null) return drawn;

  const { deletes, inputs, keys = [], values } = drawn;
  const other = keys.findIndex((key) => key !== undefined && key !== keys[0]);
  const cut = <T>(all: readonly T[]): readonly T[] => (other === -1 ? all : all.slice(0, other));
  return {
    values: cut(values),
    keys: cut(keys),
    deletes: deletes && cut(deletes),
    inputs: cut(inputs),
  };
}

interface DrawnKey {
  readonly key: string | undefined;
  readonly deleted: boolean;
}

function drawKey(random: Random, keys: readonly string[]): DrawnKey {
  if (random.next() >= KEYED_SHARE) return { key: undefined, deleted: false };
  const key = keys[randomInteger(random, 0, keys.length - 1)];
  return { key, deleted: random.next() < TOMBSTONE_SHARE };
}

/**
 * Builds the input for one record. A tombstone has no value, so it carries its name in a header.
 */
function inputOf(
  name: string,
  drawn: DrawnKey | undefined,
  padding: number,
  headers?: Headers,
): AppendInput {
  const text = `${name}|${"x".repeat(padding)}`;
  if (drawn?.deleted !== true) return { key: drawn?.key, value: text, headers };
  return { key: drawn.key, value: null, headers: { record: text, ...headers } };
}

/** Returns the name of a record that a program has read. */
export function nameOfRead({ key, offset, value, headers }: LogRecord): string {
  const text = value ?? Buffer.from(headers.get("record") ?? "");
  const name = nameOfRecord({
    key: key === null ? undefined : Buffer.from(key),
    value: text,
    headers: [],
  });
  return nameAt(offset, value === null ? `${name}!` : name, headers.has(ORIGIN_HEADER));
}
