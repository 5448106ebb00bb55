import { describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import type {
  Handshake,
  PeerHandler,
  PeerTransport,
} from "../../../src/transport/peer-transport.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const ALL = ["n1", "n2", "n3"];

/**
 * Who answers at a node's address in the log. A machine that is gone never answers. With "itself,
 * for the others", the configured addresses are dead, and a node cannot resolve its own old name.
 */
type Resident =
  "nobody" | "gone" | "itself" | "itself, for the others" | "original" | "another disk";

/** Stopped nodes, of which those in `moved` have the address `old-NAME` in the log. */
async function stoppedCluster(moved: readonly string[], resident: Resident) {
  const called = new Set<string | undefined>();
  const scene = {
    resident: "nobody" as Resident,
    called,
    greetings: [] as Handshake[],
    traced: "",
  };
  const withOldAddresses = (transport: PeerTransport): PeerTransport => {
    const [start, meet] = [transport.start.bind(transport), transport.meet.bind(transport)];
    let own: PeerHandler;
    transport.start = (handler) => start((own = handler));
    transport.meet = (peer, ...rest) => {
      const address = own.addressOf(peer);
      scene.called.add(address);
      const isDead = scene.resident === "itself, for the others" && address === peer;
      return isDead ? Promise.reject(new LogError("UNAVAILABLE", "retired")) : meet(peer, ...rest);
    };
    transport.contact = async (address, ours, timeoutMs) => {
      const isGreeting = address.startsWith("old-") && address !== `old-${ours.identity.nodeId}`;
      if (isGreeting) scene.greetings.push(ours);
      if (scene.resident === "itself, for the others") {
        if (isGreeting) return meet(address.replace("old-", ""), ours, timeoutMs);
        throw new LogError("UNAVAILABLE", "nobody is there");
      }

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
      deps: (_, deps) => ({
        ...deps,
        transport: withOldAddresses(deps.transport),
        trace: (event) => {
          if (event.event === "cluster.waiting") scene.traced += JSON.stringify(event);
          deps.trace?.(event);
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
  scene.resident = resident;
  const start = () => {
    for (const host of simulation.hosts) simulation.start(host);
  };
  return { cluster, scene, start };
}

/** The causes of the problem `addressOutdated` on the running nodes. */
function outdated(cluster: SmallCluster): readonly string[] {
  const problems = cluster.openLogs.flatMap((log) => log.problems());
  return problems.filter(({ kind }) => kind === "addressOutdated").map(({ what }) => what);
}

async function updateAddresses(cluster: SmallCluster, addresses: readonly string[]): Promise<void> {
  const nodes = addresses.map((peerAddress, at) => ({ nodeId: `n${at + 1}`, peerAddress }));
  const { members } = (await cluster.leadingLog()).replica();
  await cluster.result(members.change({ voters: ALL, nodes }));
  await cluster.agreed();
}

const HOW_TO_COPY = "to copy a cluster, restore a backup of it (docs/guide/backups.md)";

describe("a copy at other addresses", () => {
  it("calls no member of a stopped original, also when that returns", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "nobody");

    start();
    await cluster.simulation.runFor(15_000);

    expect(scene.called).toEqual(new Set(ALL));
    expect(scene.traced).toContain(HOW_TO_COPY);

    scene.resident = "original";
    await cluster.simulation.runFor(15_000);

    expect(scene.called).toEqual(new Set(ALL));
  });

  it("greets the original's members without a term, a disk mark or a configuration", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "nobody");

    start();
    await cluster.append("key", "value");

    const keys = new Set(scene.greetings.flatMap((greeting) => Object.keys(greeting)));
    expect(keys).toEqual(new Set(["identity", "voters", "formed", "members"]));
    expect(scene.greetings.flatMap(({ voters }) => voters)).toEqual([]);
  });

  it("ends at its start if the original runs", async () => {
    const { cluster, start } = await stoppedCluster(ALL, "original");

    start();

    await cluster.until("all end", () => cluster.simulation.hosts.every((host) => host.halted));
  });

  it("ends when its original returns, if it may call the original's members", async () => {
    const { cluster, scene, start } = await stoppedCluster(["n1"], "nobody");
    start();
    await cluster.simulation.runFor(5000);

    scene.resident = "original";

    await cluster.until("n1 ends", () => cluster.host("n1").halted !== undefined);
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

  it("all start if only the others can resolve a node's name in the log", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "itself, for the others");

    start();
    await cluster.append("key", "value");

    expect([...scene.called]).toEqual(expect.arrayContaining(["old-n1", "old-n2", "old-n3"]));
    expect(outdated(cluster)).toEqual([]);
  });

  it("go on when the old machines boot, and ask for the update until it is made", async () => {
    const { cluster, scene, start } = await stoppedCluster(ALL, "nobody");
    start();
    await cluster.append("key", "value");

    expect(outdated(cluster)).toEqual(
      ALL.map((name) => expect.stringContaining(`balsa members update ${name} ${name}`)),
    );

    scene.resident = "original";
    await cluster.simulation.runFor(5000);
    await cluster.append("key", "newer");

    expect(outdated(cluster)).toEqual(ALL.map(() => expect.stringContaining("the original")));

    await updateAddresses(cluster, ALL);

    expect(outdated(cluster)).toEqual([]);
    expect(cluster.nodes).toHaveLength(3);
  });

  it("call a member that has got the old address of another", async () => {
    const { cluster, start } = await stoppedCluster(ALL, "nobody");
    start();

    await updateAddresses(cluster, ["n1", "old-n1", "n3"]);

    const addresses = cluster.openLogs.map((log) => log.status().peerAddresses.get("n2"));
    expect(addresses).toEqual(["old-n1", "old-n1", "old-n1"]);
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
