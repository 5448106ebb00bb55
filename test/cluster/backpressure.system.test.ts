// @module-tag release-only
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { afterEach, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { connect } from "../../src/index.ts";
import { encodeRecordBatch } from "../../src/wire/records/record-batch.ts";
import { RawLogClient } from "../support/raw-log-client.ts";
import { byTier } from "../support/seed.ts";
import { STEADY_LEADER } from "../support/steady-leader.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

/** `IDLE_CLIENTS=10000 npx vitest run test/cluster/backpressure.system.test.ts` opens more. */
const IDLE_CLIENTS = Number(process.env["IDLE_CLIENTS"] ?? byTier(100, 500));
/** This is several times more than a node may keep in memory for all its clients. */
const WRITTEN_BYTES = 256 << 20;
const BATCH = encodeRecordBatch(
  Array.from({ length: 64 }, () => ({ key: undefined, value: Buffer.alloc(16_000), headers: [] })),
);
const MAX_MEMORY_KB = 450 << 10;

function memoryKb(pid: number | undefined): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]);
}

/** Opens a connection that makes one call and then stays idle. */
async function idleClient(address: string): Promise<ClientHttp2Session> {
  const session = connectHttp2(`http://${address}`);
  session.on("error", () => undefined);
  const call = session.request({
    ":method": "POST",
    ":path": "/balsa.log.v1.Log/Status",
    "content-type": "application/grpc",
    te: "trailers",
  });
  // This is an empty message: no compression, and length 0.
  call.end(Buffer.alloc(5));
  call.on("error", () => undefined);
  call.resume();
  await once(call, "close");
  return session;
}

describe("the memory of a leader", () => {
  let cluster: ProcessCluster | undefined;
  const idle: ClientHttp2Session[] = [];

  afterEach(async () => {
    for (const session of idle.splice(0)) session.destroy();
    await cluster?.remove();
  });

  it("is bounded while a follower and a reader stall, and a client only writes", async () => {
    cluster = await ProcessCluster.start({ settings: STEADY_LEADER });
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const { members } = await client.admin.status();
    const leader = members.find(({ role }) => role === "leader");
    const follower = members.find(({ role }) => role === "follower");
    const address = cluster.node(leader?.id ?? "").client;
    const pid = cluster.process(leader?.id ?? "").pid;
    process.kill(cluster.process(follower?.id ?? "").pid ?? 0, "SIGSTOP");

    for (let i = 0; i < IDLE_CLIENTS; i++) idle.push(await idleClient(address));
    const reader = new RawLogClient(address);
    const tail = reader.tail({ fromOffset: 0, rawFrames: true });
    tail.on("error", () => undefined).pause();

    const writer = new RawLogClient(address);
    const stream = writer.appendStream();
    stream.on("error", () => undefined);
    stream.write({ open: { producerId: 7, producerEpoch: 1 }, appends: [] });
    let largestKb = 0;
    let written = 0;
    while (written < WRITTEN_BYTES) {
      const append = { batch: BATCH, recordCount: 0, sequence: written };
      written += BATCH.length;
      // Nobody reads the answers, so the node stops reading this stream, too.
      if (!stream.write({ open: null, appends: [append] })) await once(stream, "drain");
      largestKb = Math.max(largestKb, memoryKb(pid));
    }
    expect(largestKb).toBeLessThan(MAX_MEMORY_KB);

    // Others are served meanwhile, and the stalled follower catches up.
    await using producer = client.producer();
    const { offset } = await producer.append({ value: "still there" });
    process.kill(cluster.process(follower?.id ?? "").pid ?? 0, "SIGCONT");
    await eventually("the follower has everything", async () => {
      const status = await client.admin.status();
      return status.members.every(({ highWatermark }) => highWatermark > offset);
    });
    expect(memoryKb(pid)).toBeLessThan(MAX_MEMORY_KB);
    expect(cluster.casualties()).toEqual([]);
    reader.client.close();
    writer.client.close();
  });
});
