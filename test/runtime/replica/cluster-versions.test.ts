import { describe, expect, it } from "vitest";
import { checkName } from "../../../src/runtime/replica/features/cursors/cursor-names.ts";
import {
  requireFeature,
  requireFeaturesOf,
} from "../../../src/runtime/replica/cluster-versions.ts";
import type { ReplicaContext } from "../../../src/runtime/replica/replica-context.ts";
import { testReplicaContext } from "../../support/node-context.ts";

function logAt(clusterVersion: number, ofDefaultLog: number, ready = true): ReplicaContext {
  const defaultLog = { clusterVersion: () => ofDefaultLog } as ReplicaContext["defaultLog"];
  return testReplicaContext({ state: { clusterVersion }, defaultLog, raft: { ready } });
}

describe.each<[string, number, (log: ReplicaContext) => void]>([
  ["a queue", 8, (log) => requireFeature(log, "queues")],
  ["a group", 5, (log) => checkName(log, "group", "billing")],
  ["key.index", 8, (log) => requireFeaturesOf(log, { keyIndex: true })],
  ["a maximum lag", 9, (log) => requireFeaturesOf(log, { maxCompactionLagMs: 60_000 })],
  ["CreateTime", 9, (log) => requireFeaturesOf(log, { messageTimestampType: "CreateTime" })],
  ["max.message.bytes", 9, (log) => requireFeaturesOf(log, { maxMessageBytes: 1000 })],
  ["a kept last record", 10, (log) => requireFeaturesOf(log, { compactionKeepLastRecord: true })],
  ["segment.records", 13, (log) => requireFeaturesOf(log, { segmentRecords: 5 })],
  ["a window", 13, (log) => requireFeaturesOf(log, { compactionWindowMs: 1000 })],
  ["remote storage", 4, (log) => requireFeaturesOf(log, { remoteStorageEnable: true })],
  ["local retention", 4, (log) => requireFeaturesOf(log, { localRetentionMs: 1000 })],
])("a call for %s", (_, since, call) => {
  const old = since - 1;

  it("passes once its log has the version", () => {
    expect(() => call(logAt(since, since))).not.toThrow();
  });

  it("is refused before the upgrade, and advises it", () => {
    const refusal = { code: "INVALID_ARGUMENT", hint: expect.stringContaining("balsa upgrade") };
    expect(() => call(logAt(old, old))).toThrow(expect.objectContaining(refusal));
  });

  it("may be repeated while the upgrade is reaching its log", () => {
    expect(() => call(logAt(old, since))).toThrow(expect.objectContaining({ code: "UNAVAILABLE" }));
  });

  it("may be repeated if the node may not have applied the upgrade", () => {
    const retryable = expect.objectContaining({ retryable: true });
    expect(() => call(logAt(old, old, false))).toThrow(retryable);
  });
});

describe("settings that every version knows", () => {
  it("need no upgrade", () => {
    const settings = { retentionMs: 1000, keyIndex: false };
    expect(() => requireFeaturesOf(logAt(1, 1), settings)).not.toThrow();
  });
});
