import { Client, credentials, Metadata, status } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { writeIdentity } from "../../src/transport/call-codec.ts";
import { raftService } from "../../src/wire/protos.ts";
import {
  alone,
  appendEntries,
  appendResult,
  identityOf,
  requestVote,
  TestPeers,
  voteResult,
} from "./peers.ts";

interface Ended {
  readonly code: number;
  readonly details: string;
}

/** Opens an AppendEntries stream; resolves with the status of its end. */
async function openStream(address: string, metadata: Metadata): Promise<Ended> {
  const client = new Client(address, credentials.createInsecure());
  const { path, requestSerialize, responseDeserialize } = raftService().AppendEntries;
  const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
  call.on("data", () => undefined);
  return new Promise((resolve) => {
    call.on("error", () => undefined);
    call.on("status", ({ code, details }) => {
      client.close();
      resolve({ code, details });
    });
  });
}

describe("a refused peer", () => {
  it("gets the reason, and its messages are not passed on", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n2 = await peers.start("n2");
    n2.handler.refusal = "n1 belongs to another cluster (c9, not c1)";
    const ended = await openStream(n2.transport.address ?? "", writeIdentity(identityOf("n1")));
    expect(ended).toEqual({ code: status.FAILED_PRECONDITION, details: n2.handler.refusal });
    expect(n2.handler.streams).toEqual([]);
    expect(n2.handler.messages).toEqual([]);
  });

  it("is any node that is not configured", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n2 = await peers.start("n2");
    for (const stranger of ["n9", "n2", "constructor"]) {
      const ended = await openStream(
        n2.transport.address ?? "",
        writeIdentity(identityOf(stranger)),
      );
      expect(ended).toEqual({
        code: status.FAILED_PRECONDITION,
        details: `${stranger} is not a member`,
      });
    }
    expect(n2.handler.checked).toEqual([]);
    expect(n2.handler.strangers).toBe(3);
  });

  it("is accepted as soon as a member has named it", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n2 = await peers.start("n2");
    await using others = new TestPeers("n2", "n4");
    const n4 = await others.start("n4");
    others.addresses.set("n2", n2.transport.address ?? "");
    const entry = { index: LogIndex(1), term: Term(1), chain: 1 };
    await expect(n4.transport.fetch("n2", entry, 10_000)).rejects.toThrow(/n4 is not a member/);
    n2.handler.named.set("n4", n4.transport.address ?? "");
    await expect(n4.transport.fetch("n2", entry, 10_000)).resolves.toEqual({ kind: "haveFaulty" });
  });

  it("can make a handshake with a member, and so learn its status in that cluster", async () => {
    await using peers = new TestPeers("n1", "n2");
    const [n2, n4] = [await peers.start("n2"), await peers.start("n4")];
    const ours = { identity: identityOf("n4", "c9"), voters: [], formed: true };
    n2.handler.standing = "removed";
    const theirs = { identity: { nodeId: "n2" }, standing: "removed" };
    expect(await n4.transport.meet("n2", ours, 10_000)).toMatchObject(theirs);
    // A node that joins knows no names yet.
    const address = n2.transport.address ?? "";
    expect(await n4.transport.contact(address, ours, 10_000)).toMatchObject(theirs);
  });

  it.each([
    ["no identity", {}],
    ["no disk", { "balsa-node-id": "n1", "balsa-incarnation": "1" }],
    [
      "a path for a name",
      { "balsa-node-id": "../n1", "balsa-disk-id": "d", "balsa-incarnation": "1" },
    ],
    [
      "a long name",
      { "balsa-node-id": "n".repeat(65), "balsa-disk-id": "d", "balsa-incarnation": "1" },
    ],
    ["an odd number", { "balsa-node-id": "n1", "balsa-disk-id": "d", "balsa-incarnation": "1e3" }],
    [
      "a huge number",
      { "balsa-node-id": "n1", "balsa-disk-id": "d", "balsa-incarnation": "9".repeat(16) },
    ],
  ])("is any node with %s", async (_what, headers) => {
    await using peers = new TestPeers("n1", "n2");
    const n2 = await peers.start("n2");
    const metadata = new Metadata();
    for (const [key, value] of Object.entries(headers)) metadata.set(key, value);
    const ended = await openStream(n2.transport.address ?? "", metadata);
    expect(ended.code).toBe(status.INVALID_ARGUMENT);
    expect(n2.handler.checked).toEqual([]);
  });

  it("gets no answer to a vote request", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    n2.handler.refusal = "no";
    n1.transport.send("n2", alone(requestVote("n1", 3)));
    await n2.handler.until(() => n2.handler.checked.length === 1);
    n2.handler.refusal = undefined;
    n1.transport.send("n2", alone(requestVote("n1", 4)));
    await n2.handler.until(() => n2.handler.messages.length === 1);
    expect(n2.handler.messages[0]?.message.message).toEqual(requestVote("n1", 4));
  });
});

describe("a peer that answers", () => {
  it("is ignored when it is refused, and gets no frames", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");

    n1.handler.refusal = "another cluster";
    n2.handler.onReceived = (_from, { message }) => {
      if (message.type !== "RequestVote") return;
      n2.transport.send("n1", alone(voteResult(3, true, message.preVote)));
    };

    n1.transport.send("n2", alone(appendEntries("n1", 0)));
    await n1.handler.until(() => n1.handler.checked.length === 1);
    await n2.handler.until(() => n2.handler.streams.length === 2);
    n1.transport.send("n2", alone(requestVote("n1", 3)));
    await n1.handler.until(() => n1.handler.checked.length === 2);

    n1.handler.refusal = undefined;
    // Answers of one connection come in order: after this one the refused one has come too.
    n1.transport.send("n2", alone(requestVote("n1", 3, true)));
    await n1.handler.until(() => n1.handler.messages.length > 0);

    expect(n1.handler.messages.map(({ message }) => message.message)).toEqual([
      voteResult(3, true, true),
    ]);
    expect(n1.handler.streams).toEqual([]);
    expect(n2.handler.messages.map(({ message }) => message.message)).toEqual([
      requestVote("n1", 3),
      requestVote("n1", 3, true),
    ]);
  });

  it("is ignored when it is not the node that is expected at its address", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    peers.addresses.set("n3", n2.transport.address ?? "");
    n1.transport.send("n3", alone(appendEntries("n1", 0)));
    await n2.handler.until(() => n2.handler.streams.length === 2);
    expect(n2.handler.streams).toEqual(["+n1", "-n1"]);
    expect(n2.handler.messages).toEqual([]);
    expect(n1.handler.checked, "there is nothing to ask").toEqual([]);
    expect(n1.handler.streams).toEqual([]);
  });
});

describe("an invalid message", () => {
  it("ends the stream of the leader that sent it", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    n2.handler.fault = "no leader sends that";
    n1.transport.send("n2", alone(appendEntries("n1", 0)));
    await n2.handler.until(() => n2.handler.streams.length === 2);
    expect(n2.handler.streams).toEqual(["+n1", "-n1"]);
  });

  it("ends the stream to the follower that answered with it", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    n1.handler.fault = "no follower says that";
    n2.handler.onReceived = () => n2.transport.send("n1", alone(appendResult(1)));
    n1.transport.send("n2", alone(appendEntries("n1", 0)));
    await n1.handler.until(() => n1.handler.streams.length === 2);
    expect(n1.handler.streams).toEqual(["+n2", "-n2"]);
  });
});

describe("a message with another sender's name", () => {
  it("ends the stream", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    n1.transport.send("n2", alone(appendEntries("n3", 0)));
    await n2.handler.until(() => n2.handler.streams.length === 2);
    expect(n2.handler.messages).toEqual([]);
  });

  it("gets no vote", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const n1 = await peers.start("n1");
    const n2 = await peers.start("n2");
    n1.transport.send("n2", alone(requestVote("n3", 3)));
    n1.transport.send("n2", alone(requestVote("n1", 3, true)));
    await n2.handler.until(() => n2.handler.messages.length > 0);
    expect(n2.handler.messages.map(({ message }) => message.message)).toEqual([
      requestVote("n1", 3, true),
    ]);
  });
});
