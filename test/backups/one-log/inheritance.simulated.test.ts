import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import type { NamedLog } from "../../../src/common/log-id.ts";
import { sleep } from "../../../src/common/scope.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import type { ClientProcess } from "../../../src/testing/sim/calls/client-process.ts";
import { giveGroup, groupsOf } from "../../support/consumers.ts";
import type { SmallCluster } from "../../support/small-cluster.ts";
import { founded, type Interceptor, partitionsIn } from "./log-operator.ts";

const HELD: Partial<LogSettings> = { retentionBytes: 2048, retentionKeepUnprocessed: true };

async function positionsOf(cluster: SmallCluster, log: NamedLog) {
  return (await cluster.leaderOf(log)).replica().positions;
}

/** Returns the start of a new log once its retention has had time to run. */
async function laterStartOf(cluster: SmallCluster, name: string): Promise<number> {
  await cluster.simulation.runFor(30_000);
  const [log] = await partitionsIn(cluster, name);
  return (await cluster.leaderOf(log)).replica().reader.logStartOffset;
}

/** `orders` is far above its size limit. Its own group is at `own`, and one of `bills` at 0. */
async function withHeldOrders(own: number | undefined) {
  const { cluster, operator } = await founded(2);
  const [orders] = await cluster.topic("orders", [0], HELD);
  const [bills] = await cluster.topic("bills", [0]);
  await giveGroup(cluster, bills, orders, 0);
  await cluster.on(orders).fill(60);
  if (own !== undefined) {
    await cluster.result((await positionsOf(cluster, orders)).seek("audit", Offset(own)));
  }
  await operator.backUp();
  return { cluster, operator };
}

describe("a copy", () => {
  it("takes the named producers, and not the Kafka producers", async () => {
    const { cluster, operator } = await founded(1);
    const [orders] = await cluster.topic("orders", [2]);
    const positions = await positionsOf(cluster, orders);
    await cluster.result(positions.open("producer", "import", { first: 2 }));
    await cluster.result(positions.open("kafkaProducer", "7", { first: 2 }));

    await operator.copy("orders", "test");

    const [copy] = await partitionsIn(cluster, "test");
    expect(await groupsOf(cluster, copy)).toMatchObject([{ name: "import", next: 2 }]);
  });

  it("lists the readers that come along, and leaves them out on request", async () => {
    const { cluster, operator } = await founded(1);
    const [orders] = await cluster.topic("orders", [5]);
    await cluster.result((await positionsOf(cluster, orders)).seek("audit", Offset(3)));
    const reader = (state: string, log: string) => [
      { kind: "group", name: "audit", offset: 3, state, storedIn: log, source: log },
    ];

    const planned = await operator.copy("orders", "a", { dryRun: true });
    expect(planned.readers).toMatchObject(reader("kept", "a"));
    expect((await operator.copy("orders", "a")).readers).toMatchObject(reader("kept", "a"));
    const bare = await operator.copy("orders", "b", { withoutReaders: true });
    expect(bare.readers).toMatchObject(reader("dropped", "b"));

    const groupsIn = async (name: string) =>
      groupsOf(cluster, (await partitionsIn(cluster, name))[0]);
    expect([await groupsIn("a"), await groupsIn("b")]).toMatchObject([[{ name: "audit" }], []]);
  });

  it("does not wait for the logs that cannot list their readers", async () => {
    const { cluster, operator } = await founded(1);
    await cluster.topic("orders", [5]);
    let calls = 0;
    const intercept: Interceptor = ({ name }) => {
      if (name !== "Names") return;
      calls++;
      throw new LogError("UNAVAILABLE", "the log is closed");
    };

    const { notes } = await operator.copy("orders", "test", { dryRun: true, intercept });

    const unknown = notes.filter((note) => note.includes("are not known: the log is closed"));
    expect(unknown).not.toEqual([]);
    expect(calls).toBe(3 * unknown.length);
  });

  it("gives a slow node more time if the timeout is longer", async () => {
    const { cluster, operator } = await founded(1);
    await cluster.topic("orders", [5]);
    operator.timeoutMs = 20_000;
    const intercept: Interceptor = ({ name }) =>
      name === "Segments" && sleep((operator.command as ClientProcess).process.scheduler, 4000);

    await operator.copy("orders", "test", { intercept });

    expect(await partitionsIn(cluster, "test")).toHaveLength(1);
  });

  it("is not refused because retention deletes records of its original all the time", async () => {
    const { cluster, operator } = await founded(3);
    const [orders] = await cluster.topic("orders", [60], { retentionBytes: 2048 });
    const { scheduler } = cluster.host("n1").process;
    operator.afterRoll = () => new Promise<void>((done) => scheduler.after(2000, done));

    expect(await operator.copy("orders", "test")).toMatchObject({ outcome: "added", notes: [] });
    expect(await laterStartOf(cluster, "test")).toBe(await laterStartOf(cluster, orders.name));
  });
});

describe("a new log whose records retention would delete at once", () => {
  it("is refused if only a reader in another log has held them", async () => {
    const { cluster, operator } = await withHeldOrders(60);
    const refusal = {
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("retention.bytes deletes the offsets 0 to"),
      hint: expect.stringMatching(/--keep-all.*--accept-loss/),
    };

    await expect(operator.restore("orders", "new")).rejects.toMatchObject(refusal);
    await expect(operator.restore("orders", "new", { dryRun: true })).rejects.toMatchObject(
      refusal,
    );
    await expect(operator.copy("orders", "new")).rejects.toMatchObject(refusal);
    expect(await partitionsIn(cluster, "new")).toEqual([]);
  });

  it("keeps them on request, or loses just those that the command names", async () => {
    const { cluster, operator } = await withHeldOrders(60);

    await operator.restore("orders", "kept", { keepAll: true });
    const { notes } = await operator.restore("orders", "cut", { acceptLoss: true });

    expect(await laterStartOf(cluster, "kept")).toBe(0);
    const last = (await laterStartOf(cluster, "cut")) - 1;
    expect(notes).toEqual([
      `retention.bytes deletes the offsets 0 to ${last} of the new log cut at once`,
    ]);
  });

  it.each([0, undefined])(
    "is accepted if it holds them itself, with a group at %s",
    async (own) => {
      const { cluster, operator } = await withHeldOrders(own);

      expect((await operator.restore("orders", "new")).notes).toEqual([]);
      expect(await laterStartOf(cluster, "new")).toBe(0);
    },
  );

  it.each([undefined, 28])("names the old ones, if it ends at %s", async (end) => {
    const { cluster, operator } = await founded(4);
    await cluster.topic("orders", [30], { retentionMs: 60_000 });
    await operator.backUp();
    const to = end === undefined ? undefined : { offset: Offset(end) };
    expect((await operator.restore("orders", "young", { to, dryRun: true })).notes).toEqual([]);

    await cluster.simulation.runFor(70_000);
    const { notes } = await operator.restore("orders", "old", { to, acceptLoss: true });

    const last = (await laterStartOf(cluster, "old")) - 1;
    expect(notes).toEqual([
      `retention.ms deletes the offsets 0 to ${last} of the new log old at once`,
    ]);
  });
});
