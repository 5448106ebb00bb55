// @module-tag release-only
import { describe, expect, it, onTestFinished } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { ClusterConnection } from "../../src/cli/connection/cluster-connection.ts";
import { askLog, askLogs } from "../../src/cli/connection/cluster-logs.ts";
import { toWireHandshake } from "../../src/transport/call-codec.ts";
import { NodeConnections } from "../../src/wire/grpc/calls.ts";
import { callUnary } from "../../src/wire/grpc/grpc-channel.ts";
import { raftService } from "../../src/wire/protos.ts";
import { balsa } from "../cli/run-balsa.ts";
import { TestAuthority } from "../support/certificates.ts";
import { OperatedCluster, valuesOf } from "../support/operated-cluster.ts";

const NEWER = valuesOf("newer", 20);

/** Calls as a node that was never added, and repeats all that the first answer reveals. */
async function claimNewerMembers(address: string): Promise<void> {
  const identity = { nodeId: "n9", diskId: "new", clusterId: undefined, incarnation: 1 };
  const greeting = toWireHandshake({ identity, voters: [], formed: false });
  const connections = new NodeConnections();
  onTestFinished(() => connections.close());
  const meet = (handshake: typeof greeting) =>
    callUnary(connections.get(address), raftService().Meet, handshake, AbortSignal.timeout(60_000));

  const answer = await meet(greeting);
  expect(answer).toMatchObject({ diskId: "", voters: [{ nodeId: "n1", diskId: "" }] });
  const claim = { ...answer, nodeId: "n9", committedConfiguration: 1000 };
  await meet(claim);
}

describe("a founder that is restored from its time as a single node", () => {
  it("is avoided and reported, ends only at a member's word, and can be replaced", async () => {
    await using cluster = await OperatedCluster.start({ size: 1 });
    const { own } = cluster;
    const n1 = own.node("n1");
    await using first = await cluster.connect();
    const orders = await first.logs.create("orders");
    await claimNewerMembers(n1.peer);
    await cluster.copy("n1");
    for (const nodeId of ["n2", "n3"]) await cluster.add(nodeId);
    await cluster.append(NEWER);
    await orders.producer().append({ value: "order" });
    const bills = await first.logs.create("bills");
    await bills.producer().append({ value: "bill" });
    await first.close();
    await cluster.kill("n1");
    cluster.restore("n1");

    // On another peer port, no member can tell the copy what it is.
    const [port] = await freePorts(1);
    const moveBack = cluster.configure("n1", (text) => text.replace(n1.peer, `127.0.0.1:${port}`));
    await cluster.start("n1");
    await using misled = await cluster.connect([n1.client]);
    expect(await misled.producer().append({ value: "<astray>" })).toMatchObject({ offset: 0 });
    // Each client begins at a random endpoint.
    for (let client = 0; client < 10; client++) {
      expect(await cluster.read()).toEqual(NEWER);
      expect(await cluster.read("orders")).toEqual(["order"]);
    }
    const args = {
      connection: new ClusterConnection(),
      endpoints: own.endpoints.join(),
      timeout: 30_000,
    };
    expect((await askLogs(args, "linearizable")).logs.map(({ id }) => id)).toContain(bills.id);
    expect(await askLog(args, "bills")).toMatchObject({ id: bills.id });
    expect(await cluster.check()).toEqual({
      code: 5,
      said: expect.stringMatching(/n1 leads beside the cluster.*balsa members replace n1/),
    });
    const folder = `${own.directory}/backups`;
    const backup = await balsa(["backup", "create", folder, "--endpoints", own.endpoints.join()]);
    expect({ ...backup, stdout: backup.stdout.toString() }).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/orders: up to offset 1,.*bills: up to offset 1,/s),
    });

    await own.stop(["n1"]);
    moveBack();
    own.start("n1");
    expect(await own.process("n1").exitCode()).toBe(3);
    await expect(cluster.start("n1")).rejects.toThrow(/no node may start.*is an old copy/s);
    expect(cluster.missingOn("n1", ["<astray>"])).toBe(0);

    own.wipe("n1");
    cluster.joinOthers("n1");
    await cluster.start("n1");
    await using client = await cluster.connect();
    await client.admin.replaceMember("n1");
    await cluster.votes("n1");
    expect(await cluster.status("n1")).toMatchObject({ highWatermark: NEWER.length });
  });

  it("ends under TLS too, and cannot tell the later members that they were removed", async () => {
    using authority = await TestAuthority.create();
    for (const name of ["node:n1", "node:n2", "node:n3", "client:admin"]) {
      await authority.files(`balsa:${name}`);
    }
    await using cluster = await OperatedCluster.start({
      size: 1,
      certificates: authority.directory,
    });
    await using client = await cluster.connect();

    // Only a leader whose log has a configuration tells a caller that it was removed.
    const [port] = await freePorts(1);
    await client.admin.addMember({ nodeId: "n9", peerAddress: `127.0.0.1:${port}` });
    await client.admin.removeMember("n9");
    await cluster.copy("n1");
    for (const nodeId of ["n2", "n3"]) await cluster.add(nodeId);
    await cluster.append(NEWER);

    await cluster.kill("n1");
    cluster.restore("n1");
    cluster.own.start("n1");

    expect(await cluster.own.process("n1").exitCode()).toBe(3);
    expect(cluster.own.output("n1")).toContain("is an old copy");
    expect(await cluster.read()).toEqual(NEWER);
  });
});
