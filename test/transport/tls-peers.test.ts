import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Metadata, status } from "@grpc/grpc-js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { NODE_ID_KEY, toWireHandshake, writeIdentity } from "../../src/transport/call-codec.ts";
import { NodeConnections } from "../../src/wire/grpc/calls.ts";
import { raftService } from "../../src/wire/protos.ts";
import { TlsCredentials } from "../../src/wire/tls/tls.ts";
import { TestAuthority } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import {
  alone,
  appendEntries,
  appendResult,
  identityOf,
  requestVote,
  TestPeers,
  voteResult,
} from "./peers.ts";

let authority: TestAuthority;
beforeEach(async () => (authority = await TestAuthority.create()));
afterEach(() => authority[Symbol.dispose]());

/** Asks for a vote in the name of `nodeId`; resolves with the status of the answer. */
async function askAs(nodeId: string, address: string, tls?: TlsCredentials) {
  const connections = new NodeConnections({ tls, toNodes: true });
  const { path, requestSerialize, responseDeserialize } = raftService().RequestVote;
  const code = await new Promise<number | undefined>((resolve) =>
    connections
      .get(address)
      .makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        requestVote(nodeId, 3),
        writeIdentity(identityOf(nodeId)),
        (failed) => resolve(failed?.code),
      ),
  );
  connections.close();
  return code;
}

describe("nodes with TLS", () => {
  it("exchange votes and entries", async () => {
    await using peers = new TestPeers("n1", "n2");
    const n1 = await peers.start("n1", { tls: await authority.load("balsa:node:n1") });
    const n2 = await peers.start("n2", { tls: await authority.load("balsa:node:n2") });
    n2.handler.onReceived = () => n2.transport.send("n1", alone(voteResult(3)));
    n1.transport.send("n2", alone(requestVote("n1", 3)));
    await n1.handler.until(() => n1.handler.messages.length === 1);
    n1.transport.send("n2", alone(appendEntries("n1", 0)));
    await n2.handler.until(() => n2.handler.messages.length === 2);
    expect(n2.handler.streams).toEqual(["+n1"]);
  });

  // Two followers that lost their leader at the same moment once elected another one.
  it("replace the connections to their followers one after the other", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const start = async (id: string) =>
      peers.start(id, { tls: await authority.load(`balsa:node:${id}`) });
    const leader = await start("n1");
    const followers = [await start("n2"), await start("n3")];

    for (const { transport, handler } of followers) {
      handler.onReceived = () => transport.send("n1", alone(appendResult(1)));
    }
    const heartbeats = setInterval(() => {
      for (const { nodeId } of followers) {
        leader.transport.send(nodeId, alone(appendEntries("n1", 0)));
      }
    }, 20);
    const { streams } = leader.handler;
    await leader.handler.until(() => streams.length === 2);
    streams.length = 0;

    await leader.transport.renewConnections();
    clearInterval(heartbeats);

    expect([...streams].toSorted()).toEqual(["+n2", "+n3", "-n2", "-n3"]);
    const [first, second] = streams;
    expect(second).toBe(first?.replace("-", "+"));
  });

  // An authenticated client of another system once replicated as if it were a node.
  it("are the only ones that reach the service behind the port", async () => {
    using stranger = await TestAuthority.create();
    await using peers = new TestPeers("n1", "n2");
    const reasons: string[] = [];
    const warn = (message: string) => reasons.push(message);
    const tls = await authority.load("balsa:node:n1");
    const { transport, handler } = await peers.start("n1", { tls, warn });
    const address = transport.address ?? "";

    const alice = await authority.load("balsa:client:alice");
    const foreign = await stranger.files("balsa:node:n2");
    // Else the stranger itself would refuse the node.
    const ca = join(stranger.directory, "both.crt");
    writeFileSync(ca, readFileSync(authority.ca, "utf8") + readFileSync(stranger.ca, "utf8"));
    const bothAuthorities = await TlsCredentials.load({ ...foreign, ca });

    for (const credentials of [undefined, alice, bothAuthorities]) {
      expect(await askAs("n2", address, credentials)).toBe(status.UNAVAILABLE);
    }

    await until(() => new Set(reasons).size === 2);
    expect([...new Set(reasons)]).toEqual([
      "refused 127.0.0.1 at the port for nodes: it is the client alice",
      "refused 127.0.0.1 at the port for nodes: its certificate is from another authority",
    ]);
    expect(handler.checked).toEqual([]);
    expect(transport.port.connections.closed.stranger).toBe(reasons.length);
  });

  it("can send messages only in their own name", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const tls = await authority.load("balsa:node:n1");
    const { transport, handler } = await peers.start("n1", { tls });
    const n3 = await authority.load("balsa:node:n3");
    expect(await askAs("n2", transport.address ?? "", n3)).toBe(status.PERMISSION_DENIED);
    expect(handler.checked).toEqual([]);
    void askAs("n3", transport.address ?? "", n3);
    await handler.until(() => handler.messages.length === 1);
  });

  // A handshake without the rest of the identity was once accepted in every name.
  it("can make a handshake only in their own name", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const tls = await authority.load("balsa:node:n1");
    const { transport } = await peers.start("n1", { tls });
    const connections = new NodeConnections({
      tls: await authority.load("balsa:node:n3"),
      toNodes: true,
    });

    const { path, requestSerialize, responseDeserialize } = raftService().Meet;
    const metadata = new Metadata();
    metadata.set(NODE_ID_KEY, "n3");
    const meetAs = (nodeId: string) =>
      new Promise<number | undefined>((resolve) =>
        connections
          .get(transport.address ?? "")
          .makeUnaryRequest(
            path,
            requestSerialize,
            responseDeserialize,
            toWireHandshake({ identity: identityOf(nodeId), voters: [], formed: false }),
            metadata,
            (failed) => resolve(failed?.code),
          ),
      );

    expect(await meetAs("n3")).toBeUndefined();
    expect(await meetAs("n2")).toBe(status.INVALID_ARGUMENT);
    connections.close();
  });

  it("answer a node that joins, which knows only an address", async () => {
    await using peers = new TestPeers("n1", "n4");
    const n1 = await peers.start("n1", { tls: await authority.load("balsa:node:n1") });
    const n4 = await peers.start("n4", { tls: await authority.load("balsa:node:n4") });
    const ours = { identity: identityOf("n4"), voters: [], formed: false };
    const theirs = await n4.transport.contact(n1.transport.address ?? "", ours, 10_000);
    expect(theirs.identity.nodeId).toBe("n1");
  });

  it("send nothing to a node other than the expected one", async () => {
    await using peers = new TestPeers("n1", "n2", "n3");
    const n1 = await peers.start("n1", { tls: await authority.load("balsa:node:n1") });
    const n3 = await peers.start("n3", { tls: await authority.load("balsa:node:n3") });
    peers.addresses.set("n2", n3.transport.address ?? "");
    const met = n1.transport.meet(
      "n2",
      { identity: identityOf("n1"), voters: [], formed: false },
      500,
    );
    await expect(met).rejects.toThrow(
      "no TLS connection: its certificate is for balsa:node:n3, not for balsa:node:n2",
    );
    await until(() => n3.transport.port.connections.count === 0);
    expect(n3.handler.checked).toEqual([]);
  });
});
