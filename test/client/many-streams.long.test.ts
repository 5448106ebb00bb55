// @module-tag release-only
import { describe, expect, it } from "vitest";
import { connect } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const times = <T>(count: number, make: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => make(at));

const first = (records: AsyncIterable<{ offset: number }>) =>
  records[Symbol.asyncIterator]().next();

describe("one client", () => {
  it("serves 600 groups, and can still append and make other calls", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    await client.producer().append({ value: "a" });
    const groups = times(600, (at) => client.group(`group-${at}`, { autoCommit: true }));
    for (const { value } of await Promise.all(groups.map(first))) expect(value.offset).toBe(0);
    expect(await client.producer().append({ value: "b" })).toMatchObject({ offset: 1 });
    expect(await client.offsets()).toMatchObject({ highWatermark: 2 });
  });

  it("refuses stream 6145 of any kind, and has room again when one is closed", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    const producer = client.producer();
    await producer.append({ value: "a" });
    await producer.close();
    // A tail from an offset would get its first records without a stream.
    const from = "start";
    for (let round = 0; round < 20; round++) {
      await Promise.all(times(307, () => first(client.tail({ from }))));
    }
    // A producer closes a stream that has been idle, so a tail takes its place.
    await Promise.all(times(3, () => first(client.tail({ from }))));
    const last = client.tail({ from })[Symbol.asyncIterator]();
    await last.next();
    const refusal = {
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("this client has 6144 streams"),
    };
    await expect(first(client.tail({ from }))).rejects.toMatchObject(refusal);
    await expect(first(client.group("one-more", { autoCommit: true }))).rejects.toMatchObject(
      refusal,
    );
    const refused = client.producer();
    await expect(refused.append({ value: "b" })).rejects.toMatchObject({
      ...refusal,
      outcome: "failed",
    });
    expect(await client.offsets()).toMatchObject({ highWatermark: 1 });

    await last.return?.();
    await refused.append({ value: "b" });
    await refused.close();
    await eventually("the closed producer makes room", () =>
      first(client.tail({ from })).catch(() => undefined),
    );
  });
});
