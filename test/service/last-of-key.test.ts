import { describe, expect, it, vi } from "vitest";
import { lastOfKey } from "../../src/service/last-of-key.ts";
import { connect } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";

const KEY = Buffer.from("a");
const { signal } = new AbortController();

describe("The search for the newest records of a key", () => {
  it("limits the work of a step, and a tail takes as many steps as it needs", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses });
    const producer = client.producer();
    await producer.append({ key: "a", value: "old" });
    for (let at = 0; at < 60; at++) await producer.append({ key: "b", value: "x".repeat(100_000) });
    const step = await lastOfKey(cluster.services[0]!.log.context, KEY, 1, 61, signal);
    expect(step.count).toBe(0);
    expect(step.searchedFrom).toBeGreaterThan(0);
    const offsets: number[] = [];
    for await (const { offset } of client.tail({ key: "a", from: { lastOfKey: 2 }, to: "end" })) {
      offsets.push(offset);
    }
    expect(offsets).toEqual([0]);
  });

  it("reads no record that the key index covers", async () => {
    await using cluster = await startFakeCluster(1);
    const { context } = cluster.services[0]!.log;
    const replica = context.log.replica();
    const read = vi.spyOn(replica.reader, "read");
    const keys = { history: { position: 900, offsetsBefore: async () => [700, 5] } };
    vi.spyOn(context.log, "replica").mockReturnValue({ ...replica, keys } as never);
    const step = await lastOfKey(context, KEY, 3, 900, signal);
    expect(step).toEqual({ count: 2, firstOffset: 5, searchedFrom: 0 });
    expect(read).not.toHaveBeenCalled();
  });
});
