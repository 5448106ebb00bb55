// A user's tests that start each kind of thread and process that the library has.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { codecs, connect } from "balsa";
import { createNode } from "balsa/node";
import { startCluster } from "balsa/testing";
import pino from "pino";

async function firstRecord(log) {
  for await (const record of log.tail({ from: "start", codec: codecs.text })) return record;
  throw new Error("the log has ended");
}

void test("a cluster with a slow node takes the lines of a logger", async () => {
  const cluster = await startCluster(1);
  cluster.throttle("n1", 0.9);
  const transport = pino.transport({
    target: "balsa/pino",
    options: { endpoints: cluster.endpoints },
  });
  pino(transport).info("hello");
  const client = await cluster.connect();
  assert.match((await firstRecord(client)).value, /hello/);
  // The thread of a transport does not keep the process alive by itself.
  transport.ref();
  transport.end();
  await once(transport, "close");
  await cluster.close();
});

void test("a node that fails gives its reason, and nothing else", async () => {
  await assert.rejects(startCluster(1, { config: { "log.segment.byts": 1 } }), {
    message: /n1 did not start: exit code 3: balsa: .*segment\.byts/,
  });
});

void test("an embedded node compacts a log", async () => {
  const directory = mkdtempSync(join(tmpdir(), "balsa-watched-"));
  const node = await createNode({
    settings: { "data-dir": directory, "listen-client": "127.0.0.1:0" },
    stateMachine: { apply() {}, snapshot: () => new Uint8Array(), restore() {} },
  });
  const client = await connect(node.endpoint);
  const settings = { cleanupPolicy: "compact", segmentBytes: 4096, snapshotMaxRecordBytes: 4096 };
  const log = await client.logs.create("prices", settings);
  const producer = log.producer();
  do {
    await producer.append({ key: "tea", value: "1".repeat(2000) });
    await sleep(50);
  } while ((await firstRecord(log)).offset === 0);
  await client.close();
  await node.close();
  rmSync(directory, { recursive: true });
});
