import { expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { balsaAt } from "../support/cluster-commands.ts";
import { copyOf, stopHealthy, untilSettled, verifyData } from "../support/cluster-state.ts";
import { AppendingClients } from "../support/cluster-clients.ts";
import { contradictions, type Copy } from "../support/cluster-history.ts";
import { byTier } from "../support/seed.ts";
import { eventually } from "../support/until.ts";

const PRODUCERS = 4;
const RECORDS = byTier(5000, 15_000);
/** The number of acknowledgements to wait for before the next change. */
const PROGRESS = 250;

it(
  "a cluster that grows from one node to five, loses two, is restarted and shrinks to three " +
    "keeps all records of four producers, once and in order",
  async () => {
    await using cluster = await ProcessCluster.start({ segmentBytes: "1MiB", size: 1 });
    const clients = await AppendingClients.start(PRODUCERS, cluster.endpoints, {
      inFlight: 32,
      pauseMs: 200,
    });
    const progress = async () => {
      const before = clients.acknowledged;
      await eventually("progress", () => clients.acknowledged >= before + PROGRESS);
    };
    const members = (...words: readonly string[]) => balsaAt(cluster, "members", ...words);
    const grow = async (nodeId: string) => {
      await members("add", nodeId, await cluster.startNew(nodeId), "--auto-promote");
      await progress();
    };
    const killTheLeader = async () => {
      const leader = await cluster.waitForLeader();
      await cluster.kill(leader);
      await progress();
      return leader;
    };
    const voters = async () => {
      const printed = await members("list", "--json");
      const all = JSON.parse(printed) as readonly { nodeId: string; role: string }[];
      return all.filter(({ role }) => role === "voter").map(({ nodeId }) => nodeId);
    };

    for (const nodeId of ["n2", "n3", "n4", "n5"]) await grow(nodeId);
    expect(await voters()).toEqual(["n1", "n2", "n3", "n4", "n5"]);

    // The clients were given n1 alone, and ask for the members only every ten seconds.
    await eventually("n2 leads", () =>
      balsaAt(cluster, "leader", "transfer", "--to", "n2").catch(() => undefined),
    );
    await progress();

    // The first killed leader comes back, and the second is lost forever.
    cluster.start(await killTheLeader());
    await progress();
    const lost = await killTheLeader();
    await members("replace", lost, "n6", await cluster.startNew("n6"));
    await cluster.removed(lost);
    await progress();

    // This node still runs while another node takes its place.
    const [old = ""] = await voters();
    await members("replace", old, "n7", await cluster.startNew("n7"));
    expect(await cluster.removed(old)).toBe(0);

    // The first tier restarts only the oldest member and the newest one.
    for (const nodeId of byTier(cluster.nodeIds.toSpliced(1, 3), cluster.nodeIds)) {
      await cluster.kill(nodeId, "SIGTERM");
      cluster.start(nodeId);
      await balsaAt(cluster, "wait", "--for", "healthy");
      await progress();
    }

    for (const nodeId of (await voters()).slice(0, 2)) {
      await members("remove", nodeId);
      expect(await cluster.removed(nodeId)).toBe(0);
      await progress();
    }
    expect(await voters()).toHaveLength(3);

    await eventually("all records", () => clients.acknowledged >= RECORDS);
    await clients.stop();
    await untilSettled(cluster);
    const copies: Copy[] = [];
    for (const nodeId of cluster.nodeIds) copies.push(await copyOf(cluster, nodeId));
    expect(copies).toHaveLength(3);
    expect(contradictions({ appends: clients.appends, copies })).toEqual([]);
    await stopHealthy(cluster);
    await verifyData(cluster);
  },
);
