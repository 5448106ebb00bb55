import { describe, expect, it } from "vitest";
import { callNode } from "../../../src/cli/connection/call-node.ts";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import type { SegmentRetention } from "../../../src/features/maintenance/maintenance-api.ts";
import { metricsText } from "../../../src/service/metrics-text.ts";
import { startService } from "../../../src/service/server.ts";
import { DEFAULT_LOG_SETTINGS } from "../../../src/statemachine/settings.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { FakeNode } from "../../support/fake-node.ts";
import { answerOf } from "../../support/raw-log-client.ts";
import { RawAdminClient } from "./raw-admin-client.ts";

async function oneNode() {
  const cluster = await startFakeCluster(1);
  const admin = new RawAdminClient(cluster.addressOf("n1"));
  return {
    admin,
    node: cluster.node("n1"),
    async [Symbol.asyncDispose]() {
      admin[Symbol.dispose]();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

const SEALED: SegmentRetention = {
  segment: {
    file: "00000000000000000000.log",
    state: "sealed",
    bytes: 1024,
    baseOffset: Offset(0),
    nextOffset: Offset(10),
    firstIndex: LogIndex(1),
    lastIndex: LogIndex(4),
    firstTimestamp: 1_700_000_000_000,
    lastTimestamp: 1_700_000_000_500,
  },
  reason: "retained",
  explanation: "retention.ms keeps 1h, its newest record is 3m old",
  goesAtWallMs: 1_700_003_600_500.7,
  object: "c1/1-a",
};

const NO_CHANGE = {
  peerAddress: "",
  by: "",
  autoPromote: false,
  dryRun: false,
};

describe("a member", () => {
  it("transfers its leadership before its removal, but for no other change", async () => {
    await using one = await oneNode();
    one.node.membership = { voters: ["n1", "n2", "n3"] };
    const remove = { ...NO_CHANGE, change: "remove" };
    answerOf(await one.admin.call("ChangeMember", { ...remove, nodeId: "n3" }));
    expect(one.node.leaderId).toBe("n1");
    answerOf(await one.admin.call("ChangeMember", { ...remove, nodeId: "n1" }));
    expect(one.node.leaderId).toBe("n2");
    expect(one.node.membership.voters).toEqual(["n2"]);
  });

  // An address takes effect before it is committed, so a typo could stop a cluster of two forever.
  it("keeps its address if it does not answer at the new one and the log needs it", async () => {
    await using one = await oneNode();
    one.node.membership = { voters: ["n1", "n2"] };
    one.node.deserted = ["n2:1"];
    const update = { ...NO_CHANGE, change: "update", nodeId: "n2" };
    const refused = await one.admin.call("ChangeMember", { ...update, peerAddress: "n2:1" });
    expect(refused).toMatchObject({ message: expect.stringContaining("n2 does not answer") });
    answerOf(await one.admin.call("ChangeMember", { ...update, peerAddress: "n2:2" }));
    one.node.membership = { voters: ["n1", "n2", "n3"] };
    answerOf(await one.admin.call("ChangeMember", { ...update, peerAddress: "n2:1" }));
    expect(one.node.membership.nodes).toMatchObject([{ peerAddress: "n2:1" }]);
  });
});

describe("diagnostics", () => {
  it("arrive whole from a node with 256 logs that have the longest names", async () => {
    const node = new FakeNode("n1");
    const sample = { name: "balsa_some", labels: { log: "x".repeat(249) }, value: 1 };
    const samples = Array.from({ length: 256 * 160 }, () => sample);
    node.families = [{ name: sample.name, help: "Some.", kind: "gauge", samples }];
    const service = await startService({ node, listen: "127.0.0.1:0", version: "1" });
    try {
      const request = { metricPrefixes: [] };
      const answer = await callNode(service.address, "Diagnostics", request, 60_000);
      expect(answer.metrics.length).toBe(metricsText(node.families).length);
    } finally {
      await service.close();
    }
  });

  it("have the metrics of the node, and the settings with which it was started", async () => {
    const node = new FakeNode("n1");
    const configuration = [
      { key: "cluster.voters", value: { n1: "a:1", n2: "b:2" }, origin: "n1.yaml:3" },
    ];
    const service = await startService({
      node,
      listen: "127.0.0.1:0",
      version: "1",
      configuration,
    });

    try {
      using admin = new RawAdminClient(service.address);
      expect(answerOf(await admin.call("Diagnostics", {}))).toEqual({
        nodeId: "n1",
        metrics: metricsText(node.metrics()),
        configuration: [{ key: "cluster.voters", value: "n1=a:1,n2=b:2", origin: "n1.yaml:3" }],
      });
    } finally {
      await service.close();
    }
  });
});

describe("settings", () => {
  it("are returned as they are applied, without unlimited ones", async () => {
    await using one = await oneNode();
    one.node.maintenance.current = { ...DEFAULT_LOG_SETTINGS, retentionBytes: 8 << 20 };

    const { settings } = answerOf(await one.admin.call("GetSettings", {}));
    expect(settings).toEqual({
      segmentBytes: 64 << 20,
      retentionBytes: 8 << 20,
      cleanupPolicy: "delete",
      snapshotMaxRecordBytes: 20 << 20,
      snapshotMaxIntervalMs: 3_600_000,
      minCleanableDirtyRatioMillionths: 500_000,
      minCompactionLagMs: 0,
      deleteRetentionMs: 86_400_000,
      compactionStrategy: "key",
      keyIndex: false,
      keyRouting: "auto",
      retentionKeepUnprocessed: false,
      compactionKeepLastRecord: false,
      compactionWindowMs: 86_400_000,
      remoteStorageEnable: false,
      messageTimestampType: "LogAppendTime",
    });
  });

  it("are absent before the first leader has chosen them", async () => {
    await using one = await oneNode();
    one.node.maintenance.settings.current = () => undefined;
    expect(answerOf(await one.admin.call("GetSettings", {}))).toEqual({ settings: null });
  });

  it("change only when they are given, also to 0", async () => {
    await using one = await oneNode();
    one.node.maintenance.current = { ...DEFAULT_LOG_SETTINGS, retentionMs: 1000 };
    const changes = { minCompactionLagMs: 0, minCleanableDirtyRatioMillionths: 250_000 };
    const answer = answerOf(await one.admin.call("ChangeSettings", { changes, unlimited: [] }));
    expect(answer.settings).toMatchObject({
      minCleanableDirtyRatioMillionths: 250_000,
      minCompactionLagMs: 0,
      retentionMs: 1000,
    });
    expect(one.node.maintenance.current.minCleanableDirtyRatio).toBe(0.25);
  });

  it("become unlimited when they are named", async () => {
    await using one = await oneNode();
    one.node.maintenance.current = { ...DEFAULT_LOG_SETTINGS, retentionMs: 1000, segmentMs: 5 };
    const unlimited = ["retention_ms", "segment_ms"];
    const { settings } = answerOf(
      await one.admin.call("ChangeSettings", { changes: null, unlimited }),
    );
    expect(settings).not.toHaveProperty("retentionMs");
    expect(one.node.maintenance.current).toMatchObject({
      retentionMs: undefined,
      segmentMs: undefined,
      segmentBytes: 64 << 20,
    });
  });

  it("cannot become unlimited if they always have a value", async () => {
    await using one = await oneNode();
    for (const name of ["segment_bytes", "retentionMs", "", "__proto__"]) {
      const refused = await one.admin.call("ChangeSettings", { changes: {}, unlimited: [name] });
      expect(refused).toBeInstanceOf(LogError);
      expect(refused).toMatchObject({ code: "INVALID_ARGUMENT" });
      expect((refused as LogError).hint).toContain("segment_ms, segment_records, retention_ms");
    }
    expect(one.node.maintenance.calls).toEqual([]);
  });
});

describe("changes", () => {
  it("are made by the node, which returns the result", async () => {
    await using one = await oneNode();
    one.node.maintenance.snapshot = {
      index: LogIndex(41),
      checkpoints: [],
      corrupt: [],
      transfers: [],
    };
    expect(await one.admin.call("Trim", { beforeOffset: 7 })).toEqual({ logStartOffset: 7 });
    expect(await one.admin.call("TriggerSnapshot", {})).toMatchObject({ index: 41, offset: 0 });
    expect(await one.admin.call("TriggerSnapshot", { waitMs: 1e9 })).toMatchObject({
      cleanup: { nodeId: "n1", snapshot: "taken", freedBytes: 90 },
    });
    expect(await one.admin.call("Roll", {})).toEqual({ firstIndex: 1 });
    expect(one.node.maintenance.calls).toEqual([
      "trim 7",
      "snapshotAndClean 0",
      "snapshotAndClean 60000",
      "roll",
    ]);
  });

  it("are refused by a follower, with the leader's address", async () => {
    await using one = await oneNode();
    one.node.maintenance.refuse = new LogError("NOT_LEADER", "the leader is n2", {
      leader: "127.0.0.1:7102",
    });
    for (const name of ["ChangeSettings", "Trim", "TriggerSnapshot", "Roll"] as const) {
      const request = { beforeOffset: 1, changes: {}, unlimited: [] };
      expect(await one.admin.call(name, request)).toMatchObject({
        code: "NOT_LEADER",
        leader: "127.0.0.1:7102",
        outcome: "failed",
      });
    }
  });

  it("do not return the message of an internal error", async () => {
    await using one = await oneNode();
    one.node.maintenance.refuse = new Error("secret");
    const failed = await one.admin.call("Roll", {});
    expect(failed).toBeInstanceOf(LogError);
    expect((failed as LogError).message).not.toContain("secret");
  });
});

describe("the status of the log", () => {
  it("has each segment, why it is there, and when it will be deleted", async () => {
    await using one = await oneNode();
    one.node.logStartOffset = 3;
    one.node.maintenance.segments = [SEALED, { ...SEALED, goesAtWallMs: undefined }];
    const answer = answerOf(await one.admin.call("Segments", {}));
    expect(answer).toMatchObject({ nodeId: "n1", logStartOffset: 3, highWatermark: 0 });
    expect(answer.segments[0]).toEqual({
      ...SEALED.segment,
      keyIds: [],
      reason: "retained",
      explanation: "retention.ms keeps 1h, its newest record is 3m old",
      object: "c1/1-a",
      goesAt: 1_700_003_600_500,
    });
    expect(answer.segments[1]).not.toHaveProperty("goesAt");
  });

  it("has checkpoints, corrupt files and transfers", async () => {
    await using one = await oneNode();
    one.node.maintenance.snapshot = {
      index: LogIndex(9),
      checkpoints: [
        { file: "a.checkpoint", index: LogIndex(4), bytes: 300, corruption: "byte 3" },
        { file: "b.checkpoint", index: LogIndex(9), bytes: 310, corruption: undefined },
      ],
      corrupt: [{ file: "0-9.compacted", position: 8, what: "a frame is corrupt" }],
      transfers: [{ peer: "n3", direction: "sending", bytes: 5, totalBytes: 10 }],
    };

    expect(await one.admin.call("Snapshots", {})).toEqual({
      nodeId: "n1",
      index: 9,
      checkpoints: [
        { file: "a.checkpoint", index: 4, bytes: 300, damage: "byte 3" },
        { file: "b.checkpoint", index: 9, bytes: 310, damage: "" },
      ],
      transfers: [{ peer: "n3", direction: "sending", bytes: 5, totalBytes: 10 }],
      damaged: [{ file: "0-9.compacted", position: 8, what: "a frame is corrupt" }],
    });
  });

  it("serve pieces of files that do not change, and refuse other kinds of files", async () => {
    await using one = await oneNode();
    one.node.files.set("segment", Buffer.from("frames"));
    const wanted = { kind: "segment", index: 1, sha256: "", position: 2 };
    expect(await one.admin.call("ReadFile", wanted)).toEqual({
      totalBytes: 6,
      content: Buffer.from("ames"),
    });
    const absent = await one.admin.call("ReadFile", { ...wanted, kind: "checkpoint" });
    expect(absent).toEqual({ content: Buffer.alloc(0) });
    const refused = await one.admin.call("ReadFile", { ...wanted, kind: "../identity.0" });
    expect(refused).toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});
