import { expect, it } from "vitest";
import { jsonLine } from "../../../src/common/text/json-line.ts";
import { recordText } from "../../../src/service/http/record-text.ts";

const PLACE = { offset: 7, term: 1, index: 9, timestamp: 5 };
const PRODUCER = { producerId: 0, producerEpoch: 0, producerSequence: 0 };
const KEY = ',"value":null';

function partsOf(value: Buffer): string[] {
  const headers = [{ name: "value", value: Buffer.from("h") }];
  return [...recordText({ ...PLACE, ...PRODUCER, key: Buffer.from(KEY), value, headers }, 2)];
}

function lineWith(value: unknown): string {
  return jsonLine({ partition: 2, ...PLACE, key: KEY, value, headers: { value: "h" } });
}

it.each([0, 1, 2, 3])("cuts a large text between its characters, after %i bytes", (shift) => {
  const value = `\ufeff${"x".repeat(shift)}${"😀".repeat(20_000)}${'é"\u2028\n'.repeat(9000)}`;

  const parts = partsOf(Buffer.from(value));

  expect(parts.join("") === lineWith(value)).toBe(true);
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(64 << 10);
});

it.each([100_000, 100_001, 100_002])("cuts %i bytes that are no text into one base64", (bytes) => {
  const value = Buffer.alloc(bytes, Buffer.of(255, 1, 2, 3, 4));

  const parts = partsOf(value);

  expect(parts.join("") === lineWith({ base64: value.toString("base64") })).toBe(true);
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(64 << 10);
});
