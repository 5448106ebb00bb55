import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { type Frame, payloadOf } from "../../../src/common/frame.ts";
import { KeyReads, readNewest } from "../../../src/features/keys/read-newest.ts";
import type { AppendAck } from "../../../src/replica/appends/append-api.ts";
import type { LogNode } from "../../../src/node/node.ts";
import { decodeRecordBatch, encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

type AckOrError = AppendAck | LogError;

const KEYED = {
  cleanupPolicy: "compact",
  deleteRetentionMs: 0,
  minCleanableDirtyRatio: 0,
  snapshotMaxRecordBytes: 1024,
} as const;

/** Stores `value`, or deletes the key, if the newest record of the key is at `ifOffset`. */
function put(
  node: LogNode,
  key: string,
  value: string | undefined,
  ifOffset?: number | null,
): Promise<AckOrError> {
  const bytes = value === undefined ? undefined : Buffer.from(value);
  const payload = encodeRecordBatch([{ key: Buffer.from(key), value: bytes, headers: [] }]);
  const lastKeyOffset = typeof ifOffset === "number" ? Offset(ifOffset) : ifOffset;
  const batch = { payload, recordCount: 1, producer: undefined, expect: { lastKeyOffset } };
  return new Promise((settle) => node.defaultLog.replica().proposals.append(batch, settle));
}

function offsetOf(outcome: AckOrError): number {
  if (outcome instanceof LogError) throw outcome;
  return outcome.offset;
}

function refused(actualOffset: number | null) {
  return { code: "EXPECTATION_FAILED", outcome: "failed", actualOffset };
}

/** Returns the newest record of the key, which may be a tombstone. */
async function frameOf(cluster: SmallCluster, key: string): Promise<Frame | undefined> {
  const leader = await cluster.leader();
  const reads = new KeyReads(cluster.host(leader.nodeId).process.scheduler);
  const reading = readNewest(
    leader.defaultLog.replica(),
    reads,
    Buffer.from(key),
    "linearizable",
    {},
  );
  return (await cluster.result(reading)).frame;
}

async function valueOf(cluster: SmallCluster, key: string) {
  const frame = await frameOf(cluster, key);
  const [record] = frame === undefined ? [] : decodeRecordBatch(payloadOf(frame));
  const offset = record?.value === undefined ? null : (frame?.header.baseOffset ?? null);
  return { offset, value: Buffer.from(record?.value ?? []).toString() };
}

describe("compare and set", () => {
  it("changes a key only if nobody else has changed it", async () => {
    const cluster = await SmallCluster.started(1, KEYED);
    const leader = await cluster.leader();
    const write = (...change: [string, string | undefined, (number | null)?]) =>
      cluster.result(put(leader, ...change));
    const first = offsetOf(await write("a", "1", null));
    expect(await write("a", "2", null)).toMatchObject(refused(first));
    offsetOf(await write("b", "1"));
    const second = offsetOf(await write("a", "2", first));
    expect(await write("a", "3", first)).toMatchObject(refused(second));
    expect(await write("c", "1", first)).toMatchObject(refused(null));
    expect(await valueOf(cluster, "a")).toEqual({ offset: second, value: "2" });
  });

  // A table of committed records would accept both, and the first change would be lost.
  it("counts changes that are not committed yet", async () => {
    const cluster = await SmallCluster.started(2, KEYED);
    const leader = await cluster.leader();
    const first = offsetOf(await cluster.result(put(leader, "a", "1", null)));
    const both = Promise.all([put(leader, "a", "2", first), put(leader, "a", "3", first)]);
    const [one, other] = await cluster.result(both);
    expect(other).toMatchObject(refused(offsetOf(one)));
    expect(await valueOf(cluster, "a")).toMatchObject({ value: "2" });
  });

  it("treats a deleted key as missing, also when its tombstone was compacted away", async () => {
    const cluster = await SmallCluster.started(3, KEYED);
    const leader = await cluster.leader();
    const write = (...change: [string, string | undefined, (number | null)?]) =>
      cluster.result(put(leader, ...change));
    for (const key of ["a", "b", "c"]) offsetOf(await write(key, "1"));
    const [a, b] = [offsetOf(await write("a", undefined)), offsetOf(await write("b", undefined))];
    offsetOf(await write("c", undefined));
    offsetOf(await write("a", "2", a));
    offsetOf(await write("b", "2", null));
    expect(await write("b", "3", b)).toMatchObject({ code: "EXPECTATION_FAILED" });
    expect(await frameOf(cluster, "c")).toBeDefined();
    while ((await frameOf(cluster, "c")) !== undefined) {
      offsetOf(await write("filler", "x".repeat(100)));
      await cluster.result(leader.defaultLog.replica().maintenance.triggerSnapshot());
    }
    offsetOf(await write("c", "2", null));
  });

  // The leader remembered the record as one of the latest, and refused every change of the key: it
  // named an offset that no read found any more.
  it("treats a key as missing when its record is trimmed", async () => {
    const cluster = await SmallCluster.started(8, KEYED);
    const leader = await cluster.leader();
    const first = offsetOf(await cluster.result(put(leader, "a", "1", null)));
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(first + 1)));
    expect(await frameOf(cluster, "a")).toBeUndefined();
    offsetOf(await cluster.result(put(leader, "a", "2", null)));
  });

  it("knows what earlier leaders wrote", async () => {
    const cluster = await SmallCluster.started(4, KEYED);
    const before = await cluster.leader();
    const offset = offsetOf(await cluster.result(put(before, "a", "1", null)));
    cluster.simulation.kill(cluster.host(before.nodeId));
    const leader = await cluster.leader();
    expect(leader.nodeId).not.toBe(before.nodeId);
    const attempt = (ifOffset: number | null) => patiently(cluster, leader, "a", "2", ifOffset);
    expect(await attempt(null)).toMatchObject(refused(offset));
    offsetOf(await attempt(offset));
  });

  it("loses no increment of a counter that several programs change", async () => {
    const cluster = await SmallCluster.started(5, KEYED);
    let done = 0;
    let conflicts = 0;
    const increment = async (): Promise<void> => {
      for (let mine = 0; mine < 10;) {
        const { offset, value } = await valueOf(cluster, "n");
        const leader = await cluster.leader();
        const outcome = await cluster.result(put(leader, "n", `${Number(value) + 1}`, offset));
        if (!(outcome instanceof LogError)) mine++;
        else if (outcome.outcome === "unknown") throw outcome;
        else if (outcome.code === "EXPECTATION_FAILED") conflicts++;
        else await cluster.simulation.runFor(20);
      }
      done += 10;
    };
    await Promise.all([increment(), increment(), increment()]);
    expect(await valueOf(cluster, "n")).toMatchObject({ value: `${done}` });
    expect(conflicts).toBeGreaterThan(0);
  });

  // Found by the simulator: the entry at that offset was the no-op of a new leader, and the key
  // seemed to have no record.
  it("finds a record that follows entries without records", async () => {
    const cluster = await SmallCluster.started(7, KEYED);
    const before = await cluster.leader();
    await cluster.result(put(before, "a", "1"));
    cluster.simulation.kill(cluster.host(before.nodeId));
    const leader = await cluster.leader();
    // A tail that waits at the end continues with the no-op.
    await cluster.result(leader.defaultLog.replica().reader.read(Offset(0), 1, "linearizable"));
    const { offset } = (await cluster.result(put(leader, "b", "1"))) as AppendAck;
    expect(await valueOf(cluster, "b")).toEqual({ offset, value: "1" });
  });

  it("needs a log that is compacted by key, and a record with a key", async () => {
    const cluster = await SmallCluster.started(6);
    const leader = await cluster.leader();
    expect(await cluster.result(put(leader, "a", "1", null))).toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("the log is not compacted by key, and has no key.index"),
    });
  });
});

/** A new leader refuses conditions on keys until it has read the end of the log. */
async function patiently(
  cluster: SmallCluster,
  ...change: Parameters<typeof put>
): Promise<AckOrError> {
  for (;;) {
    const outcome = await cluster.result(put(...change));
    if (!(outcome instanceof LogError && outcome.retryable)) return outcome;
    await cluster.simulation.runFor(20);
  }
}
