import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { MAX_RECEIVED_NUMBER } from "../../src/common/limits.ts";
import type { AppendEntries } from "../../src/raft/messages.ts";
import {
  AppendEntriesEncoder,
  fromAppendEntriesRequest,
} from "../../src/transport/append-entries-codec.ts";
import { unpackLogBatch } from "../../src/transport/log-batch-codec.ts";
import { encodeAppendEntries } from "../../src/wire/codecs/append-entries.ts";
import { accept } from "../../src/wire/call-network.ts";
import { RAFT_PROTO, raftService, stockService } from "../../src/wire/protos.ts";
import { withoutDefaults } from "../wire/codecs/corrupt-messages.ts";

const safeInteger = fc.nat({ max: MAX_RECEIVED_NUMBER });
const chunks = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 4 });

const anyMessage: fc.Arbitrary<AppendEntries> = fc.record({
  type: fc.constant("AppendEntries" as const),
  term: safeInteger.map(Term),
  leaderId: fc.string({ unit: "grapheme" }),
  prevLogIndex: safeInteger.map(LogIndex),
  prevLogTerm: safeInteger.map(Term),
  entries: fc.constant([]),
  leaderCommit: safeInteger.map(LogIndex),
  readRound: safeInteger,
});

describe("an encoded AppendEntries", () => {
  it("is the message of protobufjs", async () => {
    const stock = stockService(RAFT_PROTO, "balsa.raft.v1.Raft")["AppendEntries"];

    await fc.assert(
      fc.property(
        anyMessage,
        chunks,
        fc.nat(),
        safeInteger,
        (message, frames, prevChain, clockMs) => {
          const { term, leaderId, prevLogIndex, prevLogTerm, leaderCommit, readRound } = message;
          const numbers = { term, prevLogIndex, prevLogTerm, prevChain, leaderCommit, readRound };
          const all = Buffer.concat(frames);

          const request = { ...numbers, leaderId, frames: all, logTimeMs: clockMs };

          const encoded = encodeAppendEntries(message, frames, prevChain, clockMs);
          expect(withoutDefaults(stock, "request", encoded)).toEqual(
            stock.requestSerialize(request),
          );
        },
      ),
    );
  });

  it("is decoded without copying its frames", async () => {
    const { requestDeserialize } = raftService().AppendEntries;
    await fc.assert(
      fc.property(
        anyMessage,
        chunks,
        fc.nat(),
        safeInteger,
        (message, frames, prevChain, clockMs) => {
          const bytes = encodeAppendEntries(message, frames, prevChain, clockMs);
          const back = fromAppendEntriesRequest(accept(requestDeserialize(bytes)));
          expect(back.message).toEqual(message);
          expect(back.prevChain).toBe(prevChain);
          expect(back.clockMs ?? 0).toBe(clockMs);
          expect(back.frames.length).toBeLessThanOrEqual(1);
          expect(Buffer.concat(back.frames).equals(Buffer.concat(frames))).toBe(true);
          for (const frame of back.frames) expect(frame.buffer).toBe(bytes.buffer);
        },
      ),
    );
  });
});

describe("the messages of one leader", () => {
  const message: AppendEntries = {
    type: "AppendEntries",
    term: Term(2),
    leaderId: "n1",
    prevLogIndex: LogIndex(7),
    prevLogTerm: Term(1),
    entries: [],
    leaderCommit: LogIndex(6),
    readRound: 3,
  };
  const frames = [Buffer.from("frame")];

  it("are encoded once when they are equal", () => {
    const encoder = new AppendEntriesEncoder();
    const first = encoder.encode({ message, frames, prevChain: 9 }, message);
    const again = { message: { ...message }, frames: [frames[0]?.subarray() ?? EMPTY] };
    expect(encoder.encode({ ...again, prevChain: 9 }, again.message)).toBe(first);
    expect(first.equals(encodeAppendEntries(message, frames, 9))).toBe(true);
  });

  it.each([
    { term: Term(3) },
    { prevLogIndex: LogIndex(8) },
    { prevLogTerm: Term(2) },
    { leaderCommit: LogIndex(7) },
    { readRound: 4 },
  ])("are encoded again when one has %o", (different) => {
    const encoder = new AppendEntriesEncoder();
    encoder.encode({ message, frames, prevChain: 9 }, message);
    const other = { ...message, ...different };
    const bytes = encoder.encode({ message: other, frames, prevChain: 9 }, other);
    expect(bytes.equals(encodeAppendEntries(other, frames, 9))).toBe(true);
  });

  it("are encoded again for other frames and another chain", () => {
    const encoder = new AppendEntriesEncoder();
    for (const [sent, prevChain] of [
      [frames, 9],
      [frames, 10],
      [[Buffer.from("other")], 10],
      [[...frames, ...frames], 10],
      [[], 10],
    ] as const) {
      const bytes = encoder.encode({ message, frames: sent, prevChain }, message);
      expect(bytes.equals(encodeAppendEntries(message, sent, prevChain))).toBe(true);
    }
  });
});

const EMPTY = Buffer.alloc(0);

describe("a batch of the named logs", () => {
  it("may end with a large message, and not go on after it", () => {
    const head = { term: 1, leaderId: "n1", prevLogIndex: 0, prevLogTerm: 0 };
    const messageOf = (bytes: number) => ({
      logId: "1-0123456789abcdef",
      kind: "APPEND_ENTRIES_REQUEST" as const,
      callId: 0,
      body: encodeAppendEntries(
        { ...head, leaderCommit: 0, readRound: 0 },
        [Buffer.alloc(bytes)],
        0,
      ),
    });
    const messages = [256 << 10, 4 << 20, 100].map(messageOf);
    expect(unpackLogBatch({ messages }).map(({ kind }) => kind)).toEqual([
      "raft",
      "raft",
      "invalid",
    ]);
  });
});
