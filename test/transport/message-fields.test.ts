import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import type { Message } from "../../src/raft/messages.ts";
import type { PeerMessage } from "../../src/transport/peer-transport.ts";
import {
  alone,
  appendEntries,
  appendResult,
  identityOf,
  requestVote,
  TestPeers,
  voteResult,
} from "./peers.ts";
import { RecordingHandler } from "./recording-handler.ts";

/**
 * The simulator passes messages as objects, so it cannot notice a field that a codec drops. This
 * type demands each field, except one that the receiver reads from the frames.
 */
type FullMessages = { [M in Message as M["type"]]: Required<Omit<M, "configurations">> };

const term = Term(3);
const FULL: FullMessages = {
  RequestVote: { ...requestVote("n1", 3, true), configurationIndex: LogIndex(6), transfer: true },
  RequestVoteResult: voteResult(3, true, true),
  AppendEntries: appendEntries("n1", 7),
  AppendEntriesResult: {
    ...appendResult(11),
    conflict: { prevLogIndex: LogIndex(9), conflictTerm: Term(2), conflictIndex: LogIndex(5) },
    firstFaulty: LogIndex(8),
    readersWait: true,
    unfitness: 1,
  },
  TimeoutNow: { type: "TimeoutNow", term },
  ReadIndex: { type: "ReadIndex", term, requestId: 9 },
  ReadIndexResult: { type: "ReadIndexResult", term, requestId: 9, readIndex: LogIndex(4) },
};

const ENTRIES: Required<PeerMessage> = {
  message: FULL.AppendEntries,
  frames: [Buffer.from("frames")],
  prevChain: 12,
  clockMs: 13,
  traced: [{ index: 8, traceparent: "00-1" }],
};

describe.each([
  ["the default log", undefined],
  ["a named log", "1-0000000000000001"],
])("the messages of %s", (_, logId) => {
  async function start(peers: TestPeers, nodeId: string) {
    const peer = await peers.start(nodeId);
    if (logId === undefined) return peer;

    const handler = new RecordingHandler(identityOf(nodeId));
    return { nodeId, handler, transport: peer.transport.openLog(logId, handler) };
  }

  it("arrive with every field", async () => {
    await using peers = new TestPeers("n1", "n2");
    const [n1, n2] = [await start(peers, "n1"), await start(peers, "n2")];

    for (const [from, to, message] of [
      [n1, n2, ENTRIES],
      [n2, n1, { ...alone(FULL.AppendEntriesResult), clockMs: 14 }],
      [n1, n2, alone(FULL.RequestVote)],
      [n2, n1, { ...alone(FULL.RequestVoteResult), clockMs: 15 }],
      [n1, n2, alone(FULL.ReadIndex)],
      [n2, n1, alone(FULL.ReadIndexResult)],
      [n1, n2, alone(FULL.TimeoutNow)],
    ] as const) {
      from.transport.send(to.nodeId, message);
      await to.handler.until(() => to.handler.messages.length > 0);
      expect(to.handler.messages.splice(0)).toEqual([{ from: from.nodeId, message }]);
    }
  });
});
