// These ordinary programs each come near a refusal, a limit or a wait of the client or the node.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import {
  ProcessCluster,
  type ProcessClusterOptions,
} from "../../src/testing/chaos/process-cluster.ts";
import { type Client, codecs, connect, type Log } from "../../src/index.ts";
import { createTestCluster } from "../../src/testing/index.ts";
import { FakeBucket } from "../support/fake-bucket.ts";
import { eventually, LONG_RETRY, withinSomeLimit } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const CALL = { timeoutMs: LONG_RETRY.maxElapsedMs };

async function realNode(options: ProcessClusterOptions = {}) {
  const cluster = await ProcessCluster.create({ size: 1, ...options });
  onTestFinished(() => cluster.remove());
  await cluster.startAll();
  const client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY }, CALL);
  onTestFinished(() => client.close());
  return { cluster, client };
}

async function simulated() {
  const cluster = await createTestCluster(3, { seed: 1 });
  onTestFinished(() => cluster.close());
  return { cluster, client: await cluster.connect() };
}

async function valuesOf(log: Log, codec = codecs.text): Promise<unknown[]> {
  const values = [];
  for await (const { value } of log.tail({ from: "start", to: "end", codec })) values.push(value);
  return values;
}

async function grow(cluster: ProcessCluster, { admin }: Client): Promise<void> {
  const peerAddress = await cluster.startNew("n2");
  await cluster.listening("n2");
  await admin.addMember({ nodeId: "n2", peerAddress }, { autoPromote: true });
  await eventually("n2 leads", () =>
    admin.transferLeadership("n2").then(
      () => true,
      () => false,
    ),
  );
}

async function nodeWithBucket(bucket: FakeBucket) {
  const environment = { ...process.env, ...(await bucket.listen()) };
  return realNode({ environment, settings: { "remote.storage.location": bucket.location } });
}

/** Fills one segment, and returns the name of its object. */
async function upload(log: Log, bucket: FakeBucket): Promise<string> {
  const before = new Set(bucket.objects.keys());
  await log.producer().append("old");
  await log.admin.roll();
  await log.admin.changeSettings({ remoteStorageEnable: true });
  const isNew = (name: string) => !before.has(name) && !/\/(fences|owners)\//.test(name);
  return eventually("an upload", () => [...bucket.objects.keys()].find(isNew));
}

async function trimAll(log: Log): Promise<void> {
  await log.producer().append("new");
  await log.admin.trim((await log.offsets()).highWatermark);
}

describe("a log with remote storage", () => {
  it("deletes trimmed objects if the pages of a listing take eleven seconds", async () => {
    const bucket = new FakeBucket();
    bucket.nextPage = async (page, prefix) =>
      page < 11 && !/\/(fences|owners)\//.test(prefix) ? sleep(1000, page + 1) : undefined;
    const { client } = await nodeWithBucket(bucket);
    const object = await upload(client, bucket);
    await trimAll(client);
    await eventually("the deletion", () => !bucket.objects.has(object));
    expect(await valuesOf(client)).toEqual([]);
  });

  it("deletes objects after a single node has grown to two and restarted", async () => {
    const bucket = new FakeBucket();
    const { cluster, client } = await nodeWithBucket(bucket);
    const trimmed = await upload(client, bucket);
    const deleted = await upload(await client.logs.create("orders"), bucket);
    await grow(cluster, client);
    await cluster.kill("n1");
    await cluster.startAll();
    await trimAll(client);
    await client.logs.delete("orders");
    for (const object of [trimmed, deleted]) {
      await eventually(`the deletion of ${object}`, () => !bucket.objects.has(object));
    }
    expect(cluster.unexpectedExits()).toEqual([]);
  });
});

describe("a client with more endpoints than members", () => {
  it("connects beside a silent endpoint, also with a short timeout", async () => {
    const { cluster, client } = await realNode();
    await client.producer().append("a");
    const silent = createServer((socket) => socket.resume().on("error", () => socket.destroy()));
    await once(silent.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void silent.close());
    const endpoints = [...cluster.endpoints, `127.0.0.1:${(silent.address() as AddressInfo).port}`];
    await withinSomeLimit(
      async (timeoutMs) => {
        await using byOption = await connect(endpoints, { timeoutMs });
        await using bySignal = await connect(endpoints, { signal: AbortSignal.timeout(timeoutMs) });
        return [byOption.clusterId, bySignal.clusterId];
      },
      (ids) => expect(ids).toEqual([client.clusterId, client.clusterId]),
    );
    await using patient = await connect(endpoints, CALL);
    expect(await patient.producer().append("b", CALL)).toMatchObject({ offset: 1 });
  });
});

describe("an encrypted log", () => {
  it("restarts and grows without a key whose records were trimmed", async () => {
    const folder = temporaryFolder();
    const file = join(folder, "keys");
    const writeKeys = (...digits: string[]) =>
      writeFileSync(file, digits.map((digit) => digit.repeat(64)).join("\n"), { mode: 0o600 });

    writeKeys("1");
    const { cluster, client } = await realNode({ settings: { "encryption.key.file": file } });
    const restartWith = async (...digits: string[]) => {
      await cluster.stop();
      writeKeys(...digits);
      await cluster.startAll();
    };

    await client.producer().append("old");
    const usedKeys = async () =>
      (await client.admin.segments()).segments.flatMap(({ keyIds }) => keyIds);
    const oldKey = await eventually("a key is in use", async () => (await usedKeys())[0]);

    await restartWith("1", "2");
    await eventually("only the new key is in use", async () => {
      await client.admin.roll();
      await trimAll(client);
      await client.admin.triggerSnapshot();
      await client.producer().append("kept");
      return !(await usedKeys()).includes(oldKey);
    });

    await restartWith("2");
    await grow(cluster, client);

    expect(await valuesOf(client)).toEqual(["kept"]);
    expect(cluster.unexpectedExits()).toEqual([]);
  });
});

describe("a program on three nodes", () => {
  it.each([1, 3])(
    "changes a topic of %i partitions while the default log elects",
    async (partitions) => {
      const { cluster, client } = await simulated();
      const log = await client.logs.create("users", { cleanupPolicy: "compact" }, { partitions });
      const view = log.view({ codec: codecs.text });
      await view.put("ann", "1");
      for (const call of [
        () => view.del("ann"),
        () => log.admin.roll(),
        () => log.admin.triggerSnapshot(),
        () => log.admin.changeSettings({ segmentBytes: 65_536 }),
      ]) {
        const leader = cluster.kill(await cluster.leader());
        await call();
        await cluster.restart(leader);
        await cluster.sleep(2000);
      }
      expect(await view.get("ann")).toBeUndefined();
      expect(await log.admin.settings()).toMatchObject({ segmentBytes: 65_536 });
    },
  );

  it("goes on through a former leader that has missed a change of members", async () => {
    const { cluster, client } = await simulated();
    await client.producer().append("a");
    const former = cluster.pause(await cluster.leader());
    await cluster.sleep(5000);
    await client.admin.addMember({ nodeId: "n4", peerAddress: "n4:7204" });
    cluster.resume(former);
    const second = await cluster.connect();
    await second.producer().append("b");
    await second.admin.transferLeadership(former);
    await second.producer().append("c");
    expect(await valuesOf(second)).toEqual(["a", "b", "c"]);
  });

  it("writes and reads with codecs that have only the function that is needed", async () => {
    const { client } = await simulated();
    const encoder = new TextEncoder() as unknown as typeof codecs.text;
    const decoder = new TextDecoder() as unknown as typeof codecs.text;
    await client.producer({ codec: encoder }).append({ value: "a" });
    expect(await valuesOf(client, decoder)).toEqual(["a"]);
    const group = client.group("readers", { from: "start", codec: decoder, autoCommit: true });
    expect((await group[Symbol.asyncIterator]().next()).value).toMatchObject({ value: "a" });
  });

  it("works through twenty queues that share the node's caches", async () => {
    const { cluster, client } = await simulated();
    for (let job = 0; job < 2; job++) await client.producer().append("x".repeat(500_000));
    const lengths: unknown[] = [];
    for (let at = 0; at < 20; at++) {
      cluster.start(`worker${at}`, (own) =>
        own
          .queue(`q${at}`, { from: "start" })
          .work(({ value }) => void lengths.push(value?.length)),
      );
    }
    await cluster.until(() => lengths.length === 40);
    expect(new Set(lengths)).toEqual(new Set([500_000]));
  });
});
