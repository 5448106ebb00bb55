import { once } from "node:events";
import { appendFileSync, copyFileSync, readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { startHttp } from "../../../src/service/http/server.ts";
import { TlsCredentials } from "../../../src/wire/tls/tls.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

describe("An HTTPS port", () => {
  it("answers 30 appends that connect at once", async () => {
    using authority = await TestAuthority.create();
    await using cluster = await startFakeCluster(1);
    const scheduler = new ManualScheduler();
    const tls = await authority.load("balsa:node:n1");
    const http = await startHttp(cluster.services[0].log, "127.0.0.1:0", { tls, scheduler });
    onTestFinished(() => http.close());
    const options = { method: "POST", ca: readFileSync(authority.ca), agent: false };
    const post = async () => {
      const sent = request(`https://${http.address}/records`, options).end("a\n");
      const [answer] = (await once(sent, "response")) as [IncomingMessage];
      return answer.resume();
    };

    const admit = vi.spyOn(http.connections, "admit");
    const posts = Array.from({ length: 30 }, post);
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
});
