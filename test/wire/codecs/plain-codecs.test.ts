import type { MethodDefinition } from "@grpc/grpc-js";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { MAX_RECEIVED_NUMBER } from "../../../src/common/limits.ts";
import type {
  AppendStreamRequest,
  AppendStreamResponse,
} from "../../../src/wire/messages/log-messages.ts";
import type { AppendEntriesResponse } from "../../../src/wire/messages/raft-messages.ts";
import { accept } from "../../../src/wire/call-network.ts";
import { LOG_PROTO, stockService, logService, RAFT_PROTO } from "../../../src/wire/protos.ts";
import {
  decodePlainRequest,
  decodePlainResponse,
  encodePlainRequest,
  encodePlainResponse,
} from "../../../src/wire/codecs/append-stream.ts";
import {
  decodePlainEntries,
  decodePlainResult,
  encodePlainResult,
} from "../../../src/wire/codecs/append-entries.ts";
import { mangled, stockAnswer, withoutDefaults } from "./corrupt-messages.ts";

type Call = MethodDefinition<object, object>;

const stock = stockService(LOG_PROTO, "balsa.log.v1.Log")["AppendStream"] as Call;
const stockEntries = stockService(RAFT_PROTO, "balsa.raft.v1.Raft")["AppendEntries"] as Call;

/** As large as numbers are taken that somebody counts on from. */
const readCounter = fc.integer({ min: 0, max: MAX_RECEIVED_NUMBER });

const request: fc.Arbitrary<AppendStreamRequest> = fc.record({
  open: fc.constant(null),
  appends: fc.array(
    fc.record({
      batch: fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
      recordCount: fc.nat(0xffff_ffff),
      sequence: readCounter,
      expectNextOffset: fc.option(readCounter, { nil: undefined, freq: 2 }),
      expectLastKeyOffset: fc.option(readCounter, { nil: undefined, freq: 2 }),
      expectNoKey: fc.option(fc.boolean(), { nil: undefined, freq: 2 }),
    }),
  ),
});

const column = fc.array(readCounter, { maxLength: 40 });
const response: fc.Arbitrary<AppendStreamResponse> = fc.record({
  opened: fc.constant(null),
  acks: fc.record({
    term: readCounter,
    sequences: column,
    offsets: column,
    indexes: column,
    duplicates: fc.constant([]),
  }),
  failures: fc.constant([]),
});

describe("a plain AppendStream request", () => {
  it("is encoded to the message of protobufjs, and decoded again", async () => {
    await fc.assert(
      fc.property(request, (message) => {
        const bytes = encodePlainRequest(message);
        expect(withoutDefaults(stock, "request", bytes)).toEqual(stock.requestSerialize(message));
        expect(decodePlainRequest(bytes as Buffer)).toEqual(message);
      }),
    );
  });

  it("is left to protobufjs when it opens a producer or has an invalid number", () => {
    const append = { batch: Buffer.from("b"), recordCount: 1, sequence: 2 };
    const open = { producerId: 1, producerEpoch: 2 };
    const opening = { open, appends: [append] };
    expect(encodePlainRequest(opening)).toBeUndefined();
    expect(decodePlainRequest(stock.requestSerialize(opening))).toBeUndefined();
    for (const wrong of [-1, 0.5, 2 ** 53, Number.NaN]) {
      expect(encodePlainRequest({ open: null, appends: [{ ...append, sequence: wrong }] })).toBe(
        undefined,
      );
    }
  });

  it("is decoded as protobufjs does, whatever bytes were changed", async () => {
    const encoded = request.map((message) => stock.requestSerialize(message));
    await fc.assert(
      fc.property(mangled(encoded), (bytes) => {
        const decoded = decodePlainRequest(bytes);
        if (decoded === undefined) return;
        expect(decoded).toEqual(stockAnswer(stock.requestDeserialize, bytes));
      }),
      { numRuns: 2000 },
    );
  });

  it("is what the service uses for a flood of appends", () => {
    const appends = [{ batch: Buffer.from("b"), recordCount: 1, sequence: 2 }];
    const { AppendStream } = logService();
    const bytes = AppendStream.requestSerialize({ open: null, appends });
    expect(accept(AppendStream.requestDeserialize(bytes)).appends).toEqual(appends);
  });
});

describe("a plain AppendStream response", () => {
  it("is encoded to the message of protobufjs, and decoded again", async () => {
    await fc.assert(
      fc.property(response, (message) => {
        const bytes = encodePlainResponse(message);
        expect(withoutDefaults(stock, "response", bytes)).toEqual(stock.responseSerialize(message));
        expect(decodePlainResponse(bytes as Buffer)).toEqual(message);
      }),
    );
  });

  it("is left to protobufjs when it has more than new acknowledgements", () => {
    const opened = { term: 1, barrier: 2, leaderId: "n1" };
    const acks = { term: 1, sequences: [1], offsets: [2], indexes: [3], duplicates: [] };
    const repeated = { ...acks, duplicates: [1] };
    for (const message of [
      { opened, acks, failures: [] },
      { opened: null, acks: repeated, failures: [] },
    ]) {
      expect(encodePlainResponse(message)).toBeUndefined();
      expect(decodePlainResponse(stock.responseSerialize(message))).toBeUndefined();
    }
  });

  it("is decoded as protobufjs does, whatever bytes were changed", async () => {
    const encoded = response.map((message) => stock.responseSerialize(message));
    await fc.assert(
      fc.property(mangled(encoded), (bytes) => {
        const decoded = decodePlainResponse(bytes);
        if (decoded === undefined) return;
        expect(decoded).toEqual(stockAnswer(stock.responseDeserialize, bytes));
      }),
      { numRuns: 2000 },
    );
  });
});

describe("a plain AppendEntries request", () => {
  const message = fc.record({
    term: readCounter,
    leaderId: fc.string({ unit: "grapheme" }),
    prevLogIndex: readCounter,
    prevLogTerm: readCounter,
    prevChain: fc.nat(0xffff_ffff),
    leaderCommit: readCounter,
    readRound: readCounter,
    frames: fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes)),
    logTimeMs: readCounter,
  });

  it("is decoded as protobufjs does", async () => {
    await fc.assert(
      fc.property(message, (sent) => {
        const bytes = stockEntries.requestSerialize(sent);
        expect(decodePlainEntries(bytes)).toEqual({ ...sent, traced: [] });
      }),
    );
  });

  it("is decoded as protobufjs does, whatever bytes were changed", async () => {
    const encoded = message.map((sent) => stockEntries.requestSerialize(sent));
    await fc.assert(
      fc.property(mangled(encoded), (bytes) => {
        const decoded = decodePlainEntries(bytes);
        if (decoded === undefined) return;
        expect(decoded).toEqual(stockAnswer(stockEntries.requestDeserialize, bytes));
      }),
      { numRuns: 2000 },
    );
  });

  it("is left to protobufjs when entries are traced", () => {
    const traced = [{ index: 1, traceparent: "00-1-2-01" }];
    expect(decodePlainEntries(stockEntries.requestSerialize({ traced }))).toBeUndefined();
  });
});

describe("a plain AppendEntries response", () => {
  const result: fc.Arbitrary<AppendEntriesResponse> = fc.record({
    term: readCounter,
    matchIndex: readCounter,
    readRound: readCounter,
    conflict: fc.constant(null),
    diskLow: fc.boolean(),
    wallMs: readCounter,
    readersWait: fc.option(fc.boolean(), { nil: undefined }),
  });

  it("is encoded to the message of protobufjs, and decoded again", async () => {
    await fc.assert(
      fc.property(result, (message) => {
        const bytes = encodePlainResult(message);
        expect(withoutDefaults(stockEntries, "response", bytes)).toEqual(
          stockEntries.responseSerialize(message),
        );
        expect(decodePlainResult(bytes as Buffer)).toEqual(message);
      }),
    );
  });

  it("is decoded as protobufjs does, whatever bytes were changed", async () => {
    const encoded = result.map((message) => stockEntries.responseSerialize(message));
    await fc.assert(
      fc.property(mangled(encoded), (bytes) => {
        const decoded = decodePlainResult(bytes);
        if (decoded === undefined) return;
        expect(decoded).toEqual(stockAnswer(stockEntries.responseDeserialize, bytes));
      }),
      { numRuns: 2000 },
    );
  });

  it("is left to protobufjs when it reports a conflict or a corrupt entry", () => {
    const plain = {
      term: 1,
      matchIndex: 2,
      readRound: 3,
      conflict: null,
      diskLow: false,
      wallMs: 4,
    };
    const conflict = { prevLogIndex: 1, conflictIndex: 1 };
    for (const message of [
      { ...plain, conflict },
      { ...plain, firstFaulty: 1 },
    ]) {
      expect(encodePlainResult(message)).toBeUndefined();
      expect(decodePlainResult(stockEntries.responseSerialize(message))).toBeUndefined();
    }
  });
});
