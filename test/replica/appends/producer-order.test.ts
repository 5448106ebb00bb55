import { describe, expect, it, vi } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import type { LogNode } from "../../../src/node/node.ts";
import type { ProposalQueue } from "../../../src/replica/appends/proposals.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { put } from "../../features/keys/indexed-keys.ts";

interface Sent {
  readonly key: string;
  readonly bytes?: number;
  readonly lastKeyOffset?: null;
}

async function start(): Promise<{ cluster: SmallCluster; leader: LogNode }> {
  const cluster = await SmallCluster.started(1, { keyIndex: true }, { maxUncommittedBytes: 4096 });
  const leader = await cluster.leader();
  await cluster.simulation.runFor(500);
  return { cluster, leader };
}

/** Sends appends as one stream does. Returns the offset or the error code of each. */
function stream(leader: LogNode, appends: readonly Sent[]): Promise<(number | string)[]> {
  const { proposals } = leader.defaultLog.replica();
  proposals.openProducer(7, 1);
  const send = ({ key, bytes = 1, lastKeyOffset }: Sent, sequence: number) => {
    const record = { key: Buffer.from(key), value: Buffer.alloc(bytes), headers: [] };
    const batch = {
      payload: encodeRecordBatch([record]),
      recordCount: 1,
      producer: { id: 7, epoch: 1, sequence },
      expect: { lastKeyOffset },
    };
    return new Promise<number | string>((resolve) =>
      proposals.append(batch, (result) =>
        resolve(result instanceof LogError ? result.code : result.offset),
      ),
    );
  };
  return Promise.all(appends.map(send));
}

describe("the appends of one producer, with a condition on a key", () => {
  it("do not overtake an append for which the leader had no room", async () => {
    const { cluster, leader } = await start();
    await cluster.result(put(leader, ["first"], null));
    const sent = stream(leader, [
      { key: "a", bytes: 3000 },
      { key: "b", bytes: 3000 },
      { key: "b", lastKeyOffset: null },
    ]);
    expect(await cluster.result(sent)).toEqual([1, "BACKPRESSURE", "BACKPRESSURE"]);
  });

  it("do not overtake an append whose condition the index cannot decide yet", async () => {
    const { cluster, leader } = await start();
    const stamped = stream(leader, [{ key: "a" }]);
    // By now the leader has given the first append its offset, but has not committed it.
    await cluster.simulation.runFor(0.01);
    const sent = stream(leader, [{ key: "b", lastKeyOffset: null }, { key: "b" }]);
    expect(await cluster.result(sent)).toEqual(["UNAVAILABLE", "PRODUCER_FENCED"]);
    expect(await cluster.result(stamped)).toEqual([0]);
  });

  it("do not fail a condition because of an append for which the leader had no room", async () => {
    const { cluster, leader } = await start();
    await cluster.result(put(leader, ["first"], null));
    const sent = stream(leader, [
      { key: "a", bytes: 3000 },
      { key: "a", lastKeyOffset: null },
      { key: "b", bytes: 3000 },
      { key: "b", lastKeyOffset: null },
    ]);
    const outcomes = [1, "EXPECTATION_FAILED", "BACKPRESSURE", "BACKPRESSURE"];
    expect(await cluster.result(sent)).toEqual(outcomes);
  });

  it("are stamped as one group", async () => {
    const { cluster, leader } = await start();
    const sent = stream(
      leader,
      ["a", "b", "c"].map((key) => ({ key, lastKeyOffset: null })),
    );
    const { proposals } = leader.defaultLog.replica();
    const stamp = vi.spyOn((proposals as ProposalQueue).stamper, "stamp");
    expect(await cluster.result(sent)).toEqual([0, 1, 2]);
    expect(stamp).toHaveBeenCalledOnce();
  });

  it("go on after a false condition", async () => {
    const { cluster, leader } = await start();
    await cluster.result(put(leader, ["a"], null));
    const sent = stream(leader, [{ key: "a", lastKeyOffset: null }, { key: "b" }]);
    expect(await cluster.result(sent)).toEqual(["EXPECTATION_FAILED", 1]);
  });
});

it("A leader refuses to check that only the first of several keys is new", async () => {
  const { cluster, leader } = await start();
  const records = ["a", "b"].map((key) => ({
    key: Buffer.from(key),
    value: undefined,
    headers: [],
  }));
  const batch = { payload: encodeRecordBatch(records), recordCount: 2, producer: undefined };

  const answer = new Promise((resolve) =>
    leader.defaultLog
      .replica()
      .proposals.append({ ...batch, expect: { lastKeyOffset: null } }, resolve),
  );

  expect(await cluster.result(answer)).toMatchObject({ code: "INVALID_ARGUMENT" });
});
