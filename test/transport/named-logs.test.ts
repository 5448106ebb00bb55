import { Client, credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { describe, expect, it, vi } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import type { Message } from "../../src/raft/messages.ts";
import { writeIdentity } from "../../src/transport/call-codec.ts";
import { raftService } from "../../src/wire/protos.ts";
import type { WireLogBatch } from "../../src/wire/messages/raft-messages.ts";
import {
  alone,
  appendEntries,
  appendResult,
  identityOf,
  requestVote,
  type TestPeer,
  TestPeers,
  voteResult,
} from "./peers.ts";
import { RecordingHandler } from "./recording-handler.ts";
import { MemorySource, MemoryStaging } from "./snapshot-ends.ts";

const ORDERS = "1-0000000000000001";
const BILLS = "2-0000000000000002";
const ORDERS_AGAIN = "3-0000000000000003";
const HANDSHAKE = { identity: identityOf("n1"), voters: [], formed: true };
const ENTRY = { index: LogIndex(1), term: Term(1), chain: 0 };
const PIECE = { file: { kind: "manifest" }, position: 0 } as const;
const heartbeat = alone(appendEntries("n1", 0));
const never = new AbortController().signal;
const snapshot = () => new MemorySource(Buffer.alloc(1000, 1));

function open({ nodeId, transport }: TestPeer, logId: string) {
  const handler = new RecordingHandler(identityOf(nodeId));
  const channel = transport.openLog(logId, handler);
  const got = (count: number) => handler.until(() => handler.messages.length >= count);
  const saw = (...events: string[]) =>
    handler.until(() => handler.streams.join() === events.join());
  return { handler, channel, got, saw };
}

/** n1 leads two logs, and n2 has got a heartbeat of each. */
async function twoLogs(peers: TestPeers) {
  const [n1, n2] = [await peers.start("n1"), await peers.start("n2")];
  const orders = { leader: open(n1, ORDERS), follower: open(n2, ORDERS) };
  const bills = { leader: open(n1, BILLS), follower: open(n2, BILLS) };
  for (const { leader } of [orders, bills]) leader.channel.send("n2", heartbeat);
  await Promise.all([orders.follower.got(1), bills.follower.got(1)]);
  /** Bills go on, and have noticed nothing. */
  const expectBillsUntouched = async () => {
    bills.leader.channel.send("n2", heartbeat);
    await bills.follower.got(2);
    expect(bills.leader.handler.streams).toEqual(["+n2"]);
    expect(bills.follower.handler.streams).toEqual(["+n1"]);
    expect([...n1.handler.messages, ...n2.handler.messages]).toEqual([]);
  };
  return { n1, n2, orders, bills, expectBillsUntouched };
}

describe("named logs over gRPC", () => {
  it("carry every request and answer as it was sent", async () => {
    await using peers = new TestPeers("n1", "n2");
    const { orders, expectBillsUntouched } = await twoLogs(peers);
    const { leader, follower } = orders;

    const term = Term(3);
    const frames = [Buffer.from("frames")];
    const traced = [{ index: 8, traceparent: "00-1" }];
    const requests = [
      alone({ ...requestVote("n1", 3), transfer: true }),
      alone({ type: "TimeoutNow", term }),
      alone({ type: "ReadIndex", term, requestId: 9 }),
      { message: appendEntries("n1", 7), frames, prevChain: 5, clockMs: 6, traced },
    ];

    for (const request of requests) leader.channel.send("n2", request);
    await follower.got(5);
    expect(follower.handler.messages.slice(1).map(({ message }) => message)).toEqual(requests);

    const read: Message = { type: "ReadIndexResult", term, requestId: 9, readIndex: LogIndex(4) };
    const answers = [
      { ...alone(voteResult(3)), clockMs: 11 },
      { ...alone(appendResult(8)), clockMs: 12 },
      alone(read),
    ];

    for (const answer of answers) follower.channel.send("n1", answer);
    await leader.got(3);
    expect(leader.handler.messages.map(({ message }) => message)).toEqual(answers);

    await expectBillsUntouched();
  });

  it("have their own handshakes, fetches and snapshots", async () => {
    await using peers = new TestPeers("n1", "n2");
    const { orders, bills } = await twoLogs(peers);
    const { channel } = orders.leader;
    const { handler } = orders.follower;
    handler.standing = "removed";
    handler.fetchAnswer = async () => ({ kind: "dontHave", term: Term(4) });
    handler.pieceAnswer = async () => ({ totalBytes: 1, bytes: Buffer.from("x") });
    expect(await channel.meet("n2", HANDSHAKE, 1000)).toMatchObject({ standing: "removed" });
    expect(await channel.fetch("n2", ENTRY, 1000)).toEqual({ kind: "dontHave", term: 4 });
    expect(await channel.fetchPiece("n2", PIECE, 1000)).toMatchObject({ totalBytes: 1 });
    const transfers = [orders, bills].map(({ leader, follower }) => {
      new MemoryStaging().attach(follower.handler);
      return leader.channel.installSnapshot("n2", snapshot(), never);
    });
    await expect(Promise.all(transfers)).resolves.toHaveLength(2);
  });

  it("report a step-down only to the followers of that log", async () => {
    await using peers = new TestPeers("n1", "n2");
    const { n1, orders, expectBillsUntouched } = await twoLogs(peers);
    n1.transport.closeStreams();
    orders.leader.channel.closeStreams();
    await Promise.all([orders.leader.saw("+n2", "-n2"), orders.follower.saw("+n1", "-n1")]);
    await expectBillsUntouched();
  });

  it.each(["leader", "follower"] as const)(
    "end one log's stream when its %s finds that a message cannot be true",
    async (finder) => {
      await using peers = new TestPeers("n1", "n2");
      const { orders, expectBillsUntouched } = await twoLogs(peers);
      orders[finder].handler.fault = "it cannot be";
      if (finder === "follower") orders.leader.channel.send("n2", heartbeat);
      else orders.follower.channel.send("n1", alone(appendResult(2)));
      await Promise.all([orders.leader.saw("+n2", "-n2"), orders.follower.saw("+n1", "-n1")]);
      await expectBillsUntouched();
    },
  );

  it.each(["ends", "gets another identity"])("all learn that a node %s", async (what) => {
    await using peers = new TestPeers("n1", "n2");
    const { n2, orders, bills } = await twoLogs(peers);
    if (what === "ends") await peers.stop(n2);
    else n2.transport.introduceAgain();
    await Promise.all([orders, bills].map(({ leader }) => leader.saw("+n2", "-n2")));
    const events = what === "ends" ? ["+n1"] : ["+n1", "-n1"];
    expect(bills.follower.handler.streams).toEqual(events);
  });

  it("deliver no message of a deleted log to its successor or to the default log", async () => {
    await using peers = new TestPeers("n1", "n2");
    const { n2, orders, expectBillsUntouched } = await twoLogs(peers);
    orders.follower.channel.close();
    const successor = open(n2, ORDERS_AGAIN);
    for (const { handler } of [n2, successor]) new MemoryStaging().attach(handler);
    await orders.leader.saw("+n2", "-n2");
    const { channel } = orders.leader;
    channel.send("n2", heartbeat);
    channel.send("n2", alone(requestVote("n1", 9)));
    await expect(channel.meet("n2", HANDSHAKE, 1000)).rejects.toThrow("not open");
    await expect(channel.fetch("n2", ENTRY, 1000)).rejects.toThrow("not open");
    await expect(channel.fetchPiece("n2", PIECE, 1000)).rejects.toThrow("not open");
    await expect(channel.installSnapshot("n2", snapshot(), never)).rejects.toThrow("not open");
    expect(successor.handler.messages).toEqual([]);
    expect(orders.follower.handler.messages).toHaveLength(1);
    await expectBillsUntouched();
  });

  it("are refused by a node that knows only the default log", async () => {
    await using peers = new TestPeers("n1", "n2");
    const served = vi.fn<() => void>();
    const old = Object.entries(raftService()).filter(([name]) => !name.includes("Log"));
    const server = new Server();
    server.addService(Object.fromEntries(old), Object.fromEntries(old.map(([n]) => [n, served])));
    const port = await new Promise<number>((resolve) =>
      server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_, at) => resolve(at)),
    );
    peers.addresses.set("n2", `127.0.0.1:${port}`);
    const { channel } = open(await peers.start("n1"), ORDERS);
    const outcomes = await Promise.allSettled([
      channel.meet("n2", HANDSHAKE, 1000),
      channel.fetch("n2", ENTRY, 1000),
      channel.fetchPiece("n2", PIECE, 1000),
      channel.installSnapshot("n2", snapshot(), never),
    ]);
    server.forceShutdown();
    expect(outcomes.map(({ status }) => status)).toEqual(Array(4).fill("rejected"));
    expect(served).not.toHaveBeenCalled();
  });

  it("refuse answers, false names and invalid bodies from a caller, and keep working", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n2 = await peers.start("n2");
    const orders = open(n2, ORDERS);

    const { Logs, RequestVote } = raftService();
    const client = new Client(n2.transport.address ?? "", credentials.createInsecure());
    const call = client.makeBidiStreamRequest<WireLogBatch, WireLogBatch>(
      Logs.path,
      Logs.requestSerialize,
      Logs.responseDeserialize,
      writeIdentity(identityOf("n1")),
    );
    call.on("error", () => undefined);

    const granted = RequestVote.responseSerialize({ ...voteResult(3), wallMs: 0 });
    const ask = (from: string, term = 3) => RequestVote.requestSerialize(requestVote(from, term));
    const request = { logId: ORDERS, kind: "REQUEST_VOTE_REQUEST", callId: 0 } as const;

    call.write({
      messages: [
        { ...request, kind: "REQUEST_VOTE_RESPONSE", body: granted },
        { ...request, body: ask("n3") },
        { ...request, body: ask("n1", 2 ** 53 - 1) },
        { ...request, body: Buffer.from([0xff]) },
        { ...request, logId: "", body: ask("n1") },
        { ...request, body: ask("n1", 4) },
      ],
    });
    await orders.got(1);
    call.cancel();
    client.close();

    expect(orders.handler.messages).toEqual([{ from: "n1", message: alone(requestVote("n1", 4)) }]);
    expect(n2.handler.messages).toEqual([]);
  });

  it.each(["n1", "n2"] as const)("carry nothing when %s refuses the other node", async (who) => {
    await using peers = new TestPeers("n1", "n2");
    const nodes = { n1: await peers.start("n1"), n2: await peers.start("n2") };
    nodes[who].handler.refusal = "it belongs to another cluster";
    const [leader, follower] = [open(nodes.n1, ORDERS), open(nodes.n2, ORDERS)];
    leader.channel.send("n2", heartbeat);
    await expect(leader.channel.meet("n2", HANDSHAKE, 1000)).rejects.toThrow("cannot be reached");
    expect([...follower.handler.messages, ...leader.handler.streams]).toEqual([]);
  });

  it("are followed again over one renewed connection before the next is renewed", async () => {
    await using peers = new TestPeers("n1", "n2");
    const { n1, orders } = await twoLogs(peers);
    const { leader, follower } = orders;
    follower.handler.onReceived = () => follower.channel.send("n1", alone(appendResult(2)));
    leader.channel.send("n2", heartbeat);
    await leader.got(1);
    const renewed = n1.transport.renewConnections().then(() => leader.handler.messages.length);
    await leader.saw("+n2", "-n2");
    leader.channel.send("n2", heartbeat);
    await leader.got(2);
    expect(await renewed).toBe(2);
  });
});
