import { describe, expect, it } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { ALL_RIGHTS } from "../../../src/common/rights.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import { leaveFree } from "../../../src/testing/sim/faults/disk-faults.ts";
import { lowBytes } from "../../../src/testing/sim/options.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { type ClusterOptions, SmallCluster } from "../../support/small-cluster.ts";
import { RawWorker } from "../queues/raw-worker.ts";

const VALUE = Buffer.alloc(4000);
const PAYLOAD = encodeRecordBatch([{ key: Buffer.from("k"), value: VALUE, headers: [] }]);
const BATCH = { payload: PAYLOAD, recordCount: 1, producer: undefined };
/** The disks have room for fewer than `APPENDS` records. */
const [ROOM_BYTES, APPENDS] = [200_000, 60];

/** Starts a cluster with little room, whose default log has these settings. */
async function started(settings: Partial<LogSettings>, options: ClusterOptions = {}) {
  const small = { nodes: 1, maxUncommittedBytes: 8192, segmentBytes: 8192, ...options };
  const cluster = await SmallCluster.started(1, {}, small);
  const { simulation } = cluster;
  const client = await cluster.result(cluster.program().connect());
  await cluster.result(client.logs.create("other"));
  await cluster.result(client.log("other").producer().append({ value: "first" }));
  await cluster.result((await cluster.leadingLog()).replica().settings.change(settings));
  await simulation.runFor(2000);
  for (const host of simulation.hosts) leaveFree(host, lowBytes(simulation.options) + ROOM_BYTES);

  const offer = async (rights: readonly string[] = ALL_RIGHTS) => {
    const { proposals } = (await cluster.leadingLog()).replica();
    const batch = { ...BATCH, rights };
    const result = await cluster.result(new Promise((done) => proposals.append(batch, done)));
    return result instanceof LogError ? result : undefined;
  };
  const fill = async () => {
    for (let count = 0; count < APPENDS; count++) {
      const refusal = await offer();
      if (refusal !== undefined) return refusal;
      await simulation.runFor(500);
    }
    return undefined;
  };
  const parkJob = async () => {
    await offer();
    const queue = client.queue("mail");
    const fail = ({ offset }) => (offset === 0 ? Promise.reject(new Error("bad")) : undefined);
    void queue.work(fail, { maxAttempts: 1, onFailure: () => undefined }).catch(() => undefined);
    await simulation.runFor(1000);
  };
  const problems = async () => (await cluster.leadingLog()).problems().map(({ kind }) => kind);
  return { client, cluster, fill, offer, parkJob, problems, simulation };
}

describe("When room runs short", () => {
  it("a log with a parked job is refused, and the others go on", async () => {
    const rig = await started({ retentionMs: 1000 }, { nodes: 3 });
    const { client, cluster, fill, offer, problems, simulation } = rig;
    await rig.parkJob();

    expect(await fill()).toMatchObject({
      code: "STORAGE_FULL",
      outcome: "failed",
      message: expect.stringMatching(
        /short on n\d, .*: the queue "mail" of the log default has a parked job at offset 0/,
      ),
    });
    await cluster.result(client.log("other").producer().append({ value: VALUE }));
    expect(await problems()).toContain("heldLogFull");

    simulation.kill(cluster.host((await cluster.leader()).nodeId));
    await simulation.runFor(15_000);
    expect((await offer())?.message).toContain("parked job");

    await cluster.result(client.admin.dropJobs("mail", [0]));
    await simulation.runFor(5000);
    expect([await fill(), await problems()]).toEqual([
      undefined,
      expect.not.arrayContaining(["heldLogFull"]),
    ]);
    expect(cluster.traced("disk.low")).toEqual([]);
  });

  it("the error names the queue only to a caller who may inspect it", async () => {
    const { fill, offer, parkJob } = await started({ retentionMs: 1000 });
    await parkJob();
    await fill();

    expect((await offer(["append:billing"]))?.message).toContain(": a queue has a parked job");
  });

  it("a compacted log with a parked job is refused", async () => {
    const { fill, parkJob } = await started({
      cleanupPolicy: "compact",
      snapshotMaxRecordBytes: 8192,
    });
    await parkJob();

    expect((await fill())?.message).toContain("has a parked job at offset 0");
  });

  it("a log that keeps the records of a group is refused until the group reads them", async () => {
    const { client, cluster, fill } = await started({
      retentionBytes: 8192,
      retentionKeepUnprocessed: true,
    });
    await cluster.result(client.admin.seekGroup("audit", "start", { create: true }));

    expect((await fill())?.message).toContain('the group "audit" of the log default has not');
    void client.group("audit").work(() => undefined);
    await cluster.simulation.runFor(5000);
    expect(await fill()).toBeUndefined();
  });

  it("a log whose remote storage is away is refused", async () => {
    const settings = { remoteStorageEnable: true, localRetentionBytes: 1 };
    const { cluster, fill } = await started(settings, { remoteStorage: true });
    cluster.store.faultRate = 1;

    expect((await fill())?.message).toContain("the remote storage does not have these segments");
  });

  it("results wait for a held log, but its dead letters and other jobs go on", async () => {
    const { client, cluster, fill, offer, simulation } = await started({ retentionMs: 1000 });
    await cluster.result(client.logs.create("dead"));
    await offer();
    const holder = await RawWorker.join(cluster, { places: 1 });
    await fill();
    const end = (await cluster.result(client.offsets())).highWatermark;

    const [runs, notices]: [number[], string[]] = [[], []];
    const quiet = { maxAttempts: 1, onFailure: () => undefined };
    const onNotice = (notice: string) => void notices.push(notice);
    const copying = client.queue("copy", { source: "other" });
    void copying.work(({ offset }) => [`${runs.push(offset)}`], { ...quiet, onNotice });
    await cluster.until("the result waits", () => notices.length > 0);
    expect(notices[0]).toContain("results cannot be stored, because disk space is short");

    const fail = () => Promise.reject(new Error("bad"));
    void client
      .queue("jobs")
      .work(({ offset }) => (offset === 1 ? fail() : undefined), { ...quiet, deadLetters: "dead" });
    await simulation.runFor(3000);
    expect((await cluster.result(client.log("dead").offsets())).highWatermark).toBe(1);
    expect((await offer())?.code).toBe("STORAGE_FULL");

    holder.report(0);
    await cluster.until("it goes on", () => notices.at(-1)?.includes("no longer waits") === true);
    await simulation.runFor(1000);
    expect([runs, (await cluster.result(client.offsets())).highWatermark]).toEqual([[0], end + 1]);
  });
});

describe("A log takes all records on a small disk", () => {
  it("if its queue keeps up", async () => {
    const { client, fill } = await started({ retentionMs: 1000 });
    void client.queue("mail").work(() => undefined);

    expect(await fill()).toBeUndefined();
  });

  it("if retention.bytes limits what its parked job holds", async () => {
    const { fill, parkJob } = await started({ retentionMs: 1000, retentionBytes: 120_000 });
    await parkJob();

    expect(await fill()).toBeUndefined();
  });

  it("if the remote storage has what its parked job holds", async () => {
    const settings = { retentionMs: 1000, remoteStorageEnable: true, localRetentionBytes: 1 };
    const { fill, parkJob } = await started(settings, { remoteStorage: true });
    await parkJob();

    expect(await fill()).toBeUndefined();
  });
});
