import { describe, expect, it } from "vitest";
import { printGroup, type RecordOutput } from "../../../src/client/groups/print-group.ts";
import { codecs, type Log } from "../../../src/client/index.ts";
import { byTier } from "../../support/seed.ts";
import { killed, startFaultRig } from "../fault-rig.ts";

type Loop = (log: Log, handle: (offset: number) => Promise<void>) => Promise<void>;

/** Returns an output to which each record is a write of its own, as a large record is. */
function outputTo(handle: Parameters<Loop>[1]): RecordOutput {
  return { maxBytes: 0, write: ([record]) => handle(record?.offset ?? -1) };
}

const LOOPS = {
  async records(log, handle) {
    for await (const { offset } of log.group("g", { autoCommit: true })) await handle(offset);
  },
  async batches(log, handle) {
    for await (const records of log.group("g", { autoCommit: true }).batches({ maxRecords: 3 })) {
      for (const { offset } of records) await handle(offset);
    }
  },
  async onUndecodable(log, handle) {
    const group = log.group("g", {
      autoCommit: true,
      codec: codecs.json(),
      onUndecodable: ({ offset }) => handle(offset),
    });
    for await (const _ of group);
  },
  "tail --group": (log, handle) => printGroup(log, "g", outputTo(handle)),
} satisfies Record<string, Loop>;

const WORK_MS = 100;
/** A member commits every second, and notices a dead link within four. */
const MOST_REPEATS = 5000 / WORK_MS;

/** Starts an active member and a standby, and appends `length` records. */
async function start(loop: Loop, length: number, name = "orders") {
  const rig = await startFaultRig();
  const { cluster, simulation } = rig;
  const own = await cluster.result(rig.caller("n1").connect());
  if (name !== "orders") {
    await cluster.result(own.log("orders").admin.changeSettings({ keyRouting: "any" }));
    await cluster.result(own.logs.extend("orders", 2, { confirmMovedKeys: true }));
  }
  const log = own.log(name);
  await cluster.result(log.offsets());
  const handled: number[] = [];
  const errors: unknown[] = [];
  const member = async () => {
    const { connect, host } = rig.caller("n2", "n3", "n1");
    const one = { host, workMs: WORK_MS, count: 0 };
    const handle = (offset: number): Promise<void> => {
      handled.push(offset);
      one.count++;
      return host.sleep(one.workMs);
    };
    connect()
      .then((client) => loop(client.log(name), handle))
      .catch((thrown) => errors.push(thrown));
    await simulation.runFor(300);
    return one;
  };
  const [active, standby] = [await member(), await member()];
  const append = (count: number) =>
    cluster.result(
      log.producer().appendBatch(Array.from({ length: count }, () => ({ key: "k", value: "{" }))),
    );
  await append(length);
  await simulation.runFor(500);
  const reached = (count: number) =>
    cluster.until("all records are handled", () => new Set(handled).size === count);
  return { ...rig, active, append, errors, handled, log, reached, standby };
}

const CUTS = ["the leader", "all nodes"];

/** Tier one cuts each kind of loop off from all nodes, and only the first also from the leader. */
function cutsOf(name: string): readonly string[] {
  return name === Object.keys(LOOPS)[0] ? CUTS : byTier(["all nodes"], CUTS);
}

describe.each(Object.entries(LOOPS))("The active member, with %s,", (name, loop) => {
  it.each(cutsOf(name))("stops while it is cut off from %s", async (what) => {
    const { active, append, cluster, errors, handled, reached, standby } = await start(loop, 80);
    active.host.link.isCut = (address) => what === "all nodes" || address === "n1";
    await append(20);
    await cluster.until("the standby is near the end", () => standby.count >= 90);
    await reached(100);
    expect(handled.length - 100).toBeLessThanOrEqual(MOST_REPEATS);
    active.host.link.isCut = () => false;
    standby.host.process.end();
    await append(1);
    await reached(101);
    expect(errors).toEqual([]);
  });

  it("is not disturbed by a failover, a blocked event loop or a slow handler", async () => {
    const { active, cluster, errors, handled, reached, simulation, standby } = await start(
      loop,
      40,
    );
    killed(simulation, cluster.host("n1"));
    await reached(20);
    await cluster.result(active.host.stall(2000));
    active.workMs = 5000;
    await simulation.runFor(500);
    active.workMs = 1;
    await reached(40);
    expect([handled.length, standby.count, errors]).toEqual([40, 0, []]);
  });
});

describe('A new group with from: "end"', () => {
  it("skips no record if its first join hangs and then fails", async () => {
    const { caller, cluster, orders, simulation } = await startFaultRig();
    const { connect, host } = caller("n1", "n2", "n3");
    const client = await cluster.result(connect());
    const repairs = simulation.hosts.map((node) =>
      node.disk.fault({ operation: "write", effect: "slow", delayMs: 60_000, times: Infinity }),
    );
    // The entry that creates the group waits behind this write, so it reaches no disk.
    const appending = orders.producer().append({ key: "k", value: "v" });
    await simulation.runFor(50);
    const first = client
      .log("orders")
      .group("g", { from: "end", autoCommit: true })
      [Symbol.asyncIterator]()
      .next();
    await simulation.runFor(11_000);
    host.link.isCut = () => true;
    repairs.push(...simulation.hosts.map((node) => killed(simulation, node)));
    for (const repair of repairs) repair();
    const { offset } = await cluster.result(appending);
    host.link.isCut = () => false;
    expect((await cluster.result(first)).value).toMatchObject({ offset });
  });
});

describe('A running consumer with from: "end" that is deleted', () => {
  const fromEnd: Loop = (log, handle) => printGroup(log, "g", outputTo(handle), { from: "end" });

  it.each(["orders", "orders@1"])("repeats no record of %s", async (name) => {
    const { append, cluster, handled, log, reached, simulation } = await start(fromEnd, 20, name);
    await reached(20);
    await cluster.result(log.admin.forgetName("group", "g"));
    await simulation.runFor(1000);
    await append(1);
    await reached(21);
    expect(handled.length).toBe(21);
  });

  it("repeats no job if it is a queue", async () => {
    const work: Loop = (log, handle) =>
      log.queue("q", { from: "end" }).work(({ offset }) => handle(offset));
    const { cluster, errors, handled, log, reached } = await start(work, 20);
    await reached(20);
    await cluster.result(log.admin.deleteQueue("q"));
    await cluster.until("both workers have failed", () => errors.length === 2);
    expect(handled.length).toBe(20);
  });
});
