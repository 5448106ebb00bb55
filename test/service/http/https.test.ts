import { promises as dns } from "node:dns";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { portOf } from "../../../src/common/address.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import type { Service } from "../../../src/service/create-handlers.ts";
import { TlsCredentials } from "../../../src/wire/tls/tls.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

afterEach(() => void vi.restoreAllMocks());

/**
 * Starts the leader n1 and the follower n2, whose HTTP ports listen on 127.0.0.1.
 * @param hosts the hosts in the certificates
 * @param nameLeadsTo the address of `localhost` when the HTTP ports open
 */
async function startPair(
  hosts: string[],
  nameLeadsTo = "127.0.0.1",
  leaderOwner = "n1",
  named: "addresses" | "peerAddresses" = "addresses",
) {
  const leadTo = (address: string) =>
    vi.spyOn(dns, "lookup").mockResolvedValue([{ address, family: 4 }] as never);
  leadTo(nameLeadsTo);
  using authority = await TestAuthority.create();
  const ca = readFileSync(authority.ca);
  const cluster = await startFakeCluster(2);
  onTestFinished(async () => await cluster[Symbol.asyncDispose]());
  cluster.node("n1")[named].set("n1", `localhost:${portOf(cluster.addressOf("n1"))}`);
  const scheduler = new ManualScheduler();
  const open = async (at: number, owner: string) => {
    const tls = await TlsCredentials.load(await authority.files(`balsa:node:${owner}`, { hosts }));
    const http = await startHttp((cluster.services[at] as Service).log, "127.0.0.1:0", {
      tls,
      scheduler,
    });
    onTestFinished(() => http.close());
    return http;
  };
  const [first, second] = [await open(0, leaderOwner), await open(1, "n2")];
  const [leader, follower] = [portOf(first.address), portOf(second.address)];
  const post = (port: number, path = "/records") =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const to = { host: "127.0.0.1", servername: "localhost", port, path, ca, agent: false };
      request({ ...to, method: "POST" }, (answer) => resolve(answer.resume()))
        .on("error", reject)
        .end('{"a":1}\n');
    });
  return { leader, follower, post, scheduler, connections: first.connections };
}

const AS_SHIPPER = "/records?format=objects";

describe("An HTTPS port", () => {
  it("answers 30 appends that connect at once", async () => {
    const { leader, post, scheduler, connections } = await startPair(["localhost"]);
    const admit = vi.spyOn(connections, "admit");
    const posts = Array.from({ length: 30 }, () => post(leader));
    // Time stands still until all have connected, however slow the machine is.
    const arrived = until(() => admit.mock.calls.length === 30).then(() => scheduler.advance(100));
    const [answers] = await Promise.all([Promise.all(posts), arrived]);
    expect(answers.map(({ statusCode }) => statusCode)).toEqual(answers.map(() => 200));
  });

  it("announces the end of a connection that is older than its certificate", async () => {
    using authority = await TestAuthority.create();
    const tls = await authority.load("balsa:node:n1");
    await using cluster = await startFakeCluster(1);
    const http = await startHttp(cluster.services[0].log, "127.0.0.1:0", { tls });
    onTestFinished(() => http.close());
    const agent = new Agent({ keepAlive: true, ca: readFileSync(authority.ca) });
    const probe = async () => {
      const sent = request(`https://${http.address}/livez`, { agent }).end();
      const [answer] = (await once(sent, "response")) as [IncomingMessage];
      await answer.toArray();
      return answer.headers.connection;
    };
    expect(await probe()).toBe("keep-alive");

    // The new certificate replaces the files of the old one.
    await authority.files("balsa:node:n1");
    await tls.refresh();

    expect([await probe(), await probe()]).toEqual(["close", "keep-alive"]);
  });
});

describe("A follower, if the leader's HTTPS port listens on one IP address,", () => {
  it.each([
    ["the name that the certificate has", ["localhost"], "127.0.0.1", "localhost"],
    ["the address if the certificate has it", ["localhost", "127.0.0.1"], "127.0.0.1", "127.0.0.1"],
    ["the address if the name leads elsewhere", ["localhost"], "127.0.0.9", "127.0.0.1"],
  ])("redirects to %s", async (_, hosts, nameLeadsTo, host) => {
    const { leader, follower, post } = await startPair(hosts, nameLeadsTo);
    const { headers } = await post(follower);
    expect(headers.location).toBe(`https://${host}:${leader}/records`);
  });

  it("redirects to the peer name if the certificate has only that", async () => {
    const { leader, follower, post } = await startPair(
      ["localhost"],
      "127.0.0.1",
      "n1",
      "peerAddresses",
    );
    expect((await post(follower)).headers.location).toBe(`https://localhost:${leader}/records`);
  });

  it("passes a shipper's append on, although the certificate lacks that address", async () => {
    const { follower, post } = await startPair(["localhost"], "127.0.0.9");
    expect((await post(follower, AS_SHIPPER)).statusCode).toBe(200);
  });

  it("does not pass it on to the owner of another certificate", async () => {
    const { follower, post } = await startPair(["localhost"], "127.0.0.9", "n3");
    expect((await post(follower, AS_SHIPPER)).statusCode).toBe(503);
  });
});
