import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request as plainRequest } from "node:http";
import { request as secureRequest } from "node:https";
import { describe, expect, it } from "vitest";
import { portOf } from "../../../src/common/address.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";

/** No HTTP port listens at this host. */
const BALANCER = "[::1]";

/** Starts a leader and a follower, which believe that their HTTP ports listen on all addresses. */
async function serve(sharesPort: boolean, authority?: TestAuthority) {
  const cluster = await startFakeCluster(2);
  const ports = [];
  for (const [at, { log }] of cluster.services.entries()) {
    const node = cluster.nodes[at];
    const tls = await authority?.load(`balsa:node:${node.nodeId}`);
    ports.push(await startHttp(log, "127.0.0.1:0", { tls }));
    node.addresses.set(node.nodeId, `${BALANCER}:${17101 + at}`);
    node.peerAddresses.set("n1", "127.0.0.1:7201").set("n2", "n2.example:7201");
    const address = `0.0.0.0:${portOf(ports[sharesPort ? 0 : at].address)}`;
    Object.defineProperty(log.context.http, "address", { get: () => address, set() {} });
  }

  return {
    cluster,
    port: portOf(ports[0].address),
    /** Posts to the follower, and returns the target of a redirect, or else the status. */
    async post(host: string, query = "", identity = {}) {
      const request = (authority ? secureRequest : plainRequest)({
        host: "127.0.0.1",
        port: portOf(ports[1].address),
        path: `/records${query}`,
        method: "POST",
        headers: { host },
        servername: "localhost",
        ca: authority && readFileSync(authority.ca),
        ...identity,
      });
      const [response] = await once(request.end('{"a":1}'), "response");
      return response.resume().headers.location ?? response.statusCode;
    },
    async [Symbol.asyncDispose]() {
      for (const port of ports) await port.close();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

describe("An append to a follower behind a balancer", () => {
  it.each([false, true])("is passed on if the nodes share a port (TLS: %s)", async (hasTls) => {
    using authority = hasTls ? await TestAuthority.create() : undefined;
    await using served = await serve(true, authority);

    expect(await served.post("127.0.0.1", "?format=objects")).toBe(200);
    expect(await served.post(`${BALANCER}:17302`)).toBe(200);
    expect(served.cluster.node("n1").nextOffset).toBe(2);
  });

  it("is passed on for a shipper if the leader's own port is not forwarded", async () => {
    await using served = await serve(false);
    expect(await served.post("127.0.0.1", "?format=objects")).toBe(200);
  });

  it("is redirected to the peer host if the caller has used a peer host", async () => {
    await using served = await serve(false);
    expect(await served.post("n2.example")).toBe(`http://127.0.0.1:${served.port}/records`);
  });

  it("is redirected, the way that it came, if it has a certificate", async () => {
    using authority = await TestAuthority.create();
    await using served = await serve(true, authority);
    const files = await authority.files("balsa:client:alice");
    const alice = { cert: readFileSync(files.cert), key: readFileSync(files.key) };

    expect(await served.post("n2.example", "", alice)).toContain("https://127.0.0.1:");
    expect(await served.post(BALANCER, "", alice)).toContain(`https://${BALANCER}:`);
  });

  it("is redirected to the advertised address if that can name the leader", async () => {
    await using served = await serve(false);
    for (const host of [BALANCER, "localhost"]) {
      expect(await served.post(host)).toBe(`http://${BALANCER}:${served.port}/records`);
    }
  });

  it("is redirected to the balancer if the peer host does not answer", async () => {
    await using served = await serve(true);
    served.cluster.node("n2").peerAddresses.set("n1", "[0::1]:7201");
    expect(await served.post(BALANCER)).toBe(`http://${BALANCER}:${served.port}/records`);
  });
});
