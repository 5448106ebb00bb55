import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import type { LogError } from "../../../src/common/errors.ts";
import { FRAME_HEADER_BYTES, type ProducerStamp } from "../../../src/common/frame.ts";
import type { AppendAck } from "../../../src/replica/appends/append-api.ts";
import type { LogNode } from "../../../src/node/node.ts";
import { stopCleanly } from "../../../src/testing/sim/matrix/cluster-image.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const SIZES = [1, 2, 3];

async function startScrubbing(nodes: number, settings: Partial<LogSettings> = {}) {
  const cluster = new SmallCluster(nodes, settings, { nodes, scrubBytesPerSecond: 1 << 20 });
  await startAll(cluster);
  return cluster;
}

async function startAll(cluster: SmallCluster, hosts = cluster.simulation.hosts): Promise<void> {
  for (const host of hosts) cluster.simulation.start(host);
  await cluster.until("all have started", () =>
    hosts.every(({ node }) => node?.defaultLog.status().raft !== undefined),
  );
}

/**
 * Stops all nodes, and changes one byte of each of these entries on all of them.
 * @returns a function that makes these bytes intact again on one node
 */
async function corrupt(
  cluster: SmallCluster,
  indexes: readonly number[],
  byte = FRAME_HEADER_BYTES + 2,
) {
  await cluster.agreed();
  await cluster.simulation.runFor(1000);
  const leader = await cluster.leader();
  const places: { readonly file: string; readonly byte: number }[] = [];
  for (const index of indexes) {
    const { file, position } = await cluster.result(
      leader.defaultLog.replica().reader.entry(LogIndex(index)),
    );
    places.push({ file: `data/log/${file}`, byte: position + byte });
  }
  await stopCleanly(cluster.simulation);

  const flip = (nodeId: string): void => {
    for (const { file, byte } of places) cluster.host(nodeId).disk.flip(file, byte);
  };
  for (const { nodeId } of cluster.simulation.hosts) flip(nodeId);
  return flip;
}

async function indexOf(cluster: SmallCluster, offset: number): Promise<number> {
  return (
    await cluster.result(
      (await cluster.leader()).defaultLog.replica().reader.locate(Offset(offset)),
    )
  ).index;
}

async function untilLost(cluster: SmallCluster): Promise<void> {
  await cluster.until("all know that it is lost", () =>
    cluster.nodes.every((node) => node.defaultLog.status().corruption?.isLost === true),
  );
}

async function untilWhole(cluster: SmallCluster): Promise<void> {
  await cluster.until("nothing is corrupt", () =>
    cluster.nodes.every((node) => node.defaultLog.status().raft?.firstFaulty === undefined),
  );
}

function read(cluster: SmallCluster, node: LogNode, offset: number): Promise<unknown> {
  return cluster.result(
    node.defaultLog.replica().reader.read(Offset(offset), 4096, "linearizable"),
  );
}

function appendOnce(
  cluster: SmallCluster,
  node: LogNode,
  producer?: ProducerStamp,
): Promise<AppendAck | LogError> {
  const value = Buffer.from("x".repeat(150));
  const payload = encodeRecordBatch([{ key: undefined, value, headers: [] }]);
  const batch = { payload, recordCount: 1, producer };
  return cluster.result(
    new Promise((settle) => node.defaultLog.replica().proposals.append(batch, settle)),
  );
}

/** Sixty records, of which offset 3 is corrupt in a sealed segment; all nodes are down. */
async function withSealedEntry(
  nodes: number,
  settings?: Partial<LogSettings>,
): Promise<SmallCluster> {
  const cluster = await startScrubbing(nodes, settings);
  await cluster.fill(60);
  await corrupt(cluster, [await indexOf(cluster, 3)]);
  return cluster;
}

const CORRUPT = { code: "CORRUPT", retryable: false, outcome: "failed" };

describe("an entry of a sealed segment that no node has intact", () => {
  it.each(SIZES)("stops only its readers, in a cluster of %i", async (nodes) => {
    const cluster = await withSealedEntry(nodes);
    await startAll(cluster);
    await untilLost(cluster);
    expect(await appendOnce(cluster, await cluster.leader())).toMatchObject({ offset: 60 });
    for (const node of cluster.nodes) {
      expect(node.defaultLog.healthy).toBe(true);
      expect(node.defaultLog.status().corruption).toMatchObject({ stopsLog: false });
      const message = expect.stringMatching(/with offset 3 is corrupt \(log\/0+\.log, byte \d+\)/);
      await expect(read(cluster, node, 3)).rejects.toMatchObject({ ...CORRUPT, message });
      await expect(read(cluster, node, 0)).resolves.toMatchObject({ nextOffset: 3 });
      await expect(read(cluster, node, 4)).resolves.toMatchObject({ highWatermark: 61 });
    }
  });

  it.each(SIZES)(
    "is deleted by the trim that its error names, in a cluster of %i",
    async (nodes) => {
      const cluster = await withSealedEntry(nodes);
      await startAll(cluster);
      await untilLost(cluster);
      const leader = await cluster.leader();
      const [, before] =
        /--before-offset (\d+)/.exec(leader.defaultLog.status().corruption?.fix ?? "") ?? [];
      await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(Number(before))));
      await untilWhole(cluster);
      expect(await cluster.records(leader)).toHaveLength(60 - Number(before));
    },
  );

  it("has advice that says what a trim costs the histories of a log with a key index", async () => {
    const cluster = await withSealedEntry(1);
    await startAll(cluster);
    await untilLost(cluster);
    const { defaultLog } = await cluster.leader();
    expect(defaultLog.status().corruption?.fix).not.toContain("--on-trimmed");
    await cluster.result(defaultLog.replica().settings.change({ keyIndex: true }));
    expect(defaultLog.status().corruption?.fix).toMatch(/even a new one, .* --on-trimmed/);
  });

  it("is repaired everywhere when one node gets its copy back", async () => {
    const cluster = await startScrubbing(3);
    await cluster.fill(60);
    const restore = await corrupt(cluster, [await indexOf(cluster, 3)]);
    await startAll(cluster);
    await untilLost(cluster);
    cluster.simulation.kill(cluster.host("n2"));
    restore("n2");
    await cluster.restarted(cluster.host("n2"));
    await untilWhole(cluster);
    await cluster.append("k", "v");
    await cluster.agreed();
    for (const node of cluster.nodes) expect(await cluster.records(node)).toHaveLength(61);
  });

  it("is not reported as lost while a node is down, and appends continue", async () => {
    const cluster = await withSealedEntry(3);
    await startAll(cluster, [cluster.host("n1"), cluster.host("n2")]);
    await cluster.until("both have asked", () =>
      cluster.nodes.every((one) => one.defaultLog.status().corruption !== undefined),
    );
    const leader = await cluster.leader();
    expect(await appendOnce(cluster, leader)).toMatchObject({ offset: 60 });
    await expect(read(cluster, leader, 3)).rejects.toMatchObject({
      code: "UNAVAILABLE",
      message: expect.stringContaining("no answer from n3"),
    });
  });

  it("does not stop appends, even with more such entries than one round requests", async () => {
    const cluster = await startScrubbing(2);
    await cluster.fill(60);
    const first = await indexOf(cluster, 0);
    await corrupt(
      cluster,
      Array.from({ length: 40 }, (_, at) => first + at),
    );
    await startAll(cluster);
    await cluster.simulation.runFor(5000);
    expect(await appendOnce(cluster, await cluster.leader())).toMatchObject({ offset: 60 });
  });

  it("stops no reader if it has no records", async () => {
    const cluster = await startScrubbing(1);
    await cluster.fill(3);
    await cluster.result(
      (await cluster.leader()).defaultLog.replica().settings.change({ segmentBytes: 2000 }),
    );
    await cluster.fill(57);
    await corrupt(cluster, [(await indexOf(cluster, 2)) + 1]);
    await startAll(cluster);
    await untilLost(cluster);
    const leader = await cluster.leader();
    expect(await cluster.records(leader)).toHaveLength(60);
    // The state after a lost control entry is known from a checkpoint only.
    await cluster.fill(60);
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(70)));
    await untilWhole(cluster);
  });

  it("does not lose a named producer's sequence, and is deleted by a trim", async () => {
    const cluster = await startScrubbing(1);
    let leader = await cluster.leader();
    const { id, epoch } = await cluster.result(
      leader.defaultLog.replica().positions.open("producer", "import"),
    );
    leader.defaultLog.replica().proposals.openProducer(id, epoch);
    for (let sequence = 0; sequence < 60; sequence++) {
      await appendOnce(cluster, leader, { id, epoch, sequence });
    }
    await corrupt(cluster, [await indexOf(cluster, 3)]);
    await startAll(cluster);
    await untilLost(cluster);
    leader = await cluster.leader();
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(20)));
    await untilWhole(cluster);
    expect(leader.defaultLog.replica().positions.find("producer", "import")).toMatchObject({
      next: 60,
    });
  });

  it("fails reads by key with an error that names its place, until it is trimmed", async () => {
    const cluster = await withSealedEntry(1, { cleanupPolicy: "compact" });
    await startAll(cluster);
    await untilLost(cluster);
    const leader = await cluster.leader();
    await cluster.simulation.runFor(1000);
    await expect(
      cluster.result(leader.defaultLog.replica().keys.list.reached(Offset(60))),
    ).rejects.toMatchObject(CORRUPT);
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(20)));
    await cluster.simulation.runFor(1000);
    await cluster.result(leader.defaultLog.replica().keys.list.reached(Offset(60)));
    expect(leader.defaultLog.replica().keys.list.newestNow(Buffer.from("k3"))).toMatchObject({
      offset: 59,
    });
  });
});

describe("an entry after the last checkpoint that no node has intact", () => {
  it.each(SIZES)(
    "stops the log with an error that names the cause, in a cluster of %i",
    async (nodes) => {
      const cluster = await startScrubbing(nodes);
      await cluster.fill(4);
      const restore = await corrupt(cluster, [await indexOf(cluster, 2)]);
      await startAll(cluster);
      await untilLost(cluster);

      // Leaders come and go: the answer must be the same in every role.
      for (let round = 0; round < 10; round++) {
        for (const node of cluster.nodes) {
          expect(node.defaultLog.healthy).toBe(false);
          expect(node.defaultLog.status().waiting).toMatch(/offset 2 is corrupt.*balsa rescue/);
          expect(await appendOnce(cluster, node)).toMatchObject(CORRUPT);
          await expect(read(cluster, node, 0)).rejects.toMatchObject(CORRUPT);
        }
        await cluster.simulation.runFor(300);
      }

      cluster.simulation.kill(cluster.host("n1"));
      restore("n1");
      await cluster.restarted(cluster.host("n1"));
      expect(await cluster.append("k", "v")).toMatchObject({ offset: 4 });
      await cluster.until("all are healthy", () =>
        cluster.nodes.every((node) => node.defaultLog.healthy),
      );
    },
  );

  it("is not reported as lost while a node is down, and the error names that node", async () => {
    const cluster = await startScrubbing(3);
    await cluster.fill(4);
    await corrupt(cluster, [await indexOf(cluster, 2)]);
    await startAll(cluster, [cluster.host("n1"), cluster.host("n2")]);
    await cluster.simulation.runFor(5000);
    for (const node of cluster.nodes) {
      expect(node.defaultLog.healthy).toBe(false);
      expect(node.defaultLog.status().waiting).toContain("make n3 reachable");
      expect(await appendOnce(cluster, node)).toMatchObject({ retryable: true });
    }
  });

  it("does not make a node without peers hold one election after the other", async () => {
    const cluster = await startScrubbing(1);
    await cluster.fill(4);
    await corrupt(cluster, [await indexOf(cluster, 2)]);
    await startAll(cluster);
    await cluster.simulation.runFor(20_000);
    expect(cluster.nodes[0]?.defaultLog.status().raft?.currentTerm).toBe(2);
  });
});

// Found by seed 9520023 of the mix `one-log` with two nodes.
describe("a last entry with a corrupt header that only one of two voters has", () => {
  async function withLastEntry(write: (leader: LogNode) => void) {
    const cluster = await startScrubbing(2);
    const leader = await cluster.leader();
    // In a log with names, a start reads the headers of data entries too.
    await cluster.result(leader.defaultLog.replica().positions.open("producer", "import"));
    await cluster.agreed();
    const { nodeId, lastIndex } = leader.defaultLog.status().raft!;
    const { file, position, frame } = await cluster.result(
      leader.defaultLog.replica().reader.entry(lastIndex),
    );
    cluster.simulation.kill(cluster.host(nodeId === "n1" ? "n2" : "n1"));
    write(leader);
    await cluster.simulation.runFor(3000);
    await stopCleanly(cluster.simulation);
    cluster.host(nodeId).disk.flip(`data/log/${file}`, position + frame.length + 9);
    await startAll(cluster);
    await cluster.simulation.runFor(5000);
    return { cluster, node: cluster.host(nodeId).node! };
  }

  it("is cut off if it has records", async () => {
    const payload = encodeRecordBatch([{ key: undefined, value: Buffer.from("x"), headers: [] }]);
    const batch = { payload, recordCount: 1, producer: undefined };
    const { cluster } = await withLastEntry((leader) =>
      leader.defaultLog.replica().proposals.append(batch, () => {}),
    );
    expect(await cluster.append("k", "v")).toMatchObject({ offset: 0 });
  });

  it("stops the log and says what to do if it may change the membership", async () => {
    const { cluster, node } = await withLastEntry((leader) => {
      leader.defaultLog
        .replica()
        .settings.change({ retentionMs: 60_000 })
        .catch(() => {});
    });
    expect(node.defaultLog.healthy).toBe(false);
    expect(node.defaultLog.status().waiting).toMatch(/is corrupt.*balsa rescue/);
    expect(await appendOnce(cluster, node)).toMatchObject(CORRUPT);
  });
});
