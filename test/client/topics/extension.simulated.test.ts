import { describe, expect, it, onTestFinished, vi } from "vitest";
import { Worker } from "../../../src/client/queues/worker.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs, type Log } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { breakPartition } from "../../support/broken-partition.ts";
import { keysOf, startedTopic } from "./producer-rig.ts";

const codec = codecs.text;
const CONFIRMED = { confirmMovedKeys: true };

type Handler = (record: { readonly value: string | null }) => unknown;

interface Options {
  readonly from?: "start" | "end";
  readonly onTrimmed?: "skip-to-start";
  readonly source?: string;
}

const CONSUMERS = {
  group: (log: Log, handler: Handler, options: Options, signal?: AbortSignal) =>
    log.group("g", { codec, ...options }).work(handler, { signal }),
  queue: (log: Log, handler: Handler, { onTrimmed, ...options }: Options, signal?: AbortSignal) =>
    log.queue("q", { codec, ...options }).work(handler, { onTrimmed, signal, onNotice: () => {} }),
};

async function started(partitions: number) {
  const cluster = await createTestCluster(1, { seed: 1 });
  onTestFinished(() => cluster.close());
  const client = await cluster.connect();
  const rides = await client.logs.create("rides", {}, { partitions });

  const append = (partition: number, ...values: string[]) =>
    client.log(`rides@${partition}`).producer().appendBatch(values);
  /** Leaves only the record `kept` in an empty partition. */
  const trim = async (partition: number) => {
    await append(partition, "lost");
    await append(partition, "kept");
    await client.log(`rides@${partition}`).admin.trim(1);
  };
  return { append, client, cluster, rides, trim };
}

describe.each(["group", "queue"] as const)("A %s", (kind) => {
  const consume = CONSUMERS[kind];

  it("writes a result once if its log is extended while a position is created", async () => {
    const { append, client, cluster } = await started(3);
    await client.logs.create("bills", {}, { partitions: 2 });
    await append(2, "ride");
    const bill = () =>
      void consume(client.log("bills"), ({ value }) => [{ value }], { source: "rides" });

    // Each consumer chooses the place of the position, and is then held up.
    const released = Promise.withResolvers<void>();
    const run = Reflect.get(Worker.prototype, "run");
    using _late = vi.spyOn(Worker.prototype, "run").mockImplementation(async function (...args) {
      await released.promise;
      return run.apply(this, args);
    });
    using outage = breakPartition("rides", 2);
    bill();
    await cluster.sleep(200);
    await client.logs.extend("bills", 3, CONFIRMED);
    bill();
    await cluster.sleep(200);
    outage.mockRestore();
    released.resolve();

    await cluster.sleep(5000);
    const bills = await Array.fromAsync(client.log("bills").tail({ codec, to: "end" }));
    expect(bills).toMatchObject([{ partition: 0, value: "ride" }]);
  });

  it.each(["start", "end"] as const)(
    "from the %s notices a trim in a new partition",
    async (from) => {
      const { client, cluster, rides, trim } = await started(1);
      const stop = new AbortController();
      const first = consume(rides, () => {}, { from }, stop.signal);
      await cluster.sleep(1000);
      stop.abort();
      await first;
      await client.logs.extend("rides", 2);
      await trim(1);

      const seen: unknown[] = [];
      const note: Handler = ({ value }) => void seen.push(value);
      const next = consume(client.log("rides"), note, { from });
      await expect(Promise.race([next, cluster.sleep(5000)])).rejects.toMatchObject({
        code: "OFFSET_TRIMMED",
      });

      void consume(client.log("rides"), note, { from, onTrimmed: "skip-to-start" });
      await cluster.until(() => seen.length > 0);
      expect(seen).toEqual(["kept"]);
    },
  );

  it("that is new begins at the oldest records, also if a partition is slow", async () => {
    const { client, cluster, trim } = await started(3);
    for (const partition of [1, 2]) await trim(partition);
    const seen: unknown[] = [];
    const start = () =>
      consume(client.log("rides"), ({ value }) => void seen.push(value), {}).catch((error) =>
        seen.push(error),
      );

    using outage = breakPartition("rides", 2);
    void start();
    await cluster.sleep(4000);
    outage.mockRestore();
    void start();
    await cluster.sleep(5000);
    expect(seen).toEqual(["kept", "kept"]);
  });

  it("that is new begins at the oldest records, also on an old handle", async () => {
    const { client, cluster, rides, trim } = await started(1);
    await client.logs.extend("rides", 2);
    for (const partition of [0, 1]) await trim(partition);

    const seen: unknown[] = [];
    const note: Handler = ({ value }) => void seen.push(value);
    void consume(rides, note, {}).catch(({ code }) => seen.push(code));
    await cluster.until(() => seen.length === 2);
    expect(seen).toEqual(["kept", "kept"]);
  });
});

describe("A tail", () => {
  it.each(["start", "end", { timestamp: 1 }] as const)(
    "from %o notices a trim in a new partition",
    async (from) => {
      const { append, client, rides, trim } = await started(1);
      const tails = [undefined, "skip-to-start" as const].map((onTrimmed) =>
        rides.tail({ codec, from, onTrimmed }),
      );
      const next = async (at: number) => {
        for await (const { value } of tails[at]!) return value;
      };
      await append(0, "first");
      expect([await next(0), await next(1)]).toEqual(["first", "first"]);
      await client.logs.extend("rides", 2, CONFIRMED);
      await trim(1);

      await expect(next(0)).rejects.toMatchObject({ code: "OFFSET_TRIMMED" });
      expect([await next(1), tails[1]?.skipped]).toEqual(["kept", 1]);
    },
  );
});

describe("A node that has not heard of an extension", () => {
  const key = keysOf(20).find((one) => partitionForKey(one, 2) === 1);
  const READS = {
    get: (log: Log) => log.view({ codec }).get(key),
    tail: async (log: Log) => (await Array.fromAsync(log.tail({ codec, to: "end" })))[0]?.value,
    offsets: async (log: Log) => ((await log.offsets()).highWatermark === 1 ? "new" : undefined),
  };

  it.each(["get", "tail", "offsets"] as const)("hides no record from %s", async (kind) => {
    const keyIndex = kind === "get";
    const { cluster, run } = await startedTopic({ partitions: 1, settings: { keyIndex } });
    const { nodeId: leader } = await cluster.leader();
    const { nodeId: behind } = await cluster.follower();
    const reader = (await run(cluster.program().connect({ endpoints: [behind] }))).log("rides");
    await run(reader.offsets());
    // An indexed topic takes no key until the leader of partition 0 has verified the extension.
    if (keyIndex) await run(reader.admin.transferLeadership(leader));

    // Only the messages of the default log are lost.
    cluster.simulation.network.drops = ({ to }) => to === behind;
    const writer = await run(cluster.program().connect({ endpoints: [leader] }));
    await run(writer.logs.extend("rides", 2));
    await run(writer.log("rides@1").producer().append({ key, value: "new" }));

    expect(await run(READS[kind](reader))).toBe("new");
  });
});
