import { describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import type { PeerHandler, PeerTransport } from "../../../src/transport/peer-transport.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const ALL = ["n1", "n2", "n3"];

/** Who answers at a node's address in the log. A machine that is gone never answers. */
type Resident = "nobody" | "gone" | "itself" | "original" | "another disk";

/** Stopped nodes, of which those in `moved` have the address `old-NAME` in the log. */
async function stoppedCluster(moved: readonly string[], resident: Resident) {
  const scene = { resident, called: new Set<string | undefined>(), traced: "" };
  const withOldAddresses = (transport: PeerTransport): PeerTransport => {
    const [start, meet] = [transport.start.bind(transport), transport.meet.bind(transport)];
    let own: PeerHandler;
    transport.start = (handler) => start((own = handler));
    transport.meet = (peer, ...rest) => {
      scene.called.add(own.addressOf(peer));
      return meet(peer, ...rest);
    };
    transport.contact = async (_, ours) => {
      if (scene.resident === "nobody") throw new LogError("UNAVAILABLE", "nobody is there");
      if (scene.resident === "gone") return new Promise(() => undefined);
      const answer = await own.meet(ours);
      const other = {
        itself: {},
        original: { bootId: "other" },
        "another disk": { bootId: "other", diskId: "other" },
      }[scene.resident];
      return { ...answer, identity: { ...answer.identity, ...other } };
    };
    return transport;
  };

  const cluster = await SmallCluster.started(
    1,
    {},
    {
      ports: (_, ports) => ({
        ...ports,
        transport: withOldAddresses(ports.transport),
        trace: (event) => {
          if (event.event === "cluster.waiting") scene.traced += JSON.stringify(event);
          ports.trace?.(event);
        },
      }),
    },
  );
  const nodes = moved.map((nodeId) => ({ nodeId, peerAddress: `old-${nodeId}` }));
  const { members } = (await cluster.leadingLog()).replica();
  await cluster.result(members.change({ voters: ALL, nodes }));
  await cluster.agreed();

  const { simulation } = cluster;
  for (const host of simulation.hosts) simulation.kill(host);
  scene.called.clear();
  const start = () => {
    for (const host of simulation.hosts) simulation.start(host);
  };
  return { cluster, scene, start };
}

const HOW_TO_COPY = "to copy a cluster, restore a backup of it (docs/guide/backups.md)";

describe("a copy at other addresses", () => {
  it("calls no member of a stopped original, and ends when that returns", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "nobody");

    start();
    await cluster.simulation.runFor(15_000);

    expect(scene.called).toEqual(new Set(ALL));
    expect(scene.traced).toContain(HOW_TO_COPY);

    scene.resident = "original";
    await cluster.until("all end", () => cluster.simulation.hosts.every((host) => host.halted));
  });

  it("ends if it is a single node whose original runs", async () => {
    const { cluster, start } = await stoppedCluster(["n1"], "original");
    const host = cluster.host("n1");

    start();
    await cluster.until("n1 ends", () => host.halted !== undefined, 1000);

    expect(host.halted?.message).toContain(`the original runs at old-n1; ${HOW_TO_COPY}`);
  });
});

describe("nodes that have only moved", () => {
  it("all start if their old names still lead to them", async () => {
    const { cluster, start } = await stoppedCluster(ALL, "itself");

    start();

    await cluster.append("key", "value");
  });

  it("all start at their configured addresses if the old machines are gone", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "gone");

    start();

    await cluster.append("key", "value");
    expect(scene.called).toEqual(new Set(ALL));
  });

  it.each(["nobody", "gone", "another disk"] as const)(
    "start at once if one has moved, and its old address has: %s",
    async (resident) => {
      const { cluster } = await stoppedCluster(["n1"], resident);
      const host = cluster.host("n1");
      const hasLog = () => host.node?.defaultLog.status().raft !== undefined;

      // No other node runs, so none can end a wait.
      cluster.simulation.start(host);
      await cluster.until("n1 has opened its log", hasLog, 1000);
      await cluster.simulation.runFor(5000);

      expect(host.halted).toBeUndefined();
    },
  );
});
