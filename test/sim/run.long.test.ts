import { describe, expect, it } from "vitest";
import { FAULT_MIXES } from "../../src/sim/faults/mixes.ts";
import type { FaultKind } from "../../src/sim/faults/nemesis.ts";
import {
  DEFAULT_RUN,
  type OptionOverrides,
  replayLine,
  type SimulationOptions,
} from "../../src/sim/options.ts";
import { planPast } from "../../src/sim/past/plan.ts";
import { RARE_STATE_NAMES } from "../../src/sim/rare-states/list.ts";
import { type RunResult, runSimulation } from "../../src/sim/run.ts";
import { holesIn } from "../support/holes.ts";
import { withLyingDisk } from "../support/lying-disk.ts";

/** `SEEDS=2000 npx vitest run test/sim/run.long.test.ts` runs more. */
const SEEDS = Number(process.env["SEEDS"] ?? 80);
const COMPRESSED_SEEDS = Math.ceil(SEEDS / 12);
const ENCRYPTED_SEEDS = Math.ceil(SEEDS / 8);
const REMOTE_SEEDS = Math.ceil(SEEDS / 12);
const MEMBERS_SEEDS = Math.ceil(SEEDS / 3);
const NAMES_SEEDS = Math.ceil(SEEDS / 8);
const KAFKA_SEEDS = Math.ceil(SEEDS / 20);
const FIRST_SEED = Number(process.env["FIRST_SEED"] ?? 1);
/**
 * This limit only catches a hang. It is generous, because these tests get little CPU time in CI.
 */
const TIME_LIMIT_MS = SEEDS * 30_000;

/**
 * These states occur in seed 119, in one of 700 simulations, and in one of several thousand (seed
 * 33850).
 */
const TOO_RARE = ["unprovable", "fenced", "deposedLeader"].map((name) => `client.producer.${name}`);

/** Only the client that conditions.test.ts runs reaches these rare states. */
const OF_MANY_CONDITIONS = ["client.program.conditionHeld", "client.program.conditionPassed"];

/** Seeds that once found a bug. */
const OLD_BUGS: readonly {
  readonly seed: number;
  readonly bug: string;
  readonly faults?: string;
  readonly nodes?: number;
}[] = [
  {
    seed: 10_905_050,
    faults: "everything",
    bug: "a leader on a replaced disk removed itself, crashed, and then neither voted nor stood",
  },
  {
    seed: 10_891_574,
    faults: "everything",
    bug: "a compaction filled a disk that was low, which ended the node",
  },
  {
    seed: 10_890_037,
    faults: "everything",
    bug: "the check of uncommitted bytes did not allow for one large entry of a group",
  },
  {
    seed: 10_882_650,
    faults: "everything",
    bug: "a group had read from a node that had dropped more old records than the checked one",
  },
  {
    seed: 10_882_213,
    faults: "everything",
    bug: "the check expected a leader while delayed heartbeats of the last one still arrived",
  },
  {
    seed: 10_880_276,
    faults: "everything",
    bug: "a leader that was being removed counted its own wrong clock as that of a voter",
  },
  {
    seed: 10_840_123,
    faults: "everything",
    bug: "a file that rotted while it was compressed ended the node as a broken invariant",
  },
  {
    seed: 10_830_700,
    faults: "everything",
    bug: "a received snapshot rotted after its verification, and was installed",
  },
  {
    seed: 10_820_850,
    faults: "everything",
    bug: "the fault took the hard state while segments were deleted, and did not allow a halt",
  },
  {
    seed: 10_810_445,
    faults: "everything",
    bug: "all nodes ended before they traced a new log, so the checks did not know its founders",
  },
  {
    seed: 10_807_019,
    faults: "everything",
    bug: "a group had read from a node that had compacted further than the one that was checked",
  },
  {
    seed: 10_805_025,
    faults: "everything",
    bug: "a node that had no peers when it opened its log never repaired a compacted file",
  },
  {
    seed: 10_802_103,
    faults: "everything",
    bug: "a creation was reported as failed, because its log was deleted before it had a leader",
  },
  {
    seed: 10_700_221,
    faults: "everything",
    bug: "a log was listed as ready whose directory a killed process had made and not synced",
  },
  {
    seed: 10_600_011,
    faults: "everything",
    bug: "the fault filled a disk at once while a journal was created, and did not allow a halt",
  },
  {
    seed: 10_500_544,
    faults: "everything",
    bug: "a node that started on a full disk began a new log before it had looked at the space",
  },
  {
    seed: 10_300_047,
    faults: "everything",
    bug: "a new named log took a key that a learner of the cluster lacked, which then ended",
  },
  {
    seed: 9_750_152,
    faults: "one-log",
    nodes: 5,
    bug: "a removed node did not end if only a snapshot had told it that it was a member",
  },
  {
    seed: 9_610_050,
    faults: "one-log",
    nodes: 1,
    bug:
      "a restarted learner without a log asked only another such learner for the members, so it " +
      "never called the leader, and its answers never counted",
  },
  {
    seed: 10_864,
    bug:
      "the first leader's settings were refused because its disk was low, and never proposed " +
      "again: the cluster had a leader that refused all appends",
  },
  { seed: 11_256, bug: "the same, on another leader" },
  {
    seed: 542,
    bug:
      "a compacted file was removed by its last reader and at the same moment as a leftover: the " +
      "second removal found no file, and the process ended",
  },
  {
    seed: 515,
    bug:
      "a leader sent compacted files that it had trimmed further than the checkpoint says, and " +
      "readers of the receiver met holes instead of a later log start",
  },
  {
    seed: 71_763,
    bug:
      "a failed read of a manifest was taken for corruption: the node never compacted again, " +
      "though its files were intact",
  },
  {
    seed: 92,
    faults: "all",
    bug:
      "an entry was corrupt that all other nodes had deleted: none could repair it, the snapshot " +
      "was refused because the node had its last entry, and the node made no progress",
  },
  {
    seed: 91_052,
    faults: "damage",
    bug: "a restarted node traced an old trim, which was judged by newer settings",
  },
  {
    seed: 379,
    faults: "members",
    bug: "a leader that was removed while it handed over did not step down",
  },
  {
    seed: 128,
    faults: "remote",
    bug: "a read said that an object was lost, which a trim had deleted meanwhile",
  },
  {
    seed: 256,
    faults: "remote",
    bug: "a simulated process that had ended went on deleting objects",
  },
  {
    seed: 1987,
    faults: "members",
    bug:
      "a node crashed while a snapshot replaced its log, and the check took that for a loss of " +
      "synced entries",
  },
  {
    seed: 2780,
    faults: "members",
    bug:
      "a read that waited for a majority of two voters was never answered: the other one was " +
      "removed, and nobody was left to answer the leader",
  },
  {
    seed: 970,
    faults: "members",
    bug:
      "a removed node did not end: if a member named as many nodes as before, the new ones were " +
      "not asked",
  },
  {
    seed: 23,
    faults: "remote",
    bug:
      "the check expected that retention deletes a segment without records at once: it goes " +
      "together with the next one that has some",
  },
  {
    seed: 88,
    faults: "encrypted",
    bug: "a new log took no appends because one node had only the older key, although all had that",
  },
  {
    seed: 96,
    faults: "encrypted",
    bug: "the identity of a node was corrupted before there was a cluster that could replace it",
  },
  {
    seed: 1121,
    bug:
      "an append expected no value of its key, and was right: the check did not count a deletion " +
      "of unknown outcome, which compaction had dropped",
  },
  {
    seed: 602_283,
    bug:
      "an entry of an earlier leader came when the segment that it continued was deleted: it was " +
      "refused as if it broke a rule of the log",
  },
];

/** Leaves out the features that are newer than those seeds, because they change the whole run. */
const AS_THEN: OptionOverrides = {
  queues: false,
  keyIndex: undefined,
  kafka: false,
  limits: undefined,
  conditions: false,
};

async function run(
  seed: number,
  faults = DEFAULT_RUN.faults,
  planted?: OptionOverrides,
): Promise<RunResult> {
  const result = await runSimulation({ ...DEFAULT_RUN, seed, faults }, planted);
  expect(holesIn(result.events), `seed ${seed}`).toEqual([]);
  return result;
}

/** Runs a seed with the past that it draws. Shorter faults pay for the CPU time of a past. */
async function runDrawn(seed: number, faults: string): Promise<RunResult> {
  const options = { ...DEFAULT_RUN, seed, faults, past: "drawn" };
  const faultsMs = planPast(options).length > 0 ? 15_000 : options.faultsMs;
  const result = await runSimulation({ ...options, faultsMs });
  expect(holesIn(result.events), `seed ${seed}`).toEqual([]);
  return result;
}

/** Every leader draws the same random value. */
const withOneRandomValue: SimulationOptions["ports"] = (_nodeId, ports) => {
  const { encryption } = ports;
  const sealer = encryption?.sealer.bind(encryption);
  if (encryption !== undefined && sealer !== undefined)
    encryption.sealer = (keyId) => sealer(keyId, { next: () => 0.5 });
  return ports;
};

function violationsOf({ options, violations }: RunResult): readonly string[] {
  return violations.map(({ check, message }) => `${replayLine(options)}: ${check}: ${message}`);
}

describe("a simulation of everything", () => {
  it("has a group with a source whose results are judged", async () => {
    const hasResults = ({ record }) =>
      record.names?.[0]?.names.some(({ name, next }) => name === "s" && next > 0) === true &&
      record.appends.some(({ client, offset }) => client.endsWith(".s") && offset !== undefined);
    let isFound = false;
    for (let seed = 2; seed <= 30 && !isFound; seed++) {
      const { record } = await run(seed, "everything", { ...AS_THEN, logs: true, names: true });
      isFound = record.namedLogs?.logs.some(hasResults) === true;
    }
    expect(isFound).toBe(true);
  });
});

describe("a simulation of three nodes", () => {
  it(
    `violates no check under crashes, partitions and failing disks (${SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const reached: Record<string, number> = {};
      const injected = new Set<string>();
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
        const result = await runDrawn(seed, "default");
        violations.push(...violationsOf(result));
        for (const [kind, times] of Object.entries(result.faults))
          if (times > 0) injected.add(kind);
        for (const [state, times] of Object.entries(result.rareStates))
          reached[state] = (reached[state] ?? 0) + times;
      }
      expect(violations).toEqual([]);
      // The runs had faults, leader changes and appends of unknown outcome …
      expect(reached["client.append.acknowledged"]).toBeGreaterThan(SEEDS * 50);
      expect(reached["unknown.found"]).toBeGreaterThan(SEEDS / 10);
      expect(reached["client.producer.resolving"]).toBeGreaterThan(SEEDS / 10);
      expect(reached["leader.deposed"]).toBeGreaterThan(SEEDS / 20);
      expect(reached["log.truncated"]).toBeGreaterThan(SEEDS / 20);
      expect(reached["segment.sealed"]).toBeGreaterThan(SEEDS);
      // … and log maintenance.
      expect(reached["log.trimmed"]).toBeGreaterThan(SEEDS);
      expect(reached["snapshot.installed"]).toBeGreaterThan(SEEDS / 30);
      expect(reached["compaction.recordsDropped"]).toBeGreaterThan(SEEDS / 10);
      expect(reached["boot.fromCheckpoint"]).toBeGreaterThan(SEEDS);
      expect(Object.keys(reached).length).toBeGreaterThan(60);
      // Lasting faults are rare. test/sim/faults/nemesis.long.test.ts injects each of them.
      const passing = FAULT_MIXES.default.kinds.filter(
        ({ lasting }: FaultKind) => lasting !== true,
      );
      expect(passing.filter(({ name }) => !injected.has(name))).toEqual([]);
      const behaviours = RARE_STATE_NAMES.filter(
        (name) =>
          name.startsWith("client.") &&
          !name.startsWith("client.program.") &&
          !name.startsWith("client.queue.") &&
          !name.startsWith("client.kafka.") &&
          !TOO_RARE.includes(name),
      );
      expect(behaviours.filter((name) => (reached[name] ?? 0) === 0)).toEqual([]);
    },
    TIME_LIMIT_MS,
  );

  it.each(OLD_BUGS)("no longer has the bug of seed $seed: $bug", async ({ bug: _, ...options }) => {
    const result = await runSimulation({ ...DEFAULT_RUN, ...options }, AS_THEN);
    expect(violationsOf(result)).toEqual([]);
  });

  it("lets a leader offer a snapshot as it steps down (seed 64200002)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 64_200_002, faults: "everything" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("halts no follower that catches up on a disk that just filled (seed 71400060)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 71_400_060, faults: "kafka" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("does not fill a low disk with the files of a key index (seed 82000036)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 82_000_036, faults: "everything" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("finds the dead letters of a worker whose log was created again (seed 84000295)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 84_000_295, faults: "lasting" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("lets a client retry if a stranger has the leader's address (seed 84000171)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 84_000_171, faults: "kafka" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("moves a coordinator that is cut off from the leader of a topic (seed 84000181)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 84_000_181, faults: "lasting" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("keeps a Kafka member whose answer waits for a slow commit (seed 87000144)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 87_000_144, faults: "lasting" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("survives switches between compaction and remote storage", async () => {
    const unseen = new Set<unknown>(["compaction", "local retention"]);
    for (let seed = 1; seed <= 8 && unseen.size > 0; seed++) {
      const result = await runSimulation({ ...DEFAULT_RUN, seed, faults: "policies" });
      expect(violationsOf(result)).toEqual([]);
      for (const { facts } of result.record.trace) unseen.delete(facts["why"]);
    }
    expect([...unseen]).toEqual([]);
  });

  it("may delete an upload that ends after remote storage is off (seed 99400276)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 99_400_276, faults: "policies" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("starts from a snapshot that lists trimmed records of a retired key", async () => {
    const run = { ...DEFAULT_RUN, seed: 92_004_001, faults: "remote", past: "always" };
    expect(violationsOf(await runSimulation(run))).toEqual([]);
  });

  it.each([88_100_858, 89_100_243])(
    "counts a vote after a lost handshake (seed %i)",
    async (seed) => {
      const result = await runSimulation({ ...DEFAULT_RUN, seed, faults: "kafka" });
      expect(violationsOf(result)).toEqual([]);
    },
  );

  it("lets a job wait again when the log's time falls back (seed 88000575)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 88_000_575, faults: "lasting" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("lets a group leave a node that is too starved to answer pings (seed 81000005)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 81_000_005, faults: "lasting" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("creates no log on a disk that filled up since the check (seed 71800019)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 71_800_019, faults: "everything" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("lets a member join before the cluster version is stored (seed 71800008)", async () => {
    const result = await runSimulation({ ...DEFAULT_RUN, seed: 71_800_008, faults: "kafka" });
    expect(violationsOf(result)).toEqual([]);
  });

  it("halts no node over the corrupt footer of a sealed segment (seed 10400027)", async () => {
    const result = await run(10_400_027, "everything", AS_THEN);
    expect(violationsOf(result)).toEqual([]);
    expect(result.halts.filter(({ kind }) => kind === "corruption")).toEqual([]);
  });

  it.each([
    [7, "default"],
    [5, "everything"],
  ])("is the same run when seed %i of the mix %s is repeated", async (seed, faults) => {
    const options = { ...DEFAULT_RUN, seed, faults, past: "always", faultsMs: 6000 };
    const first = await runSimulation(options);
    const second = await runSimulation(options);
    expect(holesIn(first.events)).toEqual([]);
    expect(second.events).toEqual(first.events);
    expect(second.record.appends).toEqual(first.record.appends);
    expect(second.record.reads).toEqual(first.record.reads);
  });

  it("violates a check when disks report a sync that did not happen", async () => {
    const violations: string[] = [];
    for (let seed = 1; seed <= 20 && violations.length === 0; seed++)
      violations.push(...violationsOf(await run(seed, "default", { ports: withLyingDisk })));
    expect(violations).not.toEqual([]);
  });

  it(
    `violates no check with compressed files and every fault (${COMPRESSED_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const counts: Record<string, number> = {};
      for (let seed = FIRST_SEED; seed < FIRST_SEED + COMPRESSED_SEEDS; seed++) {
        const result = await runDrawn(seed, "compressed");
        violations.push(...violationsOf(result));
        for (const event of result.events) {
          const name = "event" in event ? event.event : event.world;
          counts[name] = (counts[name] ?? 0) + 1;
        }
      }
      expect(violations).toEqual([]);
      expect(counts["segment.compressed"]).toBeGreaterThan(5 * COMPRESSED_SEEDS);
      expect((counts["bit rot"] ?? 0) + (counts["file cut"] ?? 0)).toBeGreaterThan(0);
    },
    TIME_LIMIT_MS,
  );

  it(
    `violates no check with old segments in a remote store that fails (${REMOTE_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const uploaded: unknown[] = [];
      const freed: unknown[] = [];
      for (let seed = FIRST_SEED; seed < FIRST_SEED + REMOTE_SEEDS; seed++) {
        const result = await runDrawn(seed, "remote");
        violations.push(...violationsOf(result));
        for (const { event, facts } of result.record.trace) {
          if (event === "segment.uploaded") uploaded.push(facts["object"]);
          if (facts["why"] === "local retention") freed.push(facts["file"]);
        }
      }
      expect(violations).toEqual([]);
      expect(uploaded.length).toBeGreaterThan(5 * REMOTE_SEEDS);
      expect(freed.length).toBeGreaterThan(5 * REMOTE_SEEDS);
    },
    TIME_LIMIT_MS,
  );

  it(
    `violates no check with encrypted records and every fault (${ENCRYPTED_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const keys: unknown[] = [];
      for (let seed = FIRST_SEED; seed < FIRST_SEED + ENCRYPTED_SEEDS; seed++) {
        const result = await runDrawn(seed, "encrypted");
        violations.push(...violationsOf(result));
        const changed = result.record.trace.filter(({ event }) => event === "key.changed");
        const ids = [...new Set(changed.map(({ facts }) => facts["keyId"]))];
        keys.push(...ids.slice(result.past.includes("key-retired") ? 1 : 0));
      }
      expect(violations).toEqual([]);
      // Every log had a key, and some got the second one.
      expect(keys.length).toBeGreaterThan(ENCRYPTED_SEEDS);
    },
    TIME_LIMIT_MS,
  );

  /** As if the random value belonged to the cluster, or came from the disk. */
  it("violates a check when two leaders encrypt with the same random value", async () => {
    const violations: string[] = [];
    for (let seed = 1; seed <= 20 && violations.length === 0; seed++)
      violations.push(
        ...violationsOf(
          // Compactions are off, because they would repeat nonces too.
          await run(seed, "encrypted", {
            ports: withOneRandomValue,
            maintenance: false,
            settings: {},
          }),
        ),
      );
    expect(violations[0]).toContain("K25 nonces");
  });

  it(
    `violates no check while members change under every fault (${MEMBERS_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const missing = new Set<string>(RARE_STATE_NAMES.filter((one) => one.startsWith("members.")));
      // Few seeds truncate a change, and any change of timing makes them other ones.
      for (let runs = 0; runs < (missing.size > 0 ? 6 : 1) * MEMBERS_SEEDS; runs++) {
        const result = await runDrawn(FIRST_SEED + runs, "members");
        violations.push(...violationsOf(result));
        for (const state of Object.keys(result.rareStates)) missing.delete(state);
      }
      expect(violations).toEqual([]);
      expect([...missing]).toEqual([]);
    },
    TIME_LIMIT_MS,
  );

  it(
    `processes each input once while programs and nodes crash (${NAMES_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const reached = new Set<string>();
      for (let seed = FIRST_SEED; seed < FIRST_SEED + NAMES_SEEDS; seed++) {
        const result = await runDrawn(seed, "names");
        violations.push(...violationsOf(result));
        for (const state of Object.keys(result.rareStates)) reached.add(state);
      }
      expect(violations).toEqual([]);
      const states = RARE_STATE_NAMES.filter(
        (name) => name.startsWith("client.program.") && !OF_MANY_CONDITIONS.includes(name),
      );
      expect(states.filter((name) => !reached.has(name))).toEqual([]);
    },
    TIME_LIMIT_MS,
  );

  it(
    `violates no check while Kafka clients and nodes fail (${KAFKA_SEEDS} seeds)`,
    async () => {
      const violations: string[] = [];
      const reached = new Set<string>();
      for (let seed = FIRST_SEED; seed < FIRST_SEED + KAFKA_SEEDS; seed++) {
        const result = await runDrawn(seed, "kafka");
        violations.push(...violationsOf(result));
        for (const state of Object.keys(result.rareStates)) reached.add(state);
      }
      expect(violations).toEqual([]);
      const states = ["fiveInFlight", "resent", "epochRaised", "assigned", "committed"];
      expect(states.filter((name) => !reached.has(`client.kafka.${name}`))).toEqual([]);
    },
    TIME_LIMIT_MS,
  );

  it.each([1, 2, 3, 4])(
    "has correct timestamps after clocks were wrong by days and years (seed %i)",
    async (seed) => {
      const { violations, skipped, record, faults } = await run(
        seed,
        "clock-years-ahead,all-clocks-wrong,kill",
        {
          maintenance: true,
          segmentBytes: 1024,
          // This is longer than any simulation, so nothing may be deleted by age, whatever the
          // clocks show.
          settings: { cleanupPolicy: "delete", retentionMs: 86_400_000 },
        },
      );
      expect(violations).toEqual([]);
      expect(skipped.map(({ name }) => name)).not.toContain("stamps");
      expect(record.clocks?.stamps.length).toBeGreaterThan(10);
      expect(
        (faults["clock-years-ahead"] ?? 0) + (faults["all-clocks-wrong"] ?? 0),
      ).toBeGreaterThan(0);
    },
  );
});
