import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { MAX_RECEIVED_NUMBER } from "../../../src/common/limits.ts";
import { accept } from "../../../src/wire/call-network.ts";
import {
  decodePlainJobs,
  decodePlainOutcomes,
  encodePlainJobs,
  encodePlainOutcomes,
} from "../../../src/wire/codecs/work.ts";
import { LOG_PROTO, logService, stockService } from "../../../src/wire/protos.ts";
import { rounds, SEED } from "../../support/seed.ts";
import { samplesOf } from "../samples.ts";
import { mangled, stockAnswer, withoutDefaults } from "./corrupt-messages.ts";

const stock = stockService(LOG_PROTO, "balsa.log.v1.Log")["Work"];

const counter = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: MAX_RECEIVED_NUMBER }));
const uint32 = fc.oneof(fc.nat(300), fc.nat(0xffff_ffff));
const bytes = fc
  .oneof(fc.uint8Array(), fc.uint8Array({ maxLength: 200, size: "max" }))
  .map((array) => Buffer.from(array));
const few = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 3 });
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 3 });

const text = fc.string({ unit: "grapheme" });
const id = fc.record({ offset: counter, attempt: uint32, dead: fc.boolean() });

const request = fc.record({
  join: fc.constant(null),
  outcomes: few(
    fc.record({ id, error: text, results: bytes }, { requiredKeys: ["id", "results"] }),
  ),
  stop: fc.boolean(),
});

function recordWith(createTime: fc.Arbitrary<number | undefined>) {
  return fc.record({
    offset: counter,
    term: counter,
    timestamp: counter,
    key: optional(bytes),
    value: optional(bytes),
    headers: few(fc.record({ name: text, value: bytes })),
    producerId: fc.maxSafeNat(),
    producerEpoch: uint32,
    producerSequence: counter,
    index: counter,
    createTime,
  });
}

function responseWith(createTime: fc.Arbitrary<number | undefined>) {
  const record = recordWith(createTime);
  return fc.record({
    joined: fc.constant(null),
    closed: few(id),
    taken: fc.constant([]),
    jobs: few(fc.record({ id, record, lastError: text })),
  });
}

const CODECS = [
  {
    name: "request",
    messages: request,
    encode: encodePlainOutcomes,
    decode: decodePlainOutcomes,
  },
  {
    name: "response",
    messages: responseWith(fc.constant(undefined)),
    encode: encodePlainJobs,
    decode: decodePlainJobs,
  },
];

describe.each(CODECS)("A plain $name of Work", ({ decode, encode, messages, name }) => {
  const [serialize, deserialize] = [stock[`${name}Serialize`], stock[`${name}Deserialize`]];

  it("is encoded to the message of protobufjs, and decoded as protobufjs does", async () => {
    const property = fc.property(messages, (message) => {
      const encoded = encode(message);
      expect(withoutDefaults(stock, name, encoded)).toEqual(serialize(message));
      expect(decode(encoded)).toEqual(deserialize(encoded));
    });

    await fc.assert(property, { seed: SEED, numRuns: rounds(200) });
  });

  it("is decoded as protobufjs does, or left to it, whatever bytes were changed", async () => {
    let decodedCount = 0;
    const property = fc.property(mangled(messages.map(encode)), (bytes) => {
      const decoded = decode(bytes);
      if (decoded === undefined) return;
      decodedCount++;
      expect(decoded).toEqual(stockAnswer(deserialize, bytes));
    });

    await fc.assert(property, { seed: SEED, numRuns: rounds(2000) });
    expect(decodedCount).toBeGreaterThan(50);
  });

  it("loses no field of the schema, whichever one is set besides the plain ones", async () => {
    const { Work } = logService();
    const full = samplesOf(LOG_PROTO, "Work")[name];
    const list = name === "request" ? "outcomes" : "jobs";
    const [plain] = await fc.sample(
      messages.filter((message) => message[list].length > 0),
      { seed: SEED, numRuns: 1 },
    );
    const [item] = plain[list];
    const withEach = (base: object, more: object = {}) =>
      Object.entries(more).map(([field, value]) => ({ ...base, [field]: value }));

    const [fullItem] = full[list];
    const records = withEach(item.record, fullItem.record).map((record) => ({ ...item, record }));
    const items = [...withEach(item, fullItem), ...records];
    const lists = items.map((one) => ({ ...plain, [list]: [one] }));
    for (const message of [...withEach(plain, full), ...lists]) {
      const encoded = Work[`${name}Serialize`](message);
      expect(withoutDefaults(stock, name, encoded)).toEqual(serialize(message));
      expect(accept(Work[`${name}Deserialize`](encoded))).toEqual(deserialize(encoded));
    }
  });
});

it("A job with the time of its producer is encoded to the message of protobufjs", async () => {
  const times = fc.integer({ min: -(2 ** 51), max: 2 ** 51 });
  const property = fc.property(responseWith(times), (message) => {
    const encoded = encodePlainJobs(message);
    expect(withoutDefaults(stock, "response", encoded)).toEqual(stock.responseSerialize(message));
  });

  await fc.assert(property, { seed: SEED, numRuns: rounds(100) });
});

it("An outcome with a number that protobufjs would change is left to protobufjs", () => {
  for (const wrong of [{ offset: -1 }, { offset: 0.5 }, { attempt: 2 ** 32 }]) {
    const outcome = { id: { offset: 1, attempt: 1, dead: false, ...wrong }, results: Buffer.of() };
    expect(encodePlainOutcomes({ join: null, outcomes: [outcome], stop: false })).toBeUndefined();
  }
});

it("The records of a read, a tail and a get are encoded to the message of protobufjs", async () => {
  const stockCalls = stockService(LOG_PROTO, "balsa.log.v1.Log");
  const record = recordWith(optional(fc.integer({ min: -(2 ** 50), max: 2 ** 50 })));
  const property = fc.property(few(record), counter, (records, highWatermark) => {
    const ends = { highWatermark, logStartOffset: 1, compactedTo: 2, nextOffset: 3 };
    const answer = { ...ends, records, record: records[0] ?? null, frames: Buffer.alloc(0) };
    for (const call of ["Read", "ReadStream", "Tail", "Get", "GetStream"] as const) {
      const expected = stockCalls[call]?.responseSerialize(answer);
      const encoded = logService()[call].responseSerialize(answer);
      expect(withoutDefaults(stockCalls[call], "response", encoded)).toEqual(expected);
    }
  });

  await fc.assert(property, { seed: SEED, numRuns: rounds(50) });
});
