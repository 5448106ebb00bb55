import { createHash } from "node:crypto";

const HEADER_NAMES = [
  ["traceparent", "tracestate", "request-id", "correlation-id", "tenant", "region"],
  ["service", "host", "schema", "source", "user", "session"],
].flat();
/** The records take their headers from this many sets, so that the input needs little memory. */
const HEADER_SETS = 1000;
const ID_CHARACTERS = 16;
const WORDS = "the order was paid by card and leaves our store with the next van ".repeat(4);

export interface InputRecord {
  /** A text that only this record has. It is part of the key and of the value. */
  readonly id: string;
  readonly key: string;
  /** A line of JSON with about 220 bytes. */
  readonly value: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface InputShape {
  readonly seed: number;
  readonly records: number;
  /** Whether each record has twelve headers. With "same", all records have the same values. */
  readonly headers?: "varied" | "same" | undefined;
}

/** Returns random texts, which depend only on the arguments. */
function randomIds(seed: number, purpose: string, count: number): readonly string[] {
  const bytes = ID_CHARACTERS / 2;
  const hash = createHash("shake256", { outputLength: count * bytes });
  const random = hash.update(`${purpose} ${seed}`).digest();
  return Array.from({ length: count }, (_, at) =>
    random.toString("hex", at * bytes, (at + 1) * bytes),
  );
}

/** Returns `count` random offsets of the input. */
export function randomOffsets({ seed, records }: InputShape, count: number): readonly number[] {
  return randomIds(seed, "offsets", count).map((id) => Number.parseInt(id.slice(8), 16) % records);
}

export function inputRecords({ seed, records, headers }: InputShape): readonly InputRecord[] {
  const sets = randomIds(seed, "headers", headers === "varied" ? HEADER_SETS : 1).map((id) =>
    Object.fromEntries(HEADER_NAMES.map((name, at) => [name, `${id}-${at}`])),
  );

  return randomIds(seed, "records", records).map((id, at) => {
    const start = id.charCodeAt(0) % 32;
    const message = WORDS.slice(start, start + 130 + (id.charCodeAt(1) % 32));
    const value = JSON.stringify({ id, number: at, level: "info", message });
    return { id, key: `key-${id}`, value, ...(headers && { headers: sets[at % sets.length] }) };
  }) as InputRecord[];
}

/**
 * @throws Error unless there is a line for each record, in their order, with the id of the record
 * and the value of its last header
 */
export function expectRecords(lines: readonly string[], records: readonly InputRecord[]): void {
  if (lines.length !== records.length) {
    throw new Error(`there are ${lines.length} records instead of ${records.length}`);
  }

  for (const [at, { id, headers }] of records.entries()) {
    const line = lines[at] ?? "";
    if (line.includes(id) && line.includes(headers?.["session"] ?? "")) continue;
    throw new Error(`record ${at} should have the id ${id} and its headers, but is: ${line}`);
  }
}
