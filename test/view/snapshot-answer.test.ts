import { describe, expect, it } from "vitest";
import { snapshotAnswer } from "../../src/view/snapshot-answer.ts";
import type { WireSnapshotCleanup } from "../../src/wire/messages/admin-messages.ts";

const NOTHING: WireSnapshotCleanup = {
  nodeId: "n2",
  snapshot: "taken",
  deletedSegments: 0,
  deletedBytes: 0,
  compactedBytes: 0,
  freedBytes: 0,
  keptSegments: 0,
  keptBytes: 0,
  reason: "deleted",
  explanation: "the node says so",
};
const THREE = { deletedSegments: 3, deletedBytes: 2300 };

function answerTo(cleanup: Partial<WireSnapshotCleanup>, log = "default"): string {
  return snapshotAnswer(log, { index: 13, offset: 6, cleanup: { ...NOTHING, ...cleanup } });
}

describe("the answer to the button Snapshot", () => {
  it("says what was deleted, and from which log", () => {
    expect(answerTo({ deletedSegments: 1, deletedBytes: 500 }, "orders")).toBe(
      "n2 deleted 1 segment (500 B) from the log orders.",
    );
  });

  it("says what a compaction has kept", () => {
    expect(answerTo({ ...THREE, reason: "compacted" })).toBe(
      "n2 deleted 3 segments (2.2 KiB) from the log, and kept the newest record of each key.",
    );
  });

  it("says why nothing was deleted", () => {
    expect(answerTo({ keptSegments: 1, reason: "retained" })).toBe(
      "n2 deleted nothing from the log, because this log keeps its records until a retention " +
        "limit or a trim removes them.",
    );
  });

  it("says why some segments stay", () => {
    expect(answerTo({ ...THREE, keptSegments: 2, reason: "follower" })).toMatch(
      /3 segments .*, and kept 2, because a follower still needs the oldest segment\.$/,
    );
  });

  it("uses the node's own words for a reason that it does not know", () => {
    expect(answerTo({ reason: "newer" })).toMatch(/, because the node says so\.$/);
  });
});
