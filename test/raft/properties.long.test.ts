import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Effect, RaftEvent } from "../../src/raft/index.ts";
import { byTier, rounds } from "../support/seed.ts";
import { seedsUntil, Tally } from "../support/seeds-until.ts";
import {
  anyScheduleWithCorruption,
  anyScheduleWithTrims,
  playSchedule,
} from "./support/any-schedule.ts";

/** The limits of a census are meant for this many batches of schedules. */
const FULL_BATCHES = 6;
const BATCH = 50;

/** Fails unless the schedules cause each event, message or effect more often than its limit. */
function takeCensus(
  schedules: typeof anyScheduleWithTrims,
  limits: Readonly<Record<string, number>>,
): void {
  const census = new Tally();
  const onStep = (_node: unknown, event: RaftEvent, effects: readonly Effect[]): void => {
    census.add(event.type === "received" ? event.message.type : event.type);
    for (const effect of effects) {
      census.add(effect.type);
      if (effect.type === "trace") census.add(effect.event);
      if (effect.type === "installSnapshot" && effect.keepSuffix) census.add("suffixKept");
    }
  };
  const property = fc.property(schedules, ({ moves, seed }) => {
    playSchedule(["n1", "n2", "n3"], moves, { seed, onStep });
  });
  const share = byTier(1 / FULL_BATCHES, 1);
  const scaled = Object.entries(limits).map(([what, limit]) => [what, limit * share]);
  const missing = () => census.notAbove(Object.fromEntries(scaled));
  // The counts need known seeds. The common one is not among them, because its schedules have run.
  for (const seed of seedsUntil(missing, { first: 2, most: FULL_BATCHES }))
    fc.assert(property, { numRuns: BATCH, seed });
  // Disks keep everything that was synced here, so such a report would be false.
  expect(census.of("peer.forgot")).toBe(0);
}

describe("any schedule of messages, syncs, crashes, cut links, corruption and full disks", () => {
  it.each([
    ["three", ["n1", "n2", "n3"], 50],
    ["five", ["n1", "n2", "n3", "n4", "n5"], 30],
    ["two", ["n1", "n2"], 40],
    ["one", ["n1"], 20],
  ])("keeps the properties of Figure 3, and then recovers, on %s nodes", (_count, ids, numRuns) => {
    const property = fc.property(anyScheduleWithCorruption, ({ moves, seed }) => {
      playSchedule(ids, moves, { seed });
    });
    fc.assert(property, { numRuns: rounds(numRuns) });
  });

  it("causes every rare event often enough", () => {
    takeCensus(anyScheduleWithCorruption, {
      truncateSuffix: 10,
      "leader.steppedDown": 20,
      rejectProposals: 20,
      "leader.repairing": 20,
      "election.won": 200,
      commit: 200,
      readReady: 200,
      readRejected: 200,
      streamClosed: 200,
      faultyChanged: 200,
    });
  });
});

describe("any schedule in which logs are truncated as well", () => {
  it.each([
    ["three", ["n1", "n2", "n3"], 20],
    ["five", ["n1", "n2", "n3", "n4", "n5"], 20],
    ["two", ["n1", "n2"], 40],
    ["one", ["n1"], 20],
  ])("keeps the properties of Figure 3, and then recovers, on %s nodes", (_count, ids, numRuns) => {
    const property = fc.property(anyScheduleWithTrims, ({ moves, seed }) => {
      playSchedule(ids, moves, { seed });
    });
    fc.assert(property, { numRuns: rounds(numRuns) });
  });

  it("causes every rare event often enough", () => {
    takeCensus(anyScheduleWithTrims, {
      prefixTruncated: 1_000,
      sendSnapshot: 500,
      snapshotInstalled: 300,
      discardSnapshot: 10,
      suffixKept: 3,
    });
  });
});
