import { describe, expect, it } from "vitest";
import { PERMANENT_FAULTS } from "../../src/sim/faults/permanent-faults.ts";
import { DEFAULT_RUN } from "../../src/sim/options.ts";
import { runSimulation } from "../../src/sim/run.ts";

/** Seeds of the mix `lasting` that once found a bug. */
const OLD_BUGS = [
  { seed: 12, bug: "a follower with a full disk kept its tails, which got no further record" },
  { seed: 16, bug: "a follower with a slow disk gave its tails their records many seconds late" },
  { seed: 51, bug: "a follower behind a clogged link kept its tails, and did not know of its lag" },
  { seed: 12541033, bug: "the list of a new log's queues failed before its leader was ready" },
  { seed: 12543387, bug: "a queue's leader was slow to notice that its source was stuck" },
  { seed: 12561230, bug: "a new leader gave the last attempt of a job to the broken worker" },
  { seed: 12563147, bug: "a leader behind a slow link refused each first commit of a Kafka group" },
  { seed: 63100160, bug: "a purge waited for a clock that was behind, and blamed the leader" },
  { seed: 63100227, bug: "a leader kept its log, because its full link hid one of its followers" },
  { seed: 64100033, bug: "a deposed leader behind a slow link held the creation of a log" },
  { seed: 64100155, bug: "the simulated Kafka producer kept a paused leader after its timeouts" },
  { seed: 64100282, bug: "the judge looked at the workers only in the gaps between their jobs" },
  { seed: 64120006, bug: "the judge did not expect a batch with both types of time" },
  { seed: 64130044, bug: "uploads of other logs used up the small allowance of simulated disks" },
  { seed: 71400187, bug: "a leader with a growing backlog took 30 s to find its disk slow" },
  { seed: 71400255, bug: "the judge took the commit of a dead letter for the time of its append" },
];

describe("a fault that stays", () => {
  it.each(PERMANENT_FAULTS.map(({ name }) => name))("stops no other client: %s", async (kind) => {
    // A run may lack what the fault needs, such as a named log.
    for (let seed = 1; seed <= 5; seed++) {
      const options = { ...DEFAULT_RUN, seed, faultsMs: 6000, faults: kind };
      const { faults, record, violations } = await runSimulation(options);
      expect(violations).toEqual([]);
      expect(record.progress?.clients.length).toBeGreaterThanOrEqual(4);
      if (faults[kind] === 1) return;
    }
    expect.unreachable("no seed has injected the fault");
  });

  it.each(OLD_BUGS)("does not bring back the bug of seed $seed: $bug", async ({ seed }) => {
    const { violations } = await runSimulation({ ...DEFAULT_RUN, seed, faults: "lasting" });
    expect(violations).toEqual([]);
  });

  it("spares the nodes of a cluster that needs them all", async () => {
    const options = { ...DEFAULT_RUN, seed: 1, nodes: 2, faultsMs: 0, faults: "stays-dead" };
    const { faults, violations } = await runSimulation(options);
    expect(violations).toEqual([]);
    expect(faults).toEqual({ "stays-dead": 0 });
  });
});
