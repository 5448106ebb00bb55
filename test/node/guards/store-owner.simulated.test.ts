import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import { SimRemoteStore } from "../../../src/testing/sim/cluster/remote-store.ts";
import { gathered, putBack } from "../../backups/rescue/copied-directories.ts";
import { killAll } from "../../backups/rescue/rescue-steps.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { REMOTE } from "../../features/remote-storage/stored-segments.ts";

/** Longer than a node waits before it reports that it is no owner. */
const REPORTED_MS = 20_000;

/** Starts three nodes whose log `orders` has old segments in the store. */
async function started() {
  const places = new Map<string, string>();
  const cluster = new SmallCluster(
    7,
    {},
    {
      deps: (nodeId, deps) => ({
        ...deps,
        remoteStore: store.forNode(nodeId),
        place: async () => places.get(nodeId) ?? nodeId,
      }),
    },
  );
  const { simulation } = cluster;
  const { hosts } = simulation;
  const store: SimRemoteStore = new SimRemoteStore(simulation.time, simulation.fork());

  await cluster.startFounders();
  const orders = await cluster.createLog("orders", REMOTE);
  await cluster.on(orders).fill(60);
  await simulation.runFor(3000);
  const before = [...store.objects.keys()];
  const deleted = () => before.filter((name) => !store.objects.has(name));
  const replica = async () => (await cluster.leaderOf(orders)).replica();

  const restart = async (some: readonly SimHost[], at: string | undefined) => {
    for (const host of some) if (host.node !== undefined) simulation.kill(host);
    for (const { nodeId } of some) places.set(nodeId, at === undefined ? nodeId : at + nodeId);
    for (const host of some) simulation.start(host);
    await simulation.runFor(6000);
  };

  const deletions = {
    trim: async () => cluster.result((await replica()).maintenance.trim(Offset(30))),
    retention: async () => cluster.result((await replica()).settings.change({ retentionMs: 1 })),
    "log deletion": () => cluster.delete(orders),
  };
  const deletes = async (how: keyof typeof deletions = "trim") => {
    await deletions[how]();
    await simulation.runFor(REPORTED_MS);
    return deleted().length > 0;
  };

  const problems = () =>
    hosts.flatMap(({ node }) => node?.defaultLog.problems() ?? []).map(({ kind }) => kind);
  return { cluster, orders, hosts, store, restart, deletes, problems };
}

describe("a cluster whose nodes all start at other places", () => {
  it.each(["trim", "retention", "log deletion"] as const)(
    "deletes no object for a %s, until the owners are removed",
    async (how) => {
      const { cluster, hosts, store, restart, deletes, problems } = await started();
      const { size } = store.objects;
      await restart(hosts, "copy of ");

      expect(await deletes(how)).toBe(false);
      expect(problems()).toEqual(Array(3).fill("remoteForeign"));

      store.owners.clear();
      await cluster.until("objects are deleted", () => store.objects.size < size);
      await cluster.until("all are owners", () => problems().length === 0);
    },
  );

  it("keeps an object whose upload was unfinished when the copy was made", async () => {
    const { cluster, orders, hosts, store, restart } = await started();
    const { state } = (await cluster.leaderOf(orders)).replica();
    const filling = cluster.on(orders).propose(await cluster.leaderOf(orders), "k", "last");
    await cluster.result(filling);
    void (await cluster.leaderOf(orders)).replica().maintenance.roll();
    while (state.remote?.upload === undefined) await cluster.simulation.runFor(1);
    const { object } = state.remote.upload;
    const copy = gathered(hosts);
    await cluster.until("the upload has ended", () => state.remote?.upload === undefined);

    killAll(cluster);
    for (const host of hosts) putBack(copy, host);
    await restart(hosts, "copy of ");

    expect((await cluster.leaderOf(orders)).replica().state.remote?.leaving).toContain(object);
    expect(store.objects.has(object)).toBe(true);
  });

  it("leaves the store to the original, which deletes when it is back", async () => {
    const { hosts, store, restart, deletes, problems } = await started();
    const owners = [...store.owners.keys()];
    await restart(hosts, "copy of ");
    expect([...store.owners.keys()]).toEqual(owners);

    await restart(hosts, undefined);
    expect([await deletes(), problems()]).toEqual([true, []]);
  });
});

describe("the owners of a store go on deleting", () => {
  it("after they have moved one at a time", async () => {
    const { hosts, restart, deletes, problems } = await started();
    for (const host of hosts) await restart([host], "new ");

    expect([await deletes(), problems()]).toEqual([true, []]);
  });

  it("after a node was replaced by one with an empty disk", async () => {
    const { cluster, store, restart, deletes, problems } = await started();
    const host = await cluster.follower();
    cluster.simulation.kill(host);
    host.disk.wipe();
    await restart([host], "new ");

    expect([await deletes(), problems(), store.owners.size]).toEqual([true, [], 3]);
  });

  it("after only one of them was entered, as during an upgrade", async () => {
    const { hosts, store, restart, deletes, problems } = await started();
    store.owners.clear();
    for (const host of hosts) await restart([host], undefined);

    expect([await deletes(), problems(), store.owners.size]).toEqual([true, [], 3]);
  });
});
