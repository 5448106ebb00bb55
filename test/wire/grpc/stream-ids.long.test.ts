import http2, { type ClientHttp2Session } from "node:http2";
import { Client, credentials } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { Term } from "../../../src/common/brand.ts";
import type { Channel } from "../../../src/wire/call-network.ts";
import { NodeConnections } from "../../../src/wire/grpc/calls.ts";
import { grpcChannel } from "../../../src/wire/grpc/grpc-channel.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { alone, appendEntries, TestPeers } from "../../transport/peers.ts";

const LAST_ID = 2 ** 31 - 1;
const LOCAL = { consistency: "CONSISTENCY_LOCAL" } as const;
const TAIL = { ...LOCAL, fromOffset: 0, maxBytes: 0, rawFrames: true };
const { signal } = new AbortController();

type Session = ClientHttp2Session & { setNextStreamID(id: number): void };

/** Returns a function that lists the HTTP/2 sessions which the test's clients have opened. */
function watchSessions(): () => readonly Session[] {
  const connect = vi.spyOn(http2, "connect");
  onTestFinished(() => connect.mockRestore());
  return () => connect.mock.results.map(({ value }) => value as Session);
}

/** Opens a tail. `ended` resolves to the error with which it ends. */
async function openTail(channel: Channel): Promise<{ ended: Promise<unknown> }> {
  const tail = channel.serverStream("Tail", TAIL, signal);
  await tail.next();
  const readAll = async () => {
    while ((await tail.next()).done !== true);
  };
  return { ended: readAll().catch((thrown: unknown) => thrown) };
}

/** Makes 40 calls, four at a time. */
async function makeCalls(channel: Channel): Promise<void> {
  const callers = Array.from({ length: 4 }, async () => {
    for (let i = 0; i < 10; i++) await channel.unary("Offsets", LOCAL, signal);
  });
  await Promise.all(callers);
}

describe("A connection that runs out of stream ids", () => {
  it("is replaced by Balsa's client alone, and keeps its open stream", async () => {
    const sessions = watchSessions();
    await using cluster = await startFakeCluster(1);
    const connections = new NodeConnections();
    onTestFinished(() => connections.close());
    const channel = connections.channel(cluster.addressOf("n1"), undefined);
    const { ended } = await openTail(channel);
    await makeCalls(channel);
    expect(sessions()).toHaveLength(1);

    sessions()[0]?.setNextStreamID(2 ** 30 - 9);
    await makeCalls(channel);

    expect(sessions().map(({ closed }) => closed)).toEqual([false, false]);
    cluster.services[0]?.nodeService.close();
    expect(await ended).toMatchObject({ code: "CLOSED" });
  });

  it("is drained for a generated client, whose calls and stream go on", async () => {
    const sessions = watchSessions();
    await using cluster = await startFakeCluster(1);
    const client = new Client(cluster.addressOf("n1"), credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    onTestFinished(() => client.close());
    const channel = grpcChannel(() => client, undefined);
    const { ended } = await openTail(channel);
    const [old] = sessions() as [Session];

    old.setNextStreamID(LAST_ID - 20);
    await makeCalls(channel);

    expect(sessions()).toHaveLength(2);
    // The node goes on testing the old connection, so that its keepalive does not end it.
    const settings = vi.spyOn(
      Object.getPrototypeOf(Object.getPrototypeOf(old)) as Session,
      "settings",
    );
    onTestFinished(() => settings.mockRestore());
    await until(() => settings.mock.calls.length >= 2);
    cluster.services[0]?.nodeService.close();
    expect(await ended).toMatchObject({ code: "CLOSED" });
  });

  it("is replaced between peers, which lose no call and keep their stream", async () => {
    const sessions = watchSessions();
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    const arrived = (count: number) => n2.handler.until(() => n2.handler.messages.length === count);
    n1.transport.send("n2", alone(appendEntries("n1", 1)));
    await arrived(1);

    sessions()[0]?.setNextStreamID(LAST_ID - 4);
    for (let requestId = 1; requestId <= 10; requestId++) {
      n1.transport.send("n2", alone({ type: "ReadIndex", term: Term(3), requestId }));
    }
    await arrived(11);
    n1.transport.send("n2", alone(appendEntries("n1", 2)));
    await arrived(12);

    expect(sessions().map(({ closed }) => closed)).toEqual([false, false]);
    expect(n1.handler.streams).toEqual(["+n2"]);
  });
});
