import { describe, expect, it } from "vitest";
import { LogIndex, Offset, Term } from "../../src/common/brand.ts";
import { encodeFrame } from "../../src/common/frame.ts";
import type { Membership } from "../../src/raft/types.ts";
import { decodeStateImage, encodeStateImage, LogState } from "../../src/statemachine/log-state.ts";
import { configurationIn, encodeMembers } from "../../src/statemachine/members.ts";

function member(nodeId: string) {
  return {
    nodeId,
    diskId: `d-${nodeId}`,
    peerAddress: `${nodeId}:1`,
    clientAddress: `${nodeId}:2`,
  };
}

const MEMBERS: Membership = {
  voters: ["n1", "n2"],
  outgoing: ["n1"],
  learners: ["n3"],
  nodes: ["n1", "n2", "n3"].map(member),
};

function frameOf(payload: Uint8Array, index = 5) {
  const stamp = {
    type: "config" as const,
    index: LogIndex(index),
    term: Term(1),
    baseOffset: Offset(0),
    segmentFirstIndex: LogIndex(1),
    timestamp: 1,
    recordCount: 0,
    producer: undefined,
  };
  return encodeFrame(stamp, payload, 0);
}

describe("an entry with members", () => {
  it("is decoded as it was encoded", () => {
    const configuration = configurationIn(frameOf(encodeMembers(MEMBERS)));
    expect(configuration).toEqual({ index: 5, membership: MEMBERS });
  });

  it("becomes part of the state and of every later checkpoint", () => {
    const state = new LogState();
    expect(state.configuration).toBeUndefined();
    state.apply(frameOf(encodeMembers(MEMBERS)));
    const image = decodeStateImage(encodeStateImage({ ...state.image(), clusterVersion: 2 }));
    const restored = LogState.restore(image, { index: LogIndex(7), nextOffset: Offset(0) });
    expect(restored.configuration).toEqual({ index: 5, membership: MEMBERS });
  });

  it("replaces the members of an earlier entry in the next checkpoint", () => {
    const state = new LogState();
    const later = { ...MEMBERS, outgoing: undefined };
    state.apply(frameOf(encodeMembers(MEMBERS)));
    state.apply(frameOf(encodeMembers(later), 6));
    expect(state.image().configuration).toEqual({ index: 6, membership: later });
  });

  it.each([
    ["no JSON", "{"],
    ["no members", "{}"],
    ["no voters", JSON.stringify({ ...MEMBERS, voters: [] })],
    ["a voter twice", JSON.stringify({ ...MEMBERS, voters: ["n1", "n1"] })],
    ["a voter that is a learner", JSON.stringify({ ...MEMBERS, learners: ["n1"] })],
    ["a member without a disk", JSON.stringify({ ...MEMBERS, nodes: [{ nodeId: "n1" }] })],
  ])("is refused with %s", (_what, payload) => {
    expect(() => configurationIn(frameOf(new TextEncoder().encode(payload)))).toThrow(
      expect.objectContaining({ code: "CORRUPT" }),
    );
  });
});
