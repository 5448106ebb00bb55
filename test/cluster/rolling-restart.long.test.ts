import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { connect, LogError } from "../../src/index.ts";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt } from "../support/cluster-commands.ts";
import { copyOf, untilSettled } from "../support/cluster-state.ts";
import { AppendingClients } from "../support/cluster-clients.ts";
import { contradictions, type Copy } from "../support/cluster-history.ts";
import { byTier } from "../support/seed.ts";
import { eventually } from "../support/until.ts";

/** The number of calls to wait for before the next node is stopped. */
const PROGRESS = 300;
/** The pause between calls, which is shorter than a leadership transfer. */
const PAUSE_MS = 10;

/** A client that makes one linearizable read after the other. */
class Reader {
  readonly failures: string[] = [];
  reads = 0;
  #stopped = false;
  readonly #work: Promise<void>;

  constructor(endpoints: readonly string[]) {
    this.#work = this.#run(endpoints);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#work;
  }

  async #run(endpoints: readonly string[]): Promise<void> {
    await using client = await connect({ endpoints: [...endpoints] });
    let end = 0;
    while (!this.#stopped) {
      try {
        const { highWatermark } = await client.offsets();
        if (highWatermark < end) this.failures.push(`${highWatermark} after ${end}`);
        end = highWatermark;
        this.reads++;
      } catch (thrown) {
        this.failures.push(LogError.from(thrown).message);
      }
      await sleep(PAUSE_MS);
    }
  }
}

describe("a rolling restart", () => {
  it("fails no append and no linearizable read, because leaders hand over first", async () => {
    await using cluster = await ProcessCluster.start({ segmentBytes: "1MiB" });
    const clients = await AppendingClients.start(2, cluster.endpoints, { pauseMs: PAUSE_MS });
    const readers = cluster.endpoints.map(() => new Reader(cluster.endpoints));
    const progress = async () => {
      const before = clients.acknowledged;
      const read = readers.map(({ reads }) => reads);
      await eventually(
        "the clients make progress",
        () =>
          clients.acknowledged >= before + PROGRESS &&
          readers.every(({ reads }, at) => reads > (read[at] ?? 0) + 10),
      );
    };

    await progress();
    // Each round restarts the leader, so that the leadership moves each time.
    for (let round = 0; round < byTier(2, 3); round++) {
      const leader = await cluster.waitForLeader();
      await cluster.kill(leader, "SIGTERM");
      await progress();
      cluster.start(leader);
      await balsaAt(cluster, "wait", "--for", "healthy");
      await progress();
    }
    await clients.stop();
    for (const reader of readers) await reader.stop();

    expect(readers.flatMap(({ failures }) => failures)).toEqual([]);
    expect(clients.appends.filter(({ outcome }) => outcome !== "acknowledged")).toEqual([]);
    const told = cluster.nodeIds.map((id) => cluster.output(id)).join("\n");
    expect(told).toMatch(/"event":"election.started","transfer":true/);
    await untilSettled(cluster);
    const copies: Copy[] = [];
    for (const id of cluster.nodeIds) copies.push(await copyOf(cluster, id));
    expect(contradictions({ appends: clients.appends, copies })).toEqual([]);
  });
});
