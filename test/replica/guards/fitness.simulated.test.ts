import { describe, expect, it, onTestFinished, vi } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { FRAME_HEADER_BYTES } from "../../../src/common/frame.ts";
import { KeyIndexMonitor } from "../../../src/features/keys/keys.ts";
import { FIT, UNFIT_CAUSES } from "../../../src/raft/fitness.ts";
import type { LocalLog } from "../../../src/node/local-log.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import { EntryRepair } from "../../../src/replica/repair/entry-repair.ts";
import { lowBytes } from "../../../src/testing/sim/options.ts";
import type { RemoteStore } from "../../../src/storage/remote/remote-store.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

/** Starts three nodes whose named logs are idle, and are led by their preferred leaders. */
async function started(logs = 0) {
  const cluster = await SmallCluster.started(1);
  const { simulation } = cluster;
  const ids: string[] = [];
  for (let at = 0; at < logs; at++) ids.push(await cluster.create(`log-${at}`));
  await simulation.runFor(15_000);
  const fill = (nodeId: string): void => {
    const { disk } = cluster.host(nodeId);
    disk.capacityBytes = Number.MAX_SAFE_INTEGER;
    disk.capacityBytes -= disk.freeBytes - Math.floor(lowBytes(simulation.options) / 3);
  };
  const free = (nodeId: string): void => {
    cluster.host(nodeId).disk.capacityBytes = Number.POSITIVE_INFINITY;
  };
  const logsOn = (nodeId: string): readonly LogApi[] => cluster.host(nodeId).node?.logs() ?? [];
  const ledBy = (nodeId: string): number =>
    logsOn(nodeId).filter((log) => log.status().raft?.role === "leader").length;
  const terms = () => logsOn("n1").map((log) => log.status().raft?.currentTerm);
  const append = (log: LogApi): Promise<unknown> => {
    const payload = encodeRecordBatch([{ key: undefined, value: Buffer.from("v"), headers: [] }]);
    const batch = { payload, recordCount: 1, producer: undefined };
    return cluster.result(new Promise((settle) => log.replica().proposals.append(batch, settle)));
  };
  const leader = (await cluster.leader()).nodeId;
  const [one = "", other = ""] = ["n1", "n2", "n3"].filter((nodeId) => nodeId !== leader);
  return { append, cluster, fill, free, ids, leader, ledBy, one, other, simulation, terms };
}

describe("A node whose disk is nearly full", () => {
  it("hands over all its logs, and gets them back only when it has room", async () => {
    const { append, cluster, fill, free, ids, leader, ledBy, simulation, terms } = await started(6);
    expect(ledBy(leader)).toBe(3);
    fill(leader);
    await cluster.until("it leads nothing", () => ledBy(leader) === 0, 4000);
    for (const id of ids) {
      expect(await append(await cluster.leaderOf(id))).toHaveProperty("offset", 0);
    }
    const { transfer } = (await cluster.leadingLog()).replica();
    const before = terms();
    await simulation.runFor(25_000);
    await expect(cluster.result(transfer.request(leader))).rejects.toThrow("nearly full disk");
    expect(terms()).toEqual(before);
    free(leader);
    await cluster.until("it leads its named logs again", () => ledBy(leader) === 2);
  });

  it("sends its waiting readers to other nodes, and serves them again later", async () => {
    const { cluster, fill, free, one, simulation } = await started();
    const { reader } = (cluster.openLogs.find(({ nodeId }) => nodeId === one) as LogApi).replica();
    const waited = reader.waitBeyond(Offset(0)).catch((error: unknown) => error);
    fill(one);
    await simulation.runFor(1500);
    await cluster.fill(1);
    const message = `${one} lacks committed entries: its disk is too full to take entries`;
    await expect(cluster.result(reader.offsets("linearizable"))).rejects.toThrow(message);
    expect(await waited).toMatchObject({ code: "UNAVAILABLE", message });
    free(one);
    await cluster.agreed();
    expect(await cluster.result(reader.offsets("linearizable"))).toHaveProperty("highWatermark", 1);
  });

  it("keeps its logs while all disks are full, and names those disks", async () => {
    const { append, cluster, fill, leader, simulation, terms } = await started(3);
    const before = terms();
    for (const nodeId of ["n1", "n2", "n3"]) fill(nodeId);
    await simulation.runFor(15_000);
    expect(terms()).toEqual(before);
    expect(await append(await cluster.leadingLog())).toMatchObject({
      code: "STORAGE_FULL",
      message: `too little disk space is left on n1, n2 and n3, and ${leader} leads this log`,
    });
    simulation.kill(cluster.host(leader));
    expect((await cluster.leader()).nodeId).not.toBe(leader);
  });

  it("accepts a shorter retention between appends that it refuses", async () => {
    const { append, cluster, fill, simulation } = await started();
    for (const nodeId of ["n1", "n2", "n3"]) fill(nodeId);
    await simulation.runFor(1500);
    const log = await cluster.leadingLog();
    const changed = log.replica().settings.change({ retentionBytes: 8192 });
    expect(await append(log)).toHaveProperty("code", "STORAGE_FULL");
    expect(await cluster.result(changed)).toHaveProperty("retentionBytes", 8192);
  });

  it.each(["one", "other"] as const)("lets a fit node win an election (%s)", async (which) => {
    const rig = await started();
    const { append, cluster, fill, leader, simulation } = rig;
    fill(rig[which]);
    await simulation.runFor(1500);
    simulation.kill(cluster.host(leader));
    const next = await cluster.leadingLog();
    expect(next.nodeId).not.toBe(rig[which]);
    await simulation.runFor(1500);
    expect(await append(next)).toHaveProperty(
      "message",
      `too little disk space is left on ${rig[which]}, ` +
        "and the other nodes that answer are no majority",
    );
  });

  it("wins if it alone has the whole log, and then hands over", async () => {
    const { cluster, fill, leader, ledBy, one, other, simulation } = await started();
    simulation.kill(cluster.host(other));
    await cluster.fill(3);
    fill(one);
    await simulation.runFor(1500);
    simulation.kill(cluster.host(leader));
    await cluster.restarted(cluster.host(other));
    expect((await cluster.leader()).nodeId).toBe(one);
    await cluster.until("the fit node leads", () => ledBy(other) === 1, 5000);
  });
});

describe("A leader that cannot serve some calls", () => {
  it("hands over while its key index is stuck, also after the log has quiesced", async () => {
    const { cluster, simulation } = await started();
    const id = await cluster.create("events", { keyIndex: true });
    await simulation.runFor(15_000);
    const stuck = await cluster.leaderOf(id);
    const read = vi.spyOn(stuck.replica().reader, "read");
    read.mockRejectedValue(new LogError("UNAVAILABLE", "the segment cannot be read"));
    await cluster.appendTo(id, "first");
    await cluster.until("it hands over", () => stuck.status().raft?.role !== "leader", 8000);
    await simulation.runFor(25_000);
    expect(stuck.status().raft).toMatchObject({
      role: "follower",
      currentTerm: 2,
      quiescent: true,
    });
    read.mockRestore();
    await cluster.until("it leads again", () => stuck.status().raft?.role === "leader");
  });

  it("hands over if its program has lost its state", async () => {
    const lost = new Set<string>();
    const cluster = await SmallCluster.started(
      1,
      {},
      {
        deps: (nodeId, given) => ({
          ...given,
          embedded: {
            savedTo: 0,
            get isLost() {
              return lost.has(nodeId);
            },
          },
        }),
      },
    );
    lost.add((await cluster.leader()).nodeId).add((await cluster.follower()).nodeId);
    await cluster.simulation.runFor(6000);
    expect(lost).not.toContain((await cluster.leader()).nodeId);
  });

  it("hands over to the only node that has the remote storage of the log", async () => {
    const cluster = await SmallCluster.started(
      1,
      { remoteStorageEnable: true },
      {
        remoteStorage: true,
        deps: (nodeId, given) => (nodeId === "n2" ? given : { ...given, remoteStore: undefined }),
      },
    );
    await cluster.agreed();
    await cluster.result((await cluster.leadingLog()).replica().transfer.request("n1"));
    await cluster.simulation.runFor(6000);
    expect((await cluster.leader()).nodeId).toBe("n2");
  });

  it("hands over if its uploads keep failing, and the next leader makes them", async () => {
    const failing = new Set<string>();
    const uploaders = new Set<string>();
    const storeOf = (nodeId: string, store: RemoteStore): RemoteStore => ({
      ...store,
      async put(name, content, bytes) {
        if (failing.has(nodeId)) throw new LogError("UNAVAILABLE", "the store denies access");
        await store.put(name, content, bytes);
        if (!name.includes("/owners/")) uploaders.add(nodeId);
      },
    });
    const cluster = await SmallCluster.started(
      1,
      { remoteStorageEnable: true },
      {
        remoteStorage: true,
        deps: (nodeId, given) => ({
          ...given,
          remoteStore: given.remoteStore && storeOf(nodeId, given.remoteStore),
        }),
      },
    );
    const log = await cluster.leadingLog();

    failing.add(log.nodeId);
    await cluster.fill(30);
    await cluster.until("a segment is uploaded", () => uploaders.size > 0, 60_000);

    const unfitness = UNFIT_CAUSES.remoteStore.bit;
    expect(log.status().raft).toMatchObject({ role: "follower", unfitness });
    expect(log.problems()).toMatchObject([{ kind: "remoteDelayed" }]);
  });

  it("hands over while it gets no copy of a corrupt entry", async () => {
    const cluster = await SmallCluster.started(1, {}, { scrubBytesPerSecond: 1 << 20 });
    await cluster.fill(60);
    await cluster.agreed();
    const log = await cluster.leadingLog();
    const answer = vi.spyOn(EntryRepair.prototype, "answer");
    onTestFinished(() => answer.mockRestore());
    answer.mockRejectedValue(new LogError("UNAVAILABLE", "the copy does not arrive"));
    const { file, position } = await cluster.result(log.replica().reader.locate(Offset(3)));
    cluster.host(log.nodeId).disk.flip(`data/log/${file}`, position + FRAME_HEADER_BYTES + 2);
    await cluster.until("it hands over", () => log.status().raft?.role !== "leader");
    expect(log.status().raft?.unfitness).toBe(UNFIT_CAUSES.corruption.bit);
    expect(await cluster.records(await cluster.leader())).toHaveLength(60);
    answer.mockRestore();
    await cluster.until("it is fit again", () => log.status().raft?.unfitness === FIT);
  });

  it("hands over if a call needs a log that is not open on its node", async () => {
    const { cluster, ids, leader, simulation } = await started(1);
    const [id = ""] = ids;
    const node = await cluster.leader();
    vi.spyOn(node.find(id) as LocalLog, "recoveredReplica", "get").mockReturnValue(undefined);
    node.defaultLog.replica().sources.need(id);
    await simulation.runFor(6000);
    expect((await cluster.leader()).nodeId).not.toBe(leader);
    expect(node.defaultLog.problems()).toMatchObject([
      {
        kind: "sourceUnreadable",
        what: `it needs the log with the id ${id}, but it is not open here`,
      },
    ]);
  });
});

describe("The watch of a key index", () => {
  /**
   * Returns whether the index keeps up at each position, while the log grows by 100 records a step.
   */
  function verdicts(...positions: readonly number[]): readonly boolean[] {
    const watch = new KeyIndexMonitor();
    return positions.map((position, at) => watch.keepsUp(position, Offset(100 * (at + 1))));
  }

  it("accepts an index that falls behind a busy log, until it stands still", () => {
    expect(verdicts(100, 110, 120, 130, 130)).toEqual([true, true, true, true, false]);
  });

  it("waits until an index that is being built has caught up", () => {
    expect(verdicts(10, 50, 150, 390)).toEqual([false, false, false, true]);
  });
});
