import { describe, expect, it } from "vitest";
import type { SimHost } from "../../../src/sim/host.ts";
import { SmallCluster } from "../replica/maintenance/small-cluster.ts";

type Copy = ReadonlyMap<string, Uint8Array>;

const copyOf = ({ disk }: SimHost): Copy =>
  new Map(disk.files().map((path) => [path, disk.readDurable(path)]));

/** Puts the copy in the place of all that a stopped host has. */
function restore({ disk }: SimHost, copy: Copy): void {
  for (const path of disk.files()) disk.remove(path);
  for (const [path, bytes] of copy) disk.put(path, bytes);
}

function loseHardState({ disk }: SimHost): void {
  for (const path of disk.files()) if (path.includes("hard-state")) disk.remove(path);
}

async function restart(cluster: SmallCluster, host: SimHost): Promise<void> {
  if (host.process.alive) cluster.simulation.kill(host);
  await cluster.restarted(host);
}

const isVoter = ({ node }: SimHost) => node?.status().voter;

describe("a disk that forgot what it had acknowledged", () => {
  it("does not count after it was replaced by an older copy, at any later start", async () => {
    const cluster = await SmallCluster.started(3, {});
    await cluster.append("k", "before");
    const leader = await cluster.leader();
    const restored = await cluster.follower();
    const backup = copyOf(restored);
    await restart(cluster, restored);
    const acknowledged = 20;
    await cluster.fill(acknowledged);
    await cluster.agreed();

    cluster.simulation.kill(restored);
    restore(restored, backup);
    // Its peers believed the second start of such a disk, and lost these records with their leader.
    await restart(cluster, restored);
    await restart(cluster, restored);
    await cluster.until("the disk is found out", () => isVoter(restored) === false);
    expect(restored.node?.status().waiting).toMatch(/^does not vote: n\d knows this disk from/);

    const other = cluster.simulation.hosts.find(
      ({ nodeId }) => nodeId !== leader.nodeId && nodeId !== restored.nodeId,
    ) as SimHost;
    cluster.simulation.kill(cluster.host(leader.nodeId));
    for (const host of [restored, other]) await restart(cluster, host);
    await cluster.simulation.runFor(10_000);
    expect([isVoter(restored), other.node?.healthy]).toEqual([false, false]);

    await cluster.restarted(cluster.host(leader.nodeId));
    await cluster.agreed();
    const records = await cluster.records(await cluster.leader());
    expect(records).toHaveLength(acknowledged + 1);
  });

  // Its own log named it once, and later the newer one: it voted for itself and led.
  it("does not count after it was put back in the place of a newer one", async () => {
    const cluster = await SmallCluster.started(3, {});
    await cluster.fill(5);
    const host = await cluster.follower();
    const { nodeId } = host;
    cluster.simulation.kill(host);
    const old = copyOf(host);
    host.disk.wipe();
    await cluster.restarted(host);
    const { members } = (await cluster.leader()).log();
    const present = members.present();
    const voters = present.voters.filter((voter) => voter !== nodeId);
    const learners = { learners: [nodeId], promotions: [{ nodeId }] };
    await cluster.result(members.change({ ...present, voters, ...learners }));
    await cluster.until("it votes with the newer disk", () => {
      const { membership } = host.node?.status().raft?.configuration ?? {};
      const isDone = membership?.outgoing === undefined && membership?.voters.includes(nodeId);
      return isDone === true && isVoter(host) === true;
    });
    await cluster.agreed();

    cluster.simulation.kill(host);
    restore(host, old);
    await cluster.restarted(host);
    await cluster.agreed();
    expect(isVoter(host)).toBe(false);
    const leader = cluster.host((await cluster.leader()).nodeId);
    const other = await cluster.follower(nodeId);
    cluster.simulation.kill(leader);
    await restart(cluster, other);
    await cluster.simulation.runFor(10_000);
    expect([host.node?.status().raft?.role, other.node?.healthy]).toEqual(["follower", false]);
  });

  it("does not count after its term and vote are lost, and reports it", async () => {
    const cluster = await SmallCluster.started(4, {});
    await cluster.append("k", "before");
    const leader = await cluster.leader();
    const host = await cluster.follower();
    cluster.simulation.kill(host);
    loseHardState(host);
    await restart(cluster, host);
    expect(host.node?.status()).toMatchObject({
      voter: false,
      waiting: expect.stringMatching(/its hard state was lost.*balsa members replace n\d/),
    });
    await cluster.append("k", "with it as a learner");
    const admitted = () =>
      leader.status().raft?.peers.find(({ peer }) => peer === host.nodeId)?.admitted;
    await cluster.until("the leader does not count it", () => admitted() === false);
  });
});
