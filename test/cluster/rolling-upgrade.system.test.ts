// @module-tag longest
// @module-tag release
import { describe, expect, it } from "vitest";
import { BALSA, ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { flagsToReach } from "../support/cluster-commands.ts";
import { copyOf, untilSettled } from "../support/cluster-state.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/index.ts";
import { balsa } from "../cli/run-balsa.ts";
import { BilledOrders } from "../support/billed-orders.ts";
import { byTier, IS_SECOND_TIER } from "../support/seed.ts";
import { eventually } from "../support/until.ts";
import { AppendingClients } from "../support/cluster-clients.ts";
import { contradictions, type Copy } from "../support/cluster-history.ts";
import { versionsOf } from "../support/cluster-versions.ts";
import { type Library, PreviousRelease } from "../support/previous-release.ts";
import { Reminders } from "../support/reminders.ts";
import { LAST_RELEASE } from "../support/samples/releases.ts";
import { upgradeSecuredCluster } from "../support/upgrade/secured-upgrade.ts";

/** The number of new acknowledgements to wait for before the next node is restarted. */
const PROGRESS = 50;
/** A segment fills within `PROGRESS`, so each program meets checkpoints of the other one. */
const SEGMENT_BYTES = "12KiB";
/**
 * The load never stops, but is light enough to leave CPU time for the nodes that start. Appends in
 * flight share batches, so `PROGRESS` takes few commits.
 */
const LOAD = { inFlight: 8, pauseMs: byTier(1000, 400) };
const SHORT_PAUSE_MS = 30;

/** Runs `work` under so much load that appends are pending while a node stops or is upgraded. */
async function underLoad<T>(all: readonly AppendingClients[], work: () => Promise<T>): Promise<T> {
  for (const clients of all) clients.pauseMs = SHORT_PAUSE_MS;
  // Wait until every client has finished its last long pause.
  await acknowledgements(all, LOAD.inFlight + 1);
  const result = await work();
  for (const clients of all) clients.pauseMs = LOAD.pauseMs;
  return result;
}

async function acknowledgements(all: readonly AppendingClients[], count: number): Promise<void> {
  const goals = all.map((clients) => ({ clients, goal: clients.acknowledged + count }));
  await eventually(`${count} more acknowledgements`, () =>
    goals.every(({ clients, goal }) => clients.acknowledged >= goal),
  );
}

function progress(...all: readonly AppendingClients[]): Promise<void> {
  return underLoad(all, () => acknowledgements(all, PROGRESS));
}

/** Returns what a client of `library` sees: the first records, the members and the settings. */
async function seenBy({ connect, codecs }: Library, cluster: ProcessCluster) {
  await using client = await connect({ endpoints: cluster.endpoints });
  const records = [];
  for await (const record of client.tail({ from: "start", to: PROGRESS, codec: codecs.text })) {
    records.push({ offset: record.offset, value: record.value });
  }
  expect(records).toHaveLength(PROGRESS);
  const { members } = await client.admin.status();
  const { segmentBytes, retentionMs, cleanupPolicy } = await client.admin.settings();
  const ids = members.map(({ id }) => id).toSorted();
  return { records, ids, segmentBytes, retentionMs, cleanupPolicy };
}

async function loadOn(cluster: ProcessCluster, library: Library, log: string) {
  const load = { ...LOAD, library, log: log === "default" ? undefined : log };
  return { log, clients: await AppendingClients.start(1, cluster.endpoints, load) };
}

describe("a cluster of the last release", () => {
  it("is upgraded node by node under load, and can go back until `upgrade`", async () => {
    // Nodes are upgraded before clients, so the clients and commands are those of the release.
    const previous = new PreviousRelease();
    const library = await previous.library();
    await using cluster = await ProcessCluster.create({ segmentBytes: SEGMENT_BYTES, kafka: true });
    await cluster.startAll(previous.program);
    await using client = await library.connect({ endpoints: cluster.endpoints });
    const caughtUp = async () => {
      const words = ["wait", "--for", "caught-up", "--timeout", "4m", ...flagsToReach(cluster)];
      expect(await balsa(words, { program: previous.program })).toMatchObject({ code: 0 });
    };

    const [billed, reminders] = [new BilledOrders(cluster), new Reminders(cluster)];
    const round = (by: Library) => Promise.all([billed.round(by), reminders.round(by)]);
    await round(library);
    for (const name of ["bills", "unused"]) await client.logs.create(name);
    const loads = [
      await loadOn(cluster, library, "default"),
      await loadOn(cluster, library, "bills"),
    ];
    const clients = loads.map((load) => load.clients);
    await progress(...clients);
    const seen = await seenBy(library, cluster);

    const restart = async (nodeId: string, { program = BALSA, hasRound = false } = {}) => {
      await underLoad(clients, () => cluster.kill(nodeId, "SIGTERM"));
      cluster.start(nodeId, program);
      await caughtUp();
      await Promise.all([progress(...clients), (hasRound || IS_SECOND_TIER) && round(library)]);
    };
    // The first tier has a round with three new nodes, and one after the way back.
    for (const nodeId of cluster.nodeIds) await restart(nodeId, { hasRound: nodeId === "n3" });
    // The old release can still read everything, so one node is downgraded and upgraded again.
    await restart("n2", { program: previous.program, hasRound: true });
    // Nodes of both releases take part in a deletion and a creation.
    await client.logs.delete("unused");
    await client.logs.create("later");
    await restart("n2");

    const versions = async () => [
      ...new Set(await versionsOf(cluster, ["default", "bills", "later"])),
    ];
    expect(await versions()).toEqual([LAST_RELEASE.clusterVersion]);
    await using upgraded = await present.connect({ endpoints: cluster.endpoints });
    const reached = await underLoad(clients, () => upgraded.admin.upgrade());
    expect(reached).toMatchObject({ clusterVersion: CLUSTER_VERSION, topicsWithAnyRouting: [] });
    await eventually("every log on every node has reached the newest version", async () =>
      (await versions()).every((version) => version === CLUSTER_VERSION),
    );

    await Promise.all([progress(...clients), round(present)]);
    for (const by of [library, present]) expect(await seenBy(by, cluster)).toEqual(seen);

    await Promise.all(clients.map((one) => one.stop()));
    await reminders.finish();
    // `untilSettled` covers only the default log.
    await caughtUp();
    await untilSettled(cluster);
    for (const load of loads) expect(await lost(cluster, load.log, load.clients)).toEqual([]);
  });

  // This repeats the test above with more features, and takes minutes of CPU time.
  if (IS_SECOND_TIER) {
    it("is upgraded with TLS, encryption, lz4 and a remote storage", upgradeSecuredCluster);
  }
});

/** Returns what is wrong with what the clients appended to `log`, in the copy of any node. */
async function lost(
  cluster: ProcessCluster,
  log: string,
  { appends }: AppendingClients,
): Promise<readonly string[]> {
  const copies: Copy[] = [];
  for (const id of cluster.nodeIds) copies.push(await copyOf(cluster, id, log));
  return contradictions({ appends, copies });
}
