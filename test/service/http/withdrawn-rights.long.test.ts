import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { X509Certificate } from "node:crypto";
import { describe, expect, it, onTestFinished } from "vitest";
import { startHttp } from "../../../src/service/http/server.ts";
import { checkUntil, openAccess, watch } from "../../server/watched-access.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";

const MAY_APPEND = "clients: { alice: [append] }\n";

describe("A caller who keeps its HTTPS connection", () => {
  it.each([
    ["right", () => "clients: { alice: [read] }\n", 403],
    ["certificate", (serial: string) => `${MAY_APPEND}revoked: ["leaf:${serial}"]\n`, 401],
  ])("loses a withdrawn %s with its next request", async (_, withdrawn, status) => {
    using authority = await TestAuthority.create();
    const rules = join(authority.directory, "access.yaml");
    writeFileSync(rules, MAY_APPEND);
    const { access } = await openAccess(await authority.files("balsa:node:n1"), rules);
    await using cluster = await startFakeCluster(1, access.access);
    const http = await startHttp(cluster.services[0].log, "127.0.0.1:0", { tls: access.tls });
    onTestFinished(() => http.close());

    const alice = await authority.files("balsa:client:alice");
    const [ca, cert, key] = [alice.ca, alice.cert, alice.key].map((path) => readFileSync(path));
    const agent = new Agent({ keepAlive: true, ca, cert, key });
    const post = async () => {
      const sent = request(`https://${http.address}/records`, { method: "POST", agent }).end("a");
      const [answer] = (await once(sent, "response")) as [IncomingMessage];
      await answer.toArray();
      return { status: answer.statusCode, isReused: sent.reusedSocket };
    };
    await post();
    expect(await post()).toEqual({ status: 200, isReused: true });

    const before = access.access.rules;
    writeFileSync(rules, withdrawn(new X509Certificate(cert).serialNumber));
    await checkUntil("the new rules", watch(access), () => access.access.rules !== before);

    // The node ends the connection of a revoked certificate, which the caller may not know yet.
    expect(await post().catch(post)).toMatchObject({ status });
  });
});
