import { describe, expect, it } from "vitest";
import { NODE_LIMITS } from "../../src/common/node-limits.ts";
import { Offset } from "../../src/common/brand.ts";
import { KeyReads } from "../../src/features/keys/read-newest.ts";
import type { ServiceContext } from "../../src/service/context.ts";
import { KeyDispatchers } from "../../src/service/key-dispatcher.ts";
import { ReaderBudget, ReaderShare } from "../../src/service/reader-budget.ts";
import { tailMessages } from "../../src/service/tail.ts";
import type { TailRequest } from "../../src/wire/messages/log-messages.ts";
import type { SmallCluster } from "../support/small-cluster.ts";
import { changeSettings, put, restartAll, startIndexed } from "../features/keys/indexed-keys.ts";

/** Begins a tail of `key` at the leader. */
async function tailOf(cluster: SmallCluster, key: string, given: Partial<TailRequest> = {}) {
  const { defaultLog: log, nodeId } = await cluster.leader();
  const { scheduler } = cluster.host(nodeId).process;
  const context = {
    log,
    readers: new ReaderBudget(NODE_LIMITS, scheduler),
    keyReads: new KeyReads(scheduler),
    keyDispatchers: new KeyDispatchers(scheduler),
    calls: { reader: () => ({}) },
    metrics: { fetched: () => undefined },
  } as unknown as ServiceContext;
  const request = {
    fromOffset: 0,
    consistency: "CONSISTENCY_LOCAL",
    maxBytes: 0,
    key: Buffer.from(key),
    ...given,
  } as TailRequest;
  const share = new ReaderShare(context.readers, () => undefined);
  const messages = tailMessages(context, request, share, new AbortController().signal);
  const next = async () => (await cluster.result(messages.next())).value.message;
  const first = await next();
  /** Reads until the tail has reached `end`. */
  const upTo = async (end: number) => {
    const found = { offsets: [] as number[], messages: 0 };
    for (let position = 0; position < end; found.messages++) {
      const { nextOffset, records } = await next();
      found.offsets.push(...records.map(({ offset }) => offset));
      position = nextOffset;
    }
    return found;
  };
  return { first, upTo };
}

describe("a tail of one key", () => {
  it.each([true, false])("sends its history and then follows (key.index %s)", async (keyIndex) => {
    const cluster = await startIndexed(1, { keyIndex });
    await cluster.fill(60, 20);
    await cluster.append("k1", undefined);
    await restartAll(cluster);
    const { first, upTo } = await tailOf(cluster, "k1");
    expect(first).toMatchObject({ highWatermark: 61, keyIndexed: keyIndex });
    const history = await upTo(61);
    expect(history.offsets).toEqual([1, 21, 41, 60]);
    expect(history.messages === 1).toBe(keyIndex);
    await cluster.result(put(await cluster.leader(), ["k1", "k10", "k1"]));
    expect((await upTo(64)).offsets).toEqual([61, 63]);
    await changeSettings(cluster, { keyIndex: !keyIndex });
    await cluster.append("k1", "1");
    expect((await upTo(65)).offsets).toEqual([64]);
  });

  it("sends a long history from the middle of a batch on", async () => {
    const cluster = await startIndexed(2);
    const keys = Array.from({ length: 200 }, (_, at) => (at % 4 === 0 ? "other" : "k"));
    for (let batch = 0; batch < 12; batch++) {
      await cluster.result(put(await cluster.leader(), keys));
    }
    const { upTo } = await tailOf(cluster, "k", { fromOffset: 102, maxBytes: 2000 });
    const all = Array.from({ length: 2400 }, (_, offset) => offset);
    expect((await upTo(2400)).offsets).toEqual(all.filter((one) => one >= 102 && one % 4 !== 0));
  });

  it("ends if a trim overtakes it, even if no record of the key is left", async () => {
    const cluster = await startIndexed(3);
    await cluster.fill(40, 40);
    const { upTo } = await tailOf(cluster, "k1");
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(30)));
    await expect(upTo(40)).rejects.toMatchObject({ code: "OFFSET_TRIMMED", logStartOffset: 30 });
  });
});
