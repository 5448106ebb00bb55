import { describe, expect, it } from "vitest";
import { byTier } from "../../../support/seed.ts";
import { eachOf, sweep } from "./sweep.ts";

describe("a simulation with every fault violates no check", () => {
  it.each(["compressed", "lz4"])("with files of the mix %s", async (faults) => {
    const seeds = byTier(1, 7);
    await sweep({
      faults,
      seeds,
      inspect: (_result, tally) =>
        tally.add("corruption", tally.of("event bit rot") + tally.of("event file cut")),
      moreThan: { "event segment.compressed": 5 * seeds, corruption: 0 },
    });
  });

  it("with old segments in a remote store that fails", async () => {
    const seeds = byTier(1, 7);
    await sweep({
      faults: "remote",
      seeds,
      inspect: ({ record }, tally) => {
        for (const { facts } of record.trace) {
          if (facts["why"] === "local retention") tally.add("a freed segment");
        }
      },
      moreThan: { "event segment.uploaded": 5 * seeds, "a freed segment": 5 * seeds },
    });
  });

  it("with encrypted records, and a second key", async () => {
    await sweep({
      faults: "encrypted",
      seeds: byTier(1, 10),
      inspect: ({ setup, record }, tally) => {
        const changed = record.trace.filter(({ event }) => event === "key.changed");
        const keys = new Set(changed.map(({ facts }) => facts["keyId"]));
        if (keys.size > (setup.includes("key-retired") ? 2 : 1)) tally.add("a second key");
      },
      moreThan: eachOf(["a second key"]),
    });
  });
});

describe("a simulated log", () => {
  it("survives switches between compaction and remote storage", async () => {
    await sweep({
      faults: "policies",
      past: "none",
      seeds: byTier(1, 4),
      inspect: ({ record }, tally) => {
        for (const { facts } of record.trace) tally.add(`because of ${String(facts["why"])}`);
      },
      moreThan: eachOf(["because of compaction", "because of local retention"]),
    });
  });

  it("keeps deleted keys of a topic deleted, while compactions drop tombstones", async () => {
    await sweep({
      faults: "topic-keys",
      past: "none",
      seeds: byTier(1, 8),
      maxFaultsMs: byTier(10_000, Infinity),
      inspect: ({ record }, tally) => {
        for (const { record: ofPartition } of record.namedLogs.logs) {
          const { appends, keyReads, logs } = ofPartition;
          const left = new Set(logs[0]?.entries.flatMap(({ values }) => values));
          const isGone = ({ deletes, outcome, values }) =>
            outcome === "acknowledged" && deletes[0] && !left.has(values[0]);
          tally.add("a dropped tombstone", appends.filter(isGone).length);
          tally.add("a read of a key", keyReads.length);
        }
      },
      moreThan: eachOf(["a dropped tombstone", "a read of a key"]),
    });
  });

  it("survives segments of few records and short windows of time, which change", async () => {
    await sweep({
      faults: "segments",
      seeds: byTier(1, 8),
      moreThan: eachOf(["event compaction.finished"]),
    });
  });

  it("has correct timestamps after clocks were wrong by days and years", async () => {
    const seeds = byTier(1, 4);
    await sweep({
      faults: "clock-years-ahead,all-clocks-wrong,kill",
      past: "none",
      seeds,
      planted: {
        maintenance: true,
        segmentBytes: 1024,
        // This is longer than any simulation, so nothing may be deleted by age, whatever the
        // clocks show.
        settings: { cleanupPolicy: "delete", retentionMs: 86_400_000 },
      },
      inspect: ({ faults, record, skipped }, tally) => {
        expect(skipped.map(({ name }) => name)).not.toContain("stamps");
        const isWrong = (faults["clock-years-ahead"] ?? 0) + (faults["all-clocks-wrong"] ?? 0) > 0;
        if (isWrong && (record.clocks?.stamps.length ?? 0) > 10) tally.add("a wrong clock");
      },
      moreThan: { "a wrong clock": seeds - 1 },
    });
  });
});
