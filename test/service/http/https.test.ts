import { promises as dns } from "node:dns";
import { once } from "node:events";
import { appendFileSync, copyFileSync, readFileSync } from "node:fs";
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
  const authority = await TestAuthority.create();
  onTestFinished(() => authority[Symbol.dispose]());
  const ca = readFileSync(authority.ca);
  const cluster = await startFakeCluster(2);
  onTestFinished(async () => await cluster[Symbol.asyncDispose]());
  cluster.node("n1")[named].set("n1", `localhost:${portOf(cluster.addressOf("n1"))}`);
  const scheduler = new ManualScheduler();
  const credentials: TlsCredentials[] = [];
  const open = async (at: number, owner: string) => {
    const tls = await TlsCredentials.load(await authority.files(`balsa:node:${owner}`, { hosts }));
    credentials.push(tls);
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
  const { connections } = first;
  return { authority, cluster, connections, credentials, leader, follower, post, scheduler };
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
});

describe("A kept HTTPS connection", () => {
  /** Starts a node that trusts two authorities. The first one has signed its certificate. */
  async function startNode() {
    const [first, second] = [await TestAuthority.create(), await TestAuthority.create()];
    onTestFinished(() => [first, second].forEach((one) => one[Symbol.dispose]()));
    const files = await first.files("balsa:node:n1");
    appendFileSync(first.ca, readFileSync(second.ca));
    const tls = await TlsCredentials.load(files);
    const cluster = await startFakeCluster(1);
    onTestFinished(async () => await cluster[Symbol.asyncDispose]());
    const http = await startHttp(cluster.services[0].log, "127.0.0.1:0", { tls });
    onTestFinished(() => http.close());

    const agent = new Agent({ keepAlive: true, ca: readFileSync(first.ca) });
    const probe = async () => {
      const sent = request(`https://${http.address}/livez`, { agent }).end();
      const [answer] = (await once(sent, "response")) as [IncomingMessage];
      await answer.toArray();
      return answer.headers.connection;
    };
    const renewBy = async (authority: TestAuthority) => {
      const { cert, key } = await authority.files("balsa:node:n1");
      copyFileSync(cert, files.cert);
      copyFileSync(key, files.key);
      expect(await tls.refresh()).toBe(true);
    };
    expect(await probe()).toBe("keep-alive");
    return { first, probe, renewBy, second };
  }

  it("outlives a renewal, also if the node trusts a second authority", async () => {
    const { first, probe, renewBy } = await startNode();

    await renewBy(first);

    expect(await probe()).toBe("keep-alive");
  });

  it("ends with notice when another authority has signed the node's certificate", async () => {
    const { probe, renewBy, second } = await startNode();

    await renewBy(second);

    expect([await probe(), await probe()]).toEqual(["close", "keep-alive"]);
  });

  it("of a follower is replaced, so that revoking the old certificate cuts no append", async () => {
    const { authority, cluster, credentials, follower, post } = await startPair(["localhost"]);
    const [ofLeader, ofFollower] = credentials;
    const oldSerial = ofLeader.certificate.serialNumber;
    await post(follower, AS_SHIPPER);
    await authority.files("balsa:node:n1");
    await ofLeader.refresh();
    await post(follower, AS_SHIPPER);

    const node = cluster.node("n1");
    node.autoCommit = false;
    const answer = post(follower, AS_SHIPPER);
    await until(() => node.nextOffset === 3);
    ofFollower.revoked = new Set([oldSerial]);
    ofFollower.endInvalid();
    node.commitAll();

    expect((await answer).statusCode).toBe(200);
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
