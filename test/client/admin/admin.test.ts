import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { connect, type LogSettings } from "../../../src/index.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { failureOf, withinSomeLimit } from "../../support/until.ts";

describe("settings", () => {
  it("are read from the leader, with null for an unlimited one", async () => {
    await using cluster = await startFakeCluster(2);
    cluster.node("n1").maintenance.current = {
      ...cluster.node("n1").maintenance.current,
      retentionBytes: 8 << 20,
      minCleanableDirtyRatio: 0.25,
    };
    await using client = await connect(cluster.addressOf("n2"));

    expect(await client.admin.settings()).toEqual({
      segmentBytes: 64 << 20,
      segmentMs: null,
      retentionMs: null,
      retentionBytes: 8 << 20,
      cleanupPolicy: "delete",
      compactionStrategy: "key",
      minCleanableDirtyRatio: 0.25,
      minCompactionLagMs: 0,
      deleteRetentionMs: 86_400_000,
      snapshotMaxRecordBytes: 20 << 20,
      snapshotMaxIntervalMs: 3_600_000,
      keyIndex: false,
      keyRouting: "auto",
      retentionKeepUnprocessed: false,
      remoteStorageEnable: false,
      maxCompactionLagMs: null,
      localRetentionMs: null,
      localRetentionBytes: null,
      messageTimestampType: "LogAppendTime",
      maxMessageBytes: null,
      compactionKeepLastRecord: false,
      segmentRecords: null,
      compactionWindowMs: 86_400_000,
    });
  });

  it("are found although the first node does not list the leader yet", async () => {
    await using cluster = await startFakeCluster(2);
    const { addresses } = cluster.node("n2");
    addresses.delete("n1");
    await using client = await connect(cluster.addressOf("n2"));
    const asking = client.admin.settings();
    expect((await client.admin.status()).members.map(({ id }) => id)).toEqual(["n2"]);
    addresses.set("n1", cluster.addressOf("n1"));
    expect(await asking).toMatchObject({ cleanupPolicy: "delete" });
  });

  it("are changed by the leader, which returns all of them", async () => {
    await using cluster = await startFakeCluster(3);
    const follower = cluster.node("n3").maintenance;
    const leader = cluster.addressOf("n1");
    follower.refuse = new LogError("NOT_LEADER", "the leader is n1", { leader });
    await using client = await connect(cluster.addressOf("n3"));
    const changed = await client.admin.changeSettings({
      retentionMs: 60_000,
      segmentMs: null,
      minCleanableDirtyRatio: 0.3,
    });
    expect(changed).toMatchObject({ retentionMs: 60_000, segmentMs: null, segmentBytes: 64 << 20 });
    expect(cluster.node("n1").maintenance.current).toMatchObject({
      retentionMs: 60_000,
      segmentMs: undefined,
      minCleanableDirtyRatio: 0.3,
    });
    expect(follower.calls).toEqual([]);
  });

  it.each([
    [{ segmentBytes: null }, "segmentBytes cannot be unlimited"],
    [{ segmentByte: 1 }, "there is no setting segmentByte"],
    [{ segmentRecords: 0 }, "segmentRecords cannot be 0"],
    [{ segmentRecords: "5k" }, 'segmentRecords cannot be "5k"'],
    [{ compactionWindowMs: null }, "compactionWindowMs cannot be unlimited"],
    [{ retentionMs: -1 }, "retentionMs cannot be -1"],
    [{ retentionMs: 1.5 }, "retentionMs cannot be 1.5"],
    [{ minCleanableDirtyRatio: Number.NaN }, "minCleanableDirtyRatio cannot be NaN"],
  ])("refuse %j before a call is made", async (changes, message) => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect(cluster.addressOf("n1"));
    const changing = client.admin.changeSettings(changes as Partial<LogSettings>);
    await expect(changing).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining(message),
    });
    expect(cluster.node("n1").maintenance.calls).toEqual([]);
  });
});

describe("a change that only the leader makes", () => {
  it("goes to the leader that a hint names, and the client remembers it", async () => {
    await using cluster = await startFakeCluster(2);
    const [n1, n2] = cluster.nodes;
    const leader = cluster.addressOf("n1");
    if (n2 !== undefined) {
      n2.maintenance.refuse = new LogError("NOT_LEADER", "the leader is n1", { leader });
    }
    await using client = await connect(cluster.addressOf("n2"));
    expect(await client.admin.trim(5)).toEqual({ logStartOffset: 5 });
    expect(await client.admin.roll()).toEqual({ firstIndex: 1 });
    expect(await client.admin.triggerSnapshot({ timeoutMs: 50_001 })).toMatchObject({
      index: 0,
      offset: 0,
      cleanup: { freedBytes: 90 },
    });
    expect(n1?.maintenance.calls).toEqual(["trim 5", "roll", "snapshotAndClean 25000"]);
  });

  it("waits for the end of an election", async () => {
    await using cluster = await startFakeCluster(1);
    const { maintenance } = cluster.node("n1");
    let refusals = 0;
    maintenance.roll = async () => {
      if (++refusals < 4) throw new LogError("NO_QUORUM", "no leader is known");
      return LogIndex(9);
    };
    await using client = await connect(cluster.addressOf("n1"));
    expect(await client.admin.roll()).toEqual({ firstIndex: 9 });
    expect(refusals).toBe(4);
  });

  it("fails with the last error when it times out", async () => {
    await using cluster = await startFakeCluster(1);
    cluster.node("n1").maintenance.refuse = new LogError("NO_QUORUM", "no leader is known");
    await using client = await connect(cluster.addressOf("n1"));
    await withinSomeLimit(
      (timeoutMs) => failureOf(client.admin.trim(1, { timeoutMs })),
      (error) =>
        expect(error).toMatchObject({
          code: "NO_QUORUM",
          message: expect.stringContaining("gave up after"),
        }),
    );
  });

  it("has an unknown outcome when it times out before the answer", async () => {
    await using cluster = await startFakeCluster(1);
    cluster.node("n1").maintenance.roll = () => new Promise(() => undefined);
    await using client = await connect(cluster.addressOf("n1"));
    await expect(client.admin.roll({ timeoutMs: 100 })).rejects.toMatchObject({
      code: "TIMEOUT",
      outcome: "unknown",
      retryable: false,
    });
  });

  it("is tried once if retries are off or the error is permanent", async () => {
    await using cluster = await startFakeCluster(1);
    const { maintenance } = cluster.node("n1");
    let asked = 0;
    maintenance.roll = async () => {
      asked++;
      throw new LogError("NO_QUORUM", "no leader is known");
    };
    const endpoints = cluster.addressOf("n1");
    await using once = await connect({ endpoints, retry: false });
    await expect(once.admin.roll()).rejects.toMatchObject({ code: "NO_QUORUM" });
    expect(asked).toBe(1);
    maintenance.refuse = new LogError("INVALID_ARGUMENT", "retention.bytes is too small");
    await using client = await connect(endpoints);
    await expect(client.admin.changeSettings({ retentionBytes: 1 })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      outcome: "failed",
    });
  });

  it("refuses an invalid offset", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect(cluster.addressOf("n1"));
    for (const offset of [-1, 1.5, Number.NaN, 2 ** 53]) {
      await expect(client.admin.trim(offset)).rejects.toThrow(`${offset} is not a valid offset`);
    }
  });
});

describe("a call to one member", () => {
  it("goes to the named member, or to the leader", async () => {
    await using cluster = await startFakeCluster(3);
    const segment = {
      file: "f",
      state: "active" as const,
      bytes: 10,
      firstTimestamp: 1,
      lastTimestamp: 2,
      baseOffset: Offset(0),
      nextOffset: Offset(3),
      firstIndex: LogIndex(1),
      lastIndex: LogIndex(2),
    };

    const outlook = { segment, reason: "active", explanation: "takes appends" } as const;
    cluster.node("n3").maintenance.segments = [
      { ...outlook, goesAtWallMs: undefined, object: undefined },
    ];
    cluster.node("n3").maintenance.snapshot = {
      index: LogIndex(7),
      checkpoints: [],
      corrupt: [],
      transfers: [],
    };
    await using client = await connect(cluster.addressOf("n2"));

    const third = await client.admin.segments({ member: "n3" });
    expect(third.segments[0]).toEqual({
      ...segment,
      reason: "active",
      explanation: "takes appends",
      keyIds: [],
      object: "",
    });
    expect((await client.admin.segments()).nodeId).toBe("n1");

    expect(await client.admin.snapshots({ member: "n3" })).toMatchObject({ index: 7 });
    expect((await client.admin.snapshots()).nodeId).toBe("n1");
  });

  it("fails for a member that does not exist or is down", async () => {
    await using cluster = await startFakeCluster(2);
    await using client = await connect(cluster.addressOf("n1"));
    await expect(client.admin.segments({ member: "n9" })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("there is no member n9; members:"),
      hint: "members: n1, n2",
    });
    await cluster.services[1]?.close();
    await expect(client.admin.snapshots({ member: "n2" })).rejects.toMatchObject({
      code: "UNAVAILABLE",
      message: expect.stringContaining("n2 is down"),
    });
  });
});

describe("the leadership", () => {
  it("is transferred by the leader, to the named member or to any", async () => {
    await using cluster = await startFakeCluster(3);
    await using client = await connect(cluster.addressOf("n1"));
    expect(await client.admin.transferLeadership("n3")).toMatchObject({ leaderId: "n3" });
    expect(cluster.node("n1").leaderId).toBe("n3");
    expect(await client.admin.transferLeadership()).toMatchObject({ leaderId: "n2" });
  });
});
