import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { addCompactedKeysGauge } from "../../../src/features/keys/compacted/compacted-keys.ts";
import { addGroupGauges } from "../../../src/features/groups/group-gauges.ts";
import { NodeMetrics } from "../../../src/replica/observers/metrics/metrics.ts";
import { addNodeGauges } from "../../../src/node/observers/node-gauges.ts";
import { ProposalMetrics } from "../../../src/replica/observers/metrics/proposal-metrics.ts";
import { addReplicaGauges, type ReplicaStatistics } from "../../../src/replica/observers/gauges.ts";
import { valuesOf } from "../../support/metric-values.ts";

/** Entries 11..20, ten records each; the first five of them are sealed. */
function log() {
  const segment = (state: "sealed" | "active", firstIndex: number, lastIndex: number) => ({
    state,
    firstIndex,
    lastIndex,
    baseOffset: firstIndex * 10 - 10,
    nextOffset: lastIndex * 10,
  });
  const segments = [segment("sealed", 11, 15), segment("active", 16, 20)];
  return {
    tail: { last: { index: 20, term: 1 }, nextOffset: 200 },
    segments: () => segments,
    offsetAfter: (index: number) =>
      index >= 16 ? Offset(index * 10) : Promise.reject(new Error("asks the disk")),
  } as unknown as ReplicaStatistics["log"];
}

function gauges(view: Partial<ReplicaStatistics> | undefined) {
  const metrics = new NodeMetrics();
  const all = {
    log: log(),
    peers: [],
    pendingProposals: 0,
  };
  const counts = { committed: 0, applied: 0 };
  addReplicaGauges(metrics, () => view && { ...all, ...counts, ...view });
  return valuesOf(metrics);
}

describe("the gauges of a replica", () => {
  it("are absent before the log is recovered", () => {
    expect(gauges(undefined)).toEqual({});
  });

  it("show what waits and what was decided", () => {
    const decided = { committed: 7, applied: 6, pendingProposals: 3 };
    expect(gauges(decided)).toEqual({
      balsa_proposals_pending: 3,
      balsa_proposals_committed_total: 7,
      balsa_proposals_applied_total: 6,
    });
  });

  it("count the keys of a compacted log", () => {
    const metrics = new NodeMetrics();
    addCompactedKeysGauge(metrics, () => ({ size: 12 }) as never);
    expect(valuesOf(metrics)).toEqual({ balsa_compacted_keys: 12 });
  });

  it("show the progress of groups, with their names unless those are encrypted", () => {
    const groups = [
      { id: 7, name: "billing", encrypted: false, lag: 12 },
      { id: 8, name: "c2VjcmV0", encrypted: true, lag: 3 },
    ].map((group) => ({ ...group, activity: () => undefined }));
    const metrics = new NodeMetrics();
    addGroupGauges(metrics, () => ({ groups: () => groups, sourcedGroups: () => [] }) as never);
    expect(valuesOf(metrics)).toMatchObject({
      "balsa_group_lag{id=7,group=billing}": 12,
      "balsa_group_lag{id=8}": 3,
    });
  });

  it.each([
    ["has all", 20, 200, 0],
    ["lacks what is recent", 18, 180, 20],
    ["has all of what is sealed", 15, 150, 50],
    ["lacks part of a sealed segment: it counts from its start", 13, 100, 100],
    ["lacks more than the log holds: all of it", 4, 100, 100],
    ["has reported nothing yet", 0, 100, 100],
  ])("show in records that a follower %s, without reading the disk", (_, match, offset, lag) => {
    const values = gauges({ peers: [{ peer: "n2", matchIndex: LogIndex(match) }] });
    expect(values["balsa_peer_match_offset{peer=n2}"]).toBe(offset);
    expect(values["balsa_peer_lag_records{peer=n2}"]).toBe(lag);
  });
});

describe("the gauges of a node", () => {
  it("show the free space once it is known", () => {
    const metrics = new NodeMetrics();
    const disk: { freeBytes?: number } = {};
    addNodeGauges(
      metrics,
      () => ({ uptimeMs: 1500, waiting: "starting" }),
      () => (disk.freeBytes === undefined ? undefined : { freeBytes: disk.freeBytes }),
    );
    expect(valuesOf(metrics)).toEqual({ balsa_uptime_seconds: 1.5, balsa_node_waiting: 1 });
    disk.freeBytes = 1e9;
    expect(valuesOf(metrics)).toMatchObject({ balsa_disk_free_bytes: 1e9 });
  });
});

function proposals() {
  const metrics = new NodeMetrics();
  const time = { nowMs: 0 };
  const clock = { nowMs: () => time.nowMs, wallMs: () => 0 };
  const seen = () => {
    const values = valuesOf(metrics);
    const count = values["balsa_commit_latency_seconds_count"];
    return { count, seconds: values["balsa_commit_latency_seconds_sum"] };
  };
  const values = () => valuesOf(metrics);
  return { metrics: new ProposalMetrics(metrics, clock), time, seen, values };
}

describe("the commit latency", () => {
  it("runs from the proposal of a group until its last entry is committed", () => {
    const { metrics, time, seen } = proposals();
    metrics.proposed(LogIndex(10));
    time.nowMs = 2;
    metrics.proposed(LogIndex(12));
    metrics.committed(LogIndex(9));
    expect(seen()).toEqual({ count: 0, seconds: 0 });
    time.nowMs = 5;
    metrics.committed(LogIndex(11));
    expect(seen()).toEqual({ count: 1, seconds: 0.005 });
    metrics.committed(LogIndex(12));
    expect(seen()).toEqual({ count: 2, seconds: 0.008 });
  });

  it("does not include what another leader commits later", () => {
    const { metrics, seen } = proposals();
    metrics.proposed(LogIndex(10));
    metrics.lost(3);
    metrics.committed(LogIndex(10));
    expect(seen().count).toBe(0);
  });
});

describe("the apply latency", () => {
  it("runs from learning of a commit until all its entries are applied", () => {
    const { metrics, time, values } = proposals();
    const seen = () => values()["balsa_apply_latency_seconds_count"];
    metrics.committed(LogIndex(10));
    time.nowMs = 2;
    metrics.committed(LogIndex(12));
    metrics.applied(LogIndex(9));
    expect(seen()).toBe(0);
    time.nowMs = 3;
    metrics.applied(LogIndex(12));
    expect(seen()).toBe(1);
    expect(values()["balsa_apply_latency_seconds_sum"]).toBe(0.003);
    metrics.applied(LogIndex(13));
    expect(seen()).toBe(1);
  });
});

describe("failed proposals", () => {
  it("are counted by the code of their error, and those with an unknown outcome as lost", () => {
    const { metrics, values } = proposals();
    expect(values()).toMatchObject({ "balsa_proposals_failed_total{reason=LOST}": 0 });
    metrics.failed(2, "STORAGE_FULL");
    metrics.failed(0, "BACKPRESSURE");
    metrics.lost(3);
    const failed = Object.entries(values()).filter(([name]) => name.includes("failed"));
    expect(failed).toEqual([
      ["balsa_proposals_failed_total{reason=LOST}", 3],
      ["balsa_proposals_failed_total{reason=STORAGE_FULL}", 2],
    ]);
  });
});
