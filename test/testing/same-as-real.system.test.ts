// @module-tag release-only
import { createHash } from "node:crypto";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { MAX_BATCH_BYTES, MAX_BATCH_RECORDS, MAX_RECORD_BYTES } from "../../src/common/limits.ts";
import { type Log, LogError } from "../../src/index.ts";
import { type Cluster, createTestCluster, startCluster } from "../../src/testing/index.ts";
import { byTier } from "../support/seed.ts";
import { LONG_RETRY } from "../support/until.ts";

function values(count: number, bytes: number): Buffer[] {
  return Array.from({ length: count }, (_, i) => Buffer.alloc(bytes, `${i},`));
}

function digestOf(all: readonly (Uint8Array | null)[]): string {
  const hash = createHash("sha1");
  for (const value of all) hash.update(value ?? "").update("\n");
  return `${all.length} records, ${hash.digest("hex")}`;
}

async function storedIn(log: Log, offset: number): Promise<string> {
  const found = [];
  for await (const { value } of log.tail({ from: { offset }, to: "end" })) found.push(value);
  return digestOf(found);
}

type Program = (log: Log, input: readonly Buffer[], other: Log) => Promise<unknown>;

const asBatch: Program = (log, input) => log.producer().appendBatch(input);

function atOnce(options: { batchRecords?: number; maxInFlight?: number } = {}): Program {
  return (log, input) => {
    const producer = log.producer(options);
    return Promise.all(input.map((value) => producer.append(value)));
  };
}

const withManyCalls: Program = async (log, input, other) => {
  await asBatch(log, input, other);
  const ends = await Promise.all(Array.from({ length: 1100 }, () => log.offsets()));
  expect(new Set(ends.map(({ highWatermark }) => highWatermark)).size).toBe(1);
};

const besideOtherLog: Program = async (log, input, other) => {
  const { highWatermark } = await other.offsets();
  const small = values(20, 10);
  const useOther = async (): Promise<void> => {
    await using producer = other.producer();
    for (const value of small) await producer.append(value);
  };
  await Promise.all([atOnce()(log, input, other), useOther()]);
  expect(await storedIn(other, highWatermark)).toBe(digestOf(small));
};

/** The tag and length before a large value in its record, and before the record in its batch. */
const FIELD_BYTES = 4;

type Case = [title: string, program: Program, count: number, bytes: number, refusal?: string];

const CASES: readonly Case[] = [
  ["a record of 200 kB", atOnce(), 1, 200_000],
  ["2000 small records at once", atOnce(), 2000, 100],
  ["the largest record", atOnce(), 1, MAX_RECORD_BYTES - FIELD_BYTES],
  ["a larger record", atOnce(), 1, MAX_RECORD_BYTES - FIELD_BYTES + 1, "RECORD_TOO_LARGE"],
  ["the largest batch", asBatch, 4, MAX_BATCH_BYTES / 4 - 2 * FIELD_BYTES],
  ["a larger batch", asBatch, 4, MAX_BATCH_BYTES / 4 - 2 * FIELD_BYTES + 1, "RECORD_TOO_LARGE"],
  ["the longest batch", asBatch, MAX_BATCH_RECORDS, 2],
  ["a longer batch", asBatch, MAX_BATCH_RECORDS + 1, 2, "INVALID_ARGUMENT"],
  ["1024 batches in flight", atOnce({ batchRecords: 1, maxInFlight: 1024 }), 1100, 200],
  ["more calls than a connection carries", withManyCalls, 1, 1],
  ["a bulk import beside a log in use", besideOtherLog, 2000, 10_000],
];

/** Tier one runs all cases on a simulated named log, and only these on the other logs. */
const AT_THE_LIMITS = CASES.filter(([title]) => /large(r|st) |more calls/.test(title));

describe.each<[string, () => Promise<Cluster>]>([
  ["simulated", () => createTestCluster(3, { seed: 1 })],
  ["real", () => startCluster(3)],
])("The simulated cluster behaves as the real one does: the %s one", (kind, start) => {
  let cluster: Cluster;
  let logs: Record<"default" | "named" | "other", Log>;

  beforeAll(async () => {
    cluster = await start();
    // Only real nodes depend on the speed of the machine.
    const client = await cluster.connect(kind === "real" ? { retry: LONG_RETRY } : {});
    const named = await client.logs.create("named");
    logs = { default: client, named, other: await client.logs.create("other") };
  });
  afterAll(() => cluster.close());

  const both = ["default", "named"] as const;

  describe.each(kind === "real" ? byTier(both.slice(1), both) : both)("on the %s log", (name) => {
    const cases = kind === "simulated" && name === "named" ? CASES : byTier(AT_THE_LIMITS, CASES);

    it.for(cases)("gets %s", async ([, program, count, bytes, refusal]) => {
      const [log, input] = [logs[name], values(count, bytes)];
      const { highWatermark } = await log.offsets();
      const code = await program(log, input, logs.other).then(
        () => undefined,
        (thrown: unknown) => (thrown instanceof LogError ? thrown.code : thrown),
      );
      expect(code).toBe(refusal);
      expect(await storedIn(log, highWatermark)).toBe(digestOf(refusal ? [] : input));
    });
  });
});

describe("The limits of the campaigns do not reach a user's test", () => {
  it("sends megabytes and a snapshot over long links, without an election", async () => {
    await using cluster = await createTestCluster(3, { seed: 1 });
    const client = await cluster.connect();
    await client.admin.changeSettings({ cleanupPolicy: "compact" });
    const { term } = await cluster.append({ key: "first", value: "" });
    const node = cluster.kill((await cluster.leader()) === "n1" ? "n2" : "n1");
    for (const from of cluster.nodes) {
      for (const to of cluster.nodes) if (from !== to) cluster.delay(from, to, 50);
    }
    const producer = client.producer();
    const input = values(30, 100_000);
    await Promise.all(input.map((value, i) => producer.append({ key: `k${i}`, value })));
    await client.admin.roll();
    await client.admin.triggerSnapshot();
    await cluster.sleep(30_000);
    const transfer = await cluster.failAt("snapshot.halfway", { action: "disconnect" });
    await cluster.restart(node);
    await transfer.reached;
    expect(await cluster.read({ node })).toHaveLength(31);
    expect(await cluster.append({ key: "last", value: "" })).toMatchObject({ term });
  });

  it("brings large records to every node despite network faults", async () => {
    await using cluster = await createTestCluster(3, { seed: 1 });
    await (await cluster.connect()).logs.create("named");
    cluster.startFaults(["network"]);
    for (const value of values(40, 200_000)) {
      await cluster.append({ value }, { log: "named" });
      await cluster.sleep(1000);
    }
    await cluster.stopFaults();
    for (const node of cluster.nodes) {
      expect(await cluster.read({ node, log: "named" })).toHaveLength(40);
    }
  });
});
