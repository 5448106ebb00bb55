import { describe, expect, it } from "vitest";
import { LogIndex } from "../../src/common/brand.ts";
import { Progress } from "../../src/raft/progress.ts";
import { ENTRY_BYTES, raftConfig } from "./support/raft-config.ts";
import { appended } from "./support/solo.ts";

const at = LogIndex;
const CONFIG = raftConfig("n1", ["n1", "n2"], {
  maxInflightMessages: 3,
  maxInflightBytes: 30 * ENTRY_BYTES,
  maxAppendEntriesBytes: 10 * ENTRY_BYTES,
});

/** A follower of which nothing is known, of a log that ends before 11. */
function probing(): Progress {
  return new Progress(at(11), 0, at(1));
}

function send(follower: Progress, last: number, entries = 1): void {
  follower.sendStarted();
  follower.sent(at(last), entries * ENTRY_BYTES, 0);
}

function replicating(): Progress {
  const follower = probing();
  follower.matched(at(10), 0);
  return follower;
}

function picture({ state, matchIndex, nextIndex, inflightMessages }: Progress) {
  return [state, matchIndex, nextIndex, inflightMessages];
}

describe("a follower that is probed", () => {
  it("gets one message, and the next one after its answer", () => {
    const follower = probing();
    expect(follower.room(CONFIG)).toBe(10 * ENTRY_BYTES);
    send(follower, 12);
    expect(follower.room(CONFIG)).toBe(0);
    follower.resume();
    expect(follower.room(CONFIG)).toBe(0);
  });

  it("gets no further entries until it has acknowledged those of the probe", () => {
    const follower = probing();
    send(follower, 12, 2);
    // This answers a heartbeat: the entries may have been sent while the follower was down.
    follower.matched(at(10), 0);
    follower.resume();
    expect(follower.room(CONFIG)).toBe(0);
    follower.matched(at(12), 0);
    expect(follower.room(CONFIG)).toBe(10 * ENTRY_BYTES);
  });

  it("replicates after a match; the probe's own entries count as sent", () => {
    const follower = probing();
    send(follower, 12);
    follower.matched(at(10), 0);
    expect(picture(follower)).toEqual(["replicate", 10, 13, 1]);
    follower.matched(at(12), 0);
    expect(picture(follower)).toEqual(["replicate", 12, 13, 0]);
  });

  it("replicates from its last stored entry when that is before the requested one", () => {
    const follower = probing();
    send(follower, 12);
    follower.matched(at(4), 0);
    expect(picture(follower)).toEqual(["replicate", 4, 5, 0]);
  });

  it("is probed at the index that its rejection names", () => {
    const follower = probing();
    send(follower, 12);
    expect(follower.isFresh(at(10))).toBe(true);
    follower.probeAt(at(5));
    expect(picture(follower)).toEqual(["probe", 0, 5, 0]);
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
    expect(follower.isFresh(at(10))).toBe(false);
  });

  it("ignores a rejection of an index that is not being probed", () => {
    const follower = probing();
    expect(follower.isFresh(at(5))).toBe(false);
    expect(follower.wantsSnapshot).toBe(false);
  });

  it("does not replicate because of a late answer that matches less than an earlier one", () => {
    const follower = replicating();
    follower.streamClosed();
    follower.matched(at(4), 0);
    expect(picture(follower)).toEqual(["probe", 10, 11, 0]);
  });

  it("gets the same probe with the next heartbeat when its stream closes", () => {
    const follower = probing();
    send(follower, 12);
    follower.streamClosed();
    expect(picture(follower)).toEqual(["probe", 0, 11, 0]);
    expect(follower.room(CONFIG)).toBe(0);
    follower.resume();
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
  });
});

describe("a follower that replicates", () => {
  it("gets messages without answering until the window of messages is full", () => {
    const follower = replicating();
    for (const last of [11, 12, 13]) send(follower, last);
    expect(picture(follower)).toEqual(["replicate", 10, 14, 3]);
    expect(follower.room(CONFIG)).toBe(0);
    follower.matched(at(12), 0);
    expect(follower.inflightMessages).toBe(1);
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
  });

  it("gets no more bytes than the window has room for", () => {
    const follower = replicating();
    send(follower, 35, 25);
    expect(follower.room(CONFIG)).toBe(5 * ENTRY_BYTES);
    send(follower, 65, 30);
    expect(follower.room(CONFIG)).toBe(0);
  });

  it("has one pending sendEntries at a time", () => {
    const follower = replicating();
    follower.sendStarted();
    expect(follower.room(CONFIG)).toBe(0);
    expect(() => follower.sendStarted()).toThrow("one sendEntries at a time");
  });

  it("waits for a heartbeat when nothing could be sent", () => {
    const follower = replicating();
    follower.sendStarted();
    follower.sent(at(10), 0, 0);
    expect(picture(follower)).toEqual(["replicate", 10, 11, 0]);
    expect(follower.room(CONFIG)).toBe(0);
    follower.resume();
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
  });

  it("is probed after a rejection, never below its match", () => {
    const follower = replicating();
    for (const last of [11, 12]) send(follower, last);
    expect(follower.isFresh(at(10))).toBe(false);
    expect([11, 12, 13].map((index) => follower.isFresh(at(index)))).toEqual([true, true, false]);
    follower.probeAt(at(3));
    expect(picture(follower)).toEqual(["probe", 10, 11, 0]);
  });

  it("is probed after its match when its stream closes", () => {
    const follower = replicating();
    for (const last of [11, 12]) send(follower, last);
    follower.streamClosed();
    expect(picture(follower)).toEqual(["probe", 10, 11, 0]);
  });

  it("gets entries again with a heartbeat although earlier ones are in flight", () => {
    const follower = replicating();
    send(follower, 11);
    follower.sendStarted();
    follower.sent(at(11), 0, 0);
    expect(follower.room(CONFIG)).toBe(0);
    follower.resume();
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
  });

  it("has its match recorded with the read round in which it first reported it", () => {
    const follower = probing();
    follower.matched(at(10), 3);
    follower.matched(at(10), 5);
    expect(follower.matchRound).toBe(3);
  });

  it("keeps nextIndex above its match when a late answer arrives", () => {
    const follower = replicating();
    for (const last of [11, 12, 13]) send(follower, last);
    follower.streamClosed();
    follower.matched(at(11), 0);
    expect(picture(follower)).toEqual(["replicate", 11, 12, 0]);
    follower.matched(at(13), 0);
    expect(picture(follower)).toEqual(["replicate", 13, 14, 0]);
  });

  it("ignores a report of frames that were sent before the probe moved", () => {
    const follower = replicating();
    follower.sendStarted();
    follower.matched(at(10), 0);
    follower.probeAt(at(11));
    follower.matched(at(12), 0);
    follower.sent(at(15), ENTRY_BYTES, 0);
    expect(picture(follower)).toEqual(["replicate", 12, 13, 0]);
  });
});

describe("a follower whose disk is nearly full", () => {
  const answer = (diskLow: boolean) => ({ ...appended(1, 10), diskLow });

  it("counts the bytes that were sent to it since then", () => {
    const follower = replicating();
    send(follower, 11);
    follower.answered(0, answer(true));
    expect(follower.bytesSentWhileFull).toBe(0);
    send(follower, 12);
    expect(follower.bytesSentWhileFull).toBe(ENTRY_BYTES);
    follower.answered(0, answer(false));
    expect(follower.bytesSentWhileFull).toBe(0);
  });
});

describe("a follower with a corrupt entry from before the leader's log", () => {
  /** It has acknowledged 30 entries, and the leader's log begins with entry 21. */
  function corrupt(): Progress {
    const follower = new Progress(at(31), 0, at(21));
    follower.matched(at(30), 0);
    follower.corruptFrom(at(5));
    return follower;
  }

  it("needs a snapshot, which the next heartbeat requests", () => {
    const follower = corrupt();
    expect(picture(follower)).toEqual(["snapshot", 30, 31, 0]);
    expect(follower.wantsSnapshot).toBe(false);
    follower.resume();
    expect(follower.wantsSnapshot).toBe(true);
    follower.corruptFrom(at(5));
    expect(follower.wantsSnapshot).toBe(true);
  });

  it("replicates when it has installed one, although that ends before its earlier match", () => {
    const follower = corrupt();
    follower.matched(at(25), 0);
    expect(picture(follower)).toEqual(["replicate", 30, 31, 0]);
  });

  it("needs a snapshot as soon as the leader's log begins after that entry", () => {
    const follower = replicating();
    follower.corruptFrom(at(5));
    expect(follower.state).toBe("replicate");
    follower.logBegins(at(9));
    expect(follower.state).toBe("snapshot");
  });
});

/** A leader whose log begins with entry 21. */
describe("a follower that lacks entries from before the log", () => {
  /** It has acknowledged 5 entries. */
  function inNeed(): Progress {
    const follower = new Progress(at(30), 0, at(21));
    follower.matched(at(5), 0);
    follower.probeAt(at(6));
    return follower;
  }

  it("needs a snapshot when it lacks the entry before the log", () => {
    const follower = inNeed();
    expect(picture(follower)).toEqual(["snapshot", 5, 21, 0]);
    expect(follower.wantsSnapshot).toBe(true);
  });

  it("is probed at the log's beginning when the logs may agree there", () => {
    const follower = new Progress(at(30), 0, at(21));
    follower.probeAt(at(21));
    expect(picture(follower)).toEqual(["probe", 0, 21, 0]);
  });

  it("gets one transfer at a time", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.resume();
    expect(follower.wantsSnapshot).toBe(false);
    expect(() => follower.snapshotStarted()).toThrow("one transfer");
  });

  it("gets another transfer with the next heartbeat when the first has failed", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.snapshotSent(undefined);
    expect(follower.wantsSnapshot).toBe(false);
    follower.resume();
    expect(follower.wantsSnapshot).toBe(true);
  });

  it("is probed after the snapshot with the next heartbeat", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.snapshotSent(at(25));
    expect(picture(follower)).toEqual(["probe", 5, 26, 0]);
    expect(follower.room(CONFIG)).toBe(0);
  });

  it("needs a newer snapshot when the log now begins after this one", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.logBegins(at(41));
    follower.snapshotSent(at(25));
    expect(picture(follower)).toEqual(["snapshot", 5, 41, 0]);
    follower.resume();
    expect(follower.wantsSnapshot).toBe(true);
  });

  it("does not get a transfer sooner when the log is truncated again", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.snapshotSent(undefined);
    follower.logBegins(at(41));
    expect(follower.wantsSnapshot).toBe(false);
  });

  it("is not probed again when a transfer ends that it no longer needed", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.matched(at(20), 0);
    send(follower, 22);
    follower.snapshotSent(at(25));
    expect(picture(follower)).toEqual(["replicate", 20, 23, 1]);
  });

  it("has nothing in flight when frames were requested before it needed a snapshot", () => {
    const follower = new Progress(at(21), 0, at(21));
    follower.sendStarted();
    follower.probeAt(at(6));
    follower.sent(at(25), 100, 0);
    expect(picture(follower)).toEqual(["snapshot", 0, 21, 0]);
  });

  it("replicates if its first match is the entry before the log", () => {
    const follower = new Progress(at(30), 0, at(21));
    follower.matched(at(20), 0);
    expect(picture(follower)).toEqual(["replicate", 20, 21, 0]);
  });

  it("does not change after a rejection", () => {
    expect(inNeed().isFresh(at(20))).toBe(false);
  });

  it("replicates as soon as it matches at the log's beginning", () => {
    const follower = inNeed();
    follower.matched(at(19), 0);
    expect(picture(follower)).toEqual(["snapshot", 19, 21, 0]);
    follower.matched(at(20), 0);
    expect(picture(follower)).toEqual(["replicate", 20, 21, 0]);
    expect(follower.room(CONFIG)).toBeGreaterThan(0);
  });

  it("is probed when its stream closes, and gets no second transfer beside the first", () => {
    const follower = inNeed();
    follower.snapshotStarted();
    follower.streamClosed();
    expect(picture(follower)).toEqual(["probe", 5, 21, 0]);
    follower.probeAt(at(6));
    expect(follower.wantsSnapshot).toBe(false);
    follower.snapshotSent(undefined);
    follower.resume();
    expect(follower.wantsSnapshot).toBe(true);
  });

  it("is never probed below the log because of a late answer", () => {
    const follower = new Progress(at(30), 0, at(21));
    follower.matched(at(9), 0);
    expect(picture(follower)).toEqual(["probe", 9, 30, 0]);
  });

  it("gets no frames that were requested before the truncation", () => {
    const follower = new Progress(at(21), 0, at(1));
    follower.sendStarted();
    follower.logBegins(at(31));
    follower.logBegins(at(41));
    follower.sent(at(25), 100, 0);
    expect(picture(follower)).toEqual(["snapshot", 0, 41, 0]);
  });
});

describe("a follower that is ahead of a truncation", () => {
  it("is not affected", () => {
    const follower = replicating();
    send(follower, 14);
    follower.logBegins(at(13));
    expect(picture(follower)).toEqual(["replicate", 10, 15, 1]);
  });

  it("is probed at the log's beginning or later when its stream closes", () => {
    const follower = replicating();
    send(follower, 14);
    follower.logBegins(at(13));
    follower.streamClosed();
    expect(picture(follower)).toEqual(["probe", 10, 13, 0]);
  });
});
