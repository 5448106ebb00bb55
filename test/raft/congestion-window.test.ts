import { describe, expect, it } from "vitest";
import { LogIndex } from "../../src/common/brand.ts";
import { Progress } from "../../src/raft/progress.ts";
import { raftConfig } from "./support/raft-config.ts";

const MIB = 1 << 20;
const CONFIG = raftConfig("n1", ["n1", "n2"], {
  maxInflightMessages: 256,
  maxInflightBytes: 16 * MIB,
  maxAppendEntriesBytes: MIB,
});
const LINK_BYTES_PER_MS = 64 << 10;
const PHASE_MS = 20_000;

interface Path {
  readonly delayMs: number;
  readonly syncMs: number;
}

const NEAR: Path = { delayMs: 0, syncMs: 1 };
const FAR: Path = { delayMs: 50, syncMs: 1 };
const SLOW_DISK: Path = { delayMs: 0, syncMs: 20 };

/** Returns a file with group commit: a function from the time of a write to the end of its sync. */
function syncedFile(): (atMs: number, syncMs: number) => number {
  let [startMs, endMs] = [-1, 0];
  return (atMs, syncMs) => {
    if (atMs <= startMs) return endMs;
    startMs = Math.max(atMs, endMs);
    endMs = startMs + syncMs;
    return endMs;
  };
}

/** Sends without end over a path that changes once, and measures the last half of the new path. */
function flood(sharesLink: boolean, before: Path, after: Path) {
  const follower = new Progress(LogIndex(1), 0, LogIndex(1));
  follower.matched(LogIndex(0), 0);
  follower.sharesLink = sharesLink;
  const [frames, index] = [syncedFile(), syncedFile()];
  const answers: { readonly atMs: number; readonly last: LogIndex }[] = [];
  const measured = { sentBytes: 0, mostQueuedBytes: 0 };
  let [nowMs, linkFreeMs] = [0, 0];
  while (nowMs < 2 * PHASE_MS) {
    const { delayMs, syncMs } = nowMs < PHASE_MS ? before : after;
    for (let bytes = follower.room(CONFIG); bytes > 0; bytes = follower.room(CONFIG)) {
      const last = follower.nextIndex;
      follower.sendStarted();
      follower.sent(last, bytes, nowMs);
      linkFreeMs = Math.max(linkFreeMs, nowMs) + bytes / LINK_BYTES_PER_MS;
      answers.push({ atMs: index(frames(linkFreeMs, syncMs), syncMs) + delayMs, last });
      if (nowMs < 1.5 * PHASE_MS) continue;
      measured.sentBytes += bytes;
      const queuedBytes = (linkFreeMs - nowMs) * LINK_BYTES_PER_MS;
      measured.mostQueuedBytes = Math.max(measured.mostQueuedBytes, queuedBytes);
    }
    const answer = answers.shift();
    if (answer === undefined) throw new Error("the leader waits with nothing in flight");
    nowMs = Math.max(nowMs, answer.atMs);
    follower.answeredMs = nowMs;
    follower.matched(answer.last, 0);
  }
  return measured;
}

describe("a log that floods a follower", () => {
  it("uses the whole inflight window while it has the link to itself", () => {
    expect(flood(false, NEAR, NEAR).mostQueuedBytes).toBeGreaterThan(15 * MIB);
  });

  it.each([NEAR, FAR, SLOW_DISK])("queues little on a shared link, also after %o", (before) => {
    expect(flood(true, before, NEAR).mostQueuedBytes).toBeLessThanOrEqual(1.25 * MIB);
  });

  it.each([NEAR, FAR, SLOW_DISK])("keeps four fifths of its rate with %o", (after) => {
    const alone = flood(false, NEAR, after);
    expect(flood(true, NEAR, after).sentBytes / alone.sentBytes).toBeGreaterThan(0.8);
  });
});
