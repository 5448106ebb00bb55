import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type IncomingMessage, request as plainRequest } from "node:http";
import { request as secureRequest } from "node:https";
import { json } from "node:stream/consumers";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { CLUSTER_VERSION } from "../../../src/common/cluster-version.ts";
import { LogError } from "../../../src/common/errors.ts";
import { systemClock } from "../../../src/common/system-platform.ts";
import type { AccessRules } from "../../../src/node/config/access-file.ts";
import { AccessControl, hashOfToken } from "../../../src/service/access.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { startService } from "../../../src/service/server.ts";
import type { GuardedCall } from "../../../src/wire/grpc/grpc-port.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { FakeNode } from "../../support/fake-node.ts";
import { until } from "../../support/until.ts";

const RULES: AccessRules = {
  clients: new Map([["alice", ["append"]]]),
  tokens: [{ name: "ci", hash: hashOfToken("secret"), rights: ["append"], expiresMs: Infinity }],
  anonymous: [],
  revoked: new Set(),
};
const TOKEN = { headers: { authorization: "Bearer secret" } };

/** Starts the leader n1, the follower n2 and the follower n3. Only n2 has an HTTP port. */
async function serve(authority?: TestAuthority) {
  const parts = [];
  for (const nodeId of ["n1", "n2", "n3"]) {
    const node = new FakeNode(nodeId);
    const status = node.status.bind(node);
    node.status = () => ({ ...status(), clusterVersion: CLUSTER_VERSION });
    node.membership = { voters: ["n1", "n2", "n3"] };
    const tls = await authority?.load(`balsa:node:${nodeId}`);
    const access = new AccessControl(RULES, { clock: systemClock, log: () => undefined });
    const service = await startService({ node, listen: "127.0.0.1:0", version: "", tls, access });
    onTestFinished(() => service.close());
    parts.push({ access, node, service, tls });
  }

  const [leader, follower, third] = parts;
  for (const { node } of parts) {
    for (const other of parts) node.addresses.set(other.node.nodeId, other.service.address);
  }
  leader.node.lead(1);
  for (const { node } of [follower, third]) node.follow("n1", 1);
  const http = await startHttp(follower.service.log, "127.0.0.1:0", { tls: follower.tls });
  onTestFinished(() => http.close());

  const post = async (identity: object, query = "") => {
    const url = `${authority ? "https" : "http"}://${http.address}/records${query}`;
    const options = { method: "POST", ca: authority && readFileSync(authority.ca), ...identity };
    const sent = (authority ? secureRequest : plainRequest)(url, options).end("a\n");
    const [answer] = (await once(sent, "response")) as [IncomingMessage];
    return { status: answer.statusCode, ...((await json(answer)) as object) };
  };
  return { follower, leader, post, third };
}

async function serveWithTls() {
  const authority = await TestAuthority.create();
  onTestFinished(() => authority[Symbol.dispose]());
  const files = await authority.files("balsa:client:alice");
  const alice = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  return { ...(await serve(authority)), alice };
}

describe("An append to a follower", () => {
  it("is stored for a certificate, a token and anybody, if only it has an HTTP port", async () => {
    const { alice, follower, leader, post } = await serveWithTls();

    expect(await post(alice, "?producer=p")).toMatchObject({ status: 200, firstOffset: 0 });
    expect(await post(TOKEN)).toMatchObject({ status: 200, firstOffset: 1 });
    expect(await post({})).toMatchObject({ status: 401 });

    for (const { access } of [leader, follower]) access.rules = { ...RULES, anonymous: ["append"] };
    expect(await post({})).toMatchObject({ status: 200, firstOffset: 2 });
  });

  it("is stored for a token without TLS, if the nodes share a machine", async () => {
    const { post } = await serve();

    expect(await post(TOKEN)).toMatchObject({ status: 200, records: 1 });
  });

  it.each(["Bearer pässwort", "Bearer two\twords"])(
    "is stored with the header %j",
    async (text) => {
      const { follower, leader, post } = await serve();
      const odd = { headers: { authorization: text } };
      // A server reads the bytes of a header as Latin-1.
      const hash = hashOfToken(Buffer.from(text.slice("Bearer ".length)).toString("latin1"));

      for (const { access } of [leader, follower]) access.rules = undefined;
      expect(await post(odd)).toMatchObject({ status: 200, firstOffset: 0 });

      follower.access.rules = { ...RULES, tokens: RULES.tokens.map((one) => ({ ...one, hash })) };
      leader.access.rules = follower.access.rules;
      expect(await post(odd)).toMatchObject({ status: 200, firstOffset: 1 });

      leader.access.rules = RULES;
      const refusal = await post(odd);
      expect(refusal).toMatchObject({ status: 503, outcome: "failed" });
      expect(JSON.stringify(refusal)).not.toContain("Bearer");
    },
  );

  it("has the rights that the leader gives the caller, and can be repeated later", async () => {
    const { alice, follower, leader, post } = await serveWithTls();
    const refused = { status: 503, outcome: "failed", hint: expect.stringContaining("access") };
    const { serialNumber } = new X509Certificate(alice.cert);
    follower.access.rules = { ...RULES, anonymous: ["append"] };

    expect(await post({})).toMatchObject(refused);
    leader.access.rules = { ...RULES, clients: new Map([["alice", ["read"]]]) };
    expect(await post(alice)).toMatchObject(refused);
    leader.access.rules = { ...RULES, revoked: new Set([serialNumber]) };
    expect(await post(alice)).toMatchObject(refused);
    expect(leader.node.nextOffset).toBe(0);
  });

  it("cannot borrow another caller's name with a header", async () => {
    const { follower, leader, post } = await serveWithTls();
    follower.access.rules = { ...RULES, anonymous: ["append"] };

    const answer = await post({ headers: { "balsa-caller": "balsa:client:alice 01" } });

    expect([answer.status, leader.node.nextOffset]).toEqual([503, 0]);
  });

  it("continues the caller's trace at the leader", async () => {
    const { leader, post } = await serve();
    const continueSpan = vi.spyOn(leader.service.log.context, "continueSpan");

    await post({ headers: { ...TOKEN.headers, traceparent: "cc-1-2-01" } });

    expect(continueSpan.mock.calls).toEqual([["cc-1-2-01", "default"]]);
  });

  it("may have an Idempotency-Key, which no other caller's key can meet", async () => {
    const { alice, leader, post } = await serveWithTls();
    const headers = { "idempotency-key": "1" };

    const answers = [
      await post({ ...alice, headers }),
      await post({ ...alice, headers }),
      await post({ headers: { ...TOKEN.headers, ...headers } }),
    ];

    expect(answers).toMatchObject([{ status: 200 }, { status: 200 }, { status: 200 }]);
    expect(leader.node.positions.all().map(({ kind }) => kind)).toEqual(["request", "request"]);
  });

  it("follows a leadership that has moved on", async () => {
    const { leader, post, third } = await serve();
    third.node.lead(2);
    leader.node.follow("n3", 2);

    expect(await post(TOKEN)).toMatchObject({ status: 200 });
    expect(third.node.nextOffset).toBe(1);
  });

  it("gets 503 if two nodes name each other, or the leader is down", async () => {
    const { leader, post } = await serve();

    leader.node.follow("n2", 2);
    expect(await post(TOKEN)).toMatchObject({ status: 503, code: "NOT_LEADER" });
    await leader.service.close();
    expect(await post(TOKEN)).toMatchObject({ status: 503, outcome: "failed" });
  });

  it("gets 409 if the leader is lost with it", async () => {
    const { leader, post } = await serve();
    leader.node.autoCommit = false;

    const answer = post(TOKEN);
    await until(() => leader.node.nextOffset === 1);
    leader.service.port.connections.closeAll();

    expect(await answer).toMatchObject({ status: 409, outcome: "unknown" });
    leader.node.commitAll();
  });
});

describe("A read at a follower", () => {
  it("is tried again if the leader changes meanwhile", async () => {
    const { follower } = await serve();
    follower.access.rules = undefined;
    const http = await startHttp(follower.service.log, "127.0.0.1:0");
    onTestFinished(() => http.close());
    const changed = new LogError("NOT_LEADER", "the leader is n3");
    const offsets = vi.spyOn(follower.node.replica().reader, "offsets");
    offsets.mockRejectedValueOnce(changed);

    const answer = await fetch(`http://${http.address}/records`, { redirect: "manual" });

    expect([answer.status, await answer.text()]).toEqual([200, ""]);
    expect(offsets.mock.settledResults[0]).toEqual({ type: "rejected", value: changed });
  });
});

describe("The name of a caller in a call", () => {
  it.each([
    ["a member's append", "node", "n2", "Append", ["append"]],
    ["a member's routing of a name", "node", "n2", "StoreProgress", ["append"]],
    ["a member's batches of a Kafka client", "node", "n2", "RelayKafka", ["append"]],
    ["a member's trim", "node", "n2", "Trim", ["append"]],
    ["another call of a member", "node", "n2", "DeleteLog", ["read:*"]],
    ["the append of a node that is no member", "node", "n9", "Append", []],
    ["a client's append", "client", "bob", "Append", []],
  ] as const)("gives the right rights to %s", async (_, kind, name, method, rights) => {
    const { leader } = await serve();
    const call = {
      path: `/balsa.log.v1.Log/${method}`,
      headers: { "balsa-caller": "balsa:client:alice 01" },
      connection: { caller: { name: { kind, name }, fault: "" } },
    };

    expect(leader.access.rightsOf(call as unknown as GuardedCall)).toEqual(rights);
  });
});
