import { describe, expect, it } from "vitest";
import { encodeInputs, plainValues } from "../src/client/record.ts";
import { Offset } from "../src/common/brand.ts";
import { MAX_RECORD_HEADERS } from "../src/common/limits.ts";
import { copyOf, KeptRecords } from "../src/features/queues/kept-records.ts";
import { checkBatch } from "../src/service/append.ts";
import { MAX_READ_BYTES } from "../src/service/context.ts";
import { frameBytes, recordPages } from "../src/service/read.ts";
import { outcomeOf } from "../src/service/work-options.ts";
import type { LogRecord } from "../src/wire/messages/log-messages.ts";
import { countRecords, encodeRecordBatch } from "../src/wire/records/record-batch.ts";
import { SmallCluster } from "./support/small-cluster.ts";

const namesOf = (count: number) => Array.from({ length: count }, (_, at) => at.toString(36));
const objectOf = (count: number) => Object.fromEntries(namesOf(count).map((name) => [name, ""]));

function batchOf(headerCount: number, recordCount = 1): Buffer {
  const headers = namesOf(headerCount).map((name) => ({ name, value: "" }));
  const record = { key: undefined, value: Buffer.from("v"), headers };
  return encodeRecordBatch(Array.from({ length: recordCount }, () => record));
}

describe("A new record", () => {
  const id = { offset: 0, attempt: 1, dead: false };

  it.each<[string, (count: number) => unknown]>([
    ["the library", (n) => encodeInputs([{ value: "v", headers: objectOf(n) }], plainValues)],
    ["a node", (n) => checkBatch(batchOf(n), 1, 0)],
    ["a queue, as a result", (n) => outcomeOf({ id, results: batchOf(n) })],
  ])("may reach the limit of headers, and is refused above it by %s", (_door, append) => {
    expect(() => append(MAX_RECORD_HEADERS)).not.toThrow();
    expect(() => append(MAX_RECORD_HEADERS + 1)).toThrow(
      expect.objectContaining({
        code: "RECORD_TOO_LARGE",
        message: expect.stringContaining("has more than 1024 headers"),
      }),
    );
  });
});

describe("A stored record with many headers", () => {
  it("is accepted by a follower", () => {
    expect(countRecords(batchOf(MAX_RECORD_HEADERS + 1))).toBe(1);
  });

  it("counts what it takes in a page of a reader, and in a queue", async () => {
    const cluster = await SmallCluster.started(1, {}, { nodes: 1, segmentBytes: 1 << 20 });
    const { proposals, reader } = (await cluster.leadingLog()).replica();
    const batch = { payload: batchOf(20_000, 2), recordCount: 2, producer: undefined };
    await cluster.result(new Promise((settle) => proposals.append(batch, settle)));
    const answer = await cluster.result(reader.read(Offset(0), MAX_READ_BYTES, "local"));

    const pages = [...recordPages(frameBytes(answer), Offset(0), MAX_READ_BYTES)];
    const record = pages[0]?.records[0] as LogRecord;
    const [decoded, copied] = [new KeptRecords(), new KeptRecords()];
    decoded.add(record);
    copied.add(copyOf(record));

    expect(pages.map(({ records }) => records[0]?.headers.length)).toEqual([20_000, 20_000]);
    expect(pages[0]?.heldBytes).toBeGreaterThan(3e6);
    expect([decoded.bytes >= 1 << 20, copied.bytes >= 1 << 20]).toEqual([true, false]);
  });
});
