import { X509Certificate } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { copyFileSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { createConnection, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { filesOf } from "../../src/testing/chaos/process-config.ts";
import { balsaAt, runBalsa } from "../support/cluster-commands.ts";
import type { ClusterArguments } from "../../src/cli/connection/cluster-client.ts";
import { ClusterConnection } from "../../src/cli/connection/cluster-connection.ts";
import { observe } from "../../src/cli/health/observed.ts";
import { seededRandom } from "../../src/common/platform.ts";
import { codecs, connect, type TlsFiles } from "../../src/index.ts";
import { credentialsOf } from "../../src/wire/grpc/grpc-internals.ts";
import { TlsCredentials } from "../../src/wire/tls/tls.ts";
import { secure } from "../../src/wire/tls/tls-client.ts";
import { AppendingClients } from "../support/cluster-clients.ts";
import { HostileClient } from "../support/hostile-client.ts";
import { byTier } from "../support/seed.ts";
import { STEADY_LEADER } from "../support/steady-leader.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const ACCESS = `
clients:
  admin: [read:*, append, admin]
  reader: [read]
`;
/** The number of appends that shows that all nodes still take part. */
const PROGRESS = byTier(100, 300);
const LOAD = { inFlight: 16, pauseMs: byTier(200, 40) };
const HOSTILE_MESSAGES = byTier(300, 3000);
/** A sixth of the strangers is still more than a peer port has room for. */
const STRANGERS = byTier(600, 1000);
const FLOOD_CONNECTIONS = 3 * STRANGERS;
/** Strangers reconnect together in waves. Each wave exceeds the limits of the peer ports. */
const WAVE_MS = 1000;

let cluster: ProcessCluster;
let certificates: string;
let accessFile: string;

async function startCluster(size: number, more = {}): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "balsa-tls-"));
  certificates = join(directory, "certs");
  accessFile = join(directory, "access.yaml");
  writeFileSync(accessFile, ACCESS);
  const clients = ["--client", "admin", "--client", "reader"];
  await runBalsa("certs", "create", "n1", "n2", "n3", ...clients, "--dir", certificates);
  const settings = { "access.file": accessFile, ...more };
  cluster = await ProcessCluster.start({ directory, certificates, settings, size, http: true });
}

/** Counts how often `text` occurs in the output of all nodes. */
function said(text: string): number {
  const logs = cluster.nodes.map(({ outputPath }) => readFileSync(outputPath, "utf8"));
  return logs.join("").split(text).length - 1;
}

async function newestTerm(): Promise<number> {
  const { nodes } = JSON.parse(await balsaAt(cluster, "status", "--json")) as {
    nodes: { term: number }[];
  };
  return Math.max(...nodes.map(({ term }) => term));
}

/** Connects to every node; resolves when all have ended the connections. */
async function endOfConnections(files: ReturnType<typeof filesOf>): Promise<void> {
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) => readFileSync(path));
  const ended = cluster.nodes.map(({ client: clientAddress }) => {
    const [host = "", port] = clientAddress.split(":");
    const options = { host, port: Number(port), ca, cert, key, ALPNProtocols: ["h2"] };
    const socket = connectTls(options).resume();
    socket.on("error", () => undefined);
    return new Promise((resolve) => socket.once("close", resolve));
  });
  await Promise.all(ended);
}

/** Waits until the node's peer port has refused handshakes, and closed connections to make room. */
async function untilFlooded(nodeId: string): Promise<void> {
  const files = filesOf(certificates, "admin");
  const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) => readFileSync(path));
  const url = `https://${cluster.node(nodeId).http}/metrics`;
  await eventually(`the flood exceeds the limits of ${nodeId}`, async () => {
    const page = await new Promise<string>((resolve, reject) => {
      get(url, { ca, cert, key }, (response) => resolve(readText(response))).on("error", reject);
    });
    return ["flood", "replaced"].every((reason) =>
      new RegExp(`port="peer",reason="${reason}"} [1-9]`).test(page),
    );
  });
}

/** Asks the HTTP port of n1, with the certificate of `name` or with none. */
function getAs(name: string | undefined, path: string, headers = {}): Promise<IncomingMessage> {
  const files = filesOf(certificates, name ?? "");
  const identity = name && { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const options = { ca: readFileSync(files.ca), headers, agent: false, ...identity };
  return new Promise((resolve, reject) => {
    get(`https://${cluster.node("n1").http}${path}`, options, resolve).on("error", reject);
  });
}

function connectAs(tls: TlsFiles) {
  return connect({ endpoints: cluster.endpoints, tls, retry: LONG_RETRY });
}

describe("a cluster with TLS whose files change", () => {
  afterEach(async () => cluster.remove());

  it("loses no append while its certificates and its authority are replaced", async () => {
    // Closed connections cause an election whatever the timeout is.
    await startCluster(3, STEADY_LEADER);
    const admin = filesOf(certificates, "admin");
    const before = filesOf(join(certificates, ".."), "before");
    for (const name of ["cert", "key"] as const) copyFileSync(admin[name], before[name]);
    const endpoints = cluster.endpoints;
    const clients = await AppendingClients.start(2, endpoints, { ...LOAD, tls: admin });
    const progress = async () => {
      const start = clients.acknowledged;
      await eventually("appends go on", () => clients.acknowledged >= start + PROGRESS);
    };
    await progress();
    const term = await newestTerm();
    for (const [round, step] of [["--new-authority"], [], ["--only-authority"]].entries()) {
      const ended =
        step[0] === "--only-authority" ? endOfConnections({ ...before, ca: admin.ca }) : undefined;
      await runBalsa("certs", "renew", ...step, "--dir", certificates);
      const used = cluster.nodes.length * (round + 1);
      await eventually("all nodes use the files", () => said("uses the new certificate") === used);
      await ended;
      await progress();
    }
    // If nodes closed all connections of the old authority at once, an election would follow.
    expect(await newestTerm()).toBe(term);
    await clients.stop();

    const failed = clients.appends.filter(({ outcome }) => outcome !== "acknowledged");
    expect(failed).toEqual([]);
    const offsets = clients.appends.map(({ offset }) => offset);
    expect(new Set(offsets).size).toBe(clients.appends.length);
    await using client = await connectAs(admin);
    expect((await client.offsets()).highWatermark).toBe(clients.appends.length);
    // This certificate is signed by the old authority.
    await expect(connectAs({ ...before, ca: admin.ca })).rejects.toThrow("no authority in");
    expect(cluster.casualties()).toEqual([]);
  });

  it("gives each client its rights, and revokes them or its certificate mid-read", async () => {
    await startCluster(byTier(1, 3));
    await using admin = await connectAs(filesOf(certificates, "admin"));
    await using reader = await connectAs(filesOf(certificates, "reader"));
    await admin.producer().append({ value: "one" });
    const refused = reader.producer().append({ value: "two" });
    await expect(refused).rejects.toMatchObject({
      code: "PERMISSION_DENIED",
      outcome: "failed",
      message: expect.stringContaining("the right append") as string,
    });
    const tail = reader.tail({ from: "start", codec: codecs.text })[Symbol.asyncIterator]();
    expect((await tail.next()).value).toMatchObject({ value: "one" });
    writeFileSync(accessFile, ACCESS.replace("reader: [read]", "reader: []"));
    await expect(tail.next()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    // A mistake in the file takes no right from a client whose entry still has it.
    writeFileSync(accessFile, ACCESS.replace("admin]", "admin, everything]"));
    await eventually(
      "the mistake is reported",
      () => said("the file can only withdraw rights") > 0,
    );
    await admin.producer().append({ value: "three" });
    await admin.admin.trim(1);
    await eventually("it is logged", () => said('"call":"Trim","result":"OK"') > 0);
    expect(said('"identity":"balsa:client:admin"')).toBeGreaterThan(0);

    // A revoked certificate ends a tail, too.
    const ofAdmin = admin.tail({ from: "start", codec: codecs.text })[Symbol.asyncIterator]();
    expect((await ofAdmin.next()).value).toMatchObject({ value: "three" });
    const { serialNumber } = new X509Certificate(readFileSync(filesOf(certificates, "admin").cert));
    writeFileSync(accessFile, `${ACCESS}revoked: ["${serialNumber}"]`);
    await expect(ofAdmin.next()).rejects.toThrow("its certificate was revoked");
  });
});

describe("a cluster with TLS and without an access file", () => {
  afterEach(async () => cluster.remove());

  it("serves admin, shows monitor the metrics, and refuses a removed member", async () => {
    await startCluster(3, { "access.file": undefined });
    await runBalsa("certs", "create", "--client", "monitor", "--dir", certificates);
    await using admin = await connectAs(filesOf(certificates, "admin"));
    await admin.producer().append({ value: "before" });
    const statusOf = async (path: string, name?: string) =>
      (await getAs(name, path)).resume().statusCode;

    const callers = ["admin", "monitor", "reader", undefined];
    const statusesOf = (path: string) => Promise.all(callers.map((one) => statusOf(path, one)));
    expect(await statusesOf("/records")).toEqual([200, 403, 403, 401]);
    expect(await statusesOf("/metrics")).toEqual([200, 200, 403, 401]);
    expect(await statusesOf("/livez")).toEqual([200, 200, 200, 200]);

    const tls = filesOf(certificates, "n3");
    await using ofNode = await connect({ endpoints: cluster.node("n1").client, tls });
    const tail = ofNode.tail({ from: "start", codec: codecs.text })[Symbol.asyncIterator]();
    expect((await tail.next()).value).toMatchObject({ value: "before" });
    const next = tail.next().catch((error: unknown) => error);
    let events = "";
    const stream = await getAs("n3", "/records?from=0", { accept: "text/event-stream" });
    stream.on("data", (chunk) => (events += String(chunk))).on("error", () => undefined);
    await eventually("the stream has begun", () => events.includes("before"));

    await cluster.kill("n3");
    await balsaAt(cluster, "members", "remove", "n3");
    await admin.producer().append({ value: "after" });

    expect(await next).toMatchObject({ code: "PERMISSION_DENIED" });
    await eventually("the stream ends", () => stream.destroyed);
    expect(events).not.toContain("after");
    expect([await statusOf("/records", "n3"), await statusOf("/metrics", "n3")]).toEqual([
      403, 403,
    ]);
  });
});

describe("a cluster with TLS", () => {
  beforeAll(() => startCluster(3));
  afterAll(async () => cluster.remove());

  it("keeps working while strangers send all kinds of messages", async () => {
    const { peer: peerAddress, client: clientAddress } = cluster.node("n1");
    const plain = new HostileClient(seededRandom(1), peerAddress, clientAddress);
    const tls = await TlsCredentials.load({ ca: filesOf(certificates, "").ca });
    const toNode = { address: "n1", node: "n1" };
    const encrypted = credentialsOf((socket) => secure(socket, tls, toNode));
    const secured = new HostileClient(seededRandom(2), peerAddress, clientAddress, encrypted);
    for (const client of [plain, secured]) {
      await expect(client.meet("n2")).rejects.toThrow("UNAVAILABLE");
      while (client.sent < HOSTILE_MESSAGES) await client.attack();
      client.close();
      expect(client.believed).toBe(0);
    }
    expect(await balsaAt(cluster, "append", "still here")).toBe("");
    expect(cluster.casualties()).toEqual([]);
    await using client = await connectAs(filesOf(certificates, "admin"));
    expect((await client.offsets()).highWatermark).toBe(1);
  });

  it("serves clients, and takes a node back, during a flood of handshakes", async () => {
    const addresses = cluster.endpoints;
    const peers = cluster.nodes.map(({ peer }) => peer);
    const flood = new Flood([...peers, ...addresses], STRANGERS, await clientHello());
    await eventually("the flood", () => flood.opened > FLOOD_CONNECTIONS);
    const tls = filesOf(certificates, "admin");
    const clients = await AppendingClients.start(1, addresses, { ...LOAD, tls });
    await cluster.kill("n1");
    await eventually("appends go on", () => clients.acknowledged > PROGRESS);
    cluster.start("n1");
    await balsaAt(cluster, "wait", "--for", "healthy");
    const { opened } = flood;
    await eventually("the flood goes on", () => flood.opened > opened);
    for (const nodeId of cluster.nodeIds) await untilFlooded(nodeId);
    flood.stop();
    await clients.stop();
    expect(clients.appends.filter(({ outcome }) => outcome !== "acknowledged")).toEqual([]);
    expect(cluster.casualties()).toEqual([]);
  });

  it("is checked without a handshake for each log, which a node would refuse", async () => {
    await using client = await connectAs(filesOf(certificates, "admin"));
    await Promise.all(Array.from({ length: 30 }, (_, at) => client.logs.create(`log-${at}`)));
    await balsaAt(cluster, "wait", "--for", "healthy");
    const identity = filesOf(certificates, "admin");
    const flags = { tlsCa: identity.ca, tlsCert: identity.cert, tlsKey: identity.key };
    const args = { endpoints: cluster.endpoints.join(), timeout: 60_000 } as ClusterArguments;
    let opened = 0;
    const count = () => void opened++;
    subscribe("net.client.socket", count);
    // A log has no leader for a moment while it is handed to its preferred one.
    await eventually("a majority confirms every log", async () => {
      opened = 0;
      const { named = [] } = await observe({ ...args, connection: new ClusterConnection(flags) });
      return named.filter(({ unconfirmed }) => unconfirmed === undefined).length === 30;
    });
    unsubscribe("net.client.socket", count);
    expect(opened).toBeGreaterThan(0);
    expect(opened).toBeLessThan(30);
  });
});

/**
 * Returns the first message of a TLS client, which makes a node do the costly part of a handshake.
 */
function clientHello(): Promise<Buffer> {
  return new Promise((resolve) => {
    const write = (sent: Buffer, _: string, done: () => void) => {
      resolve(sent);
      done();
    };
    connectTls({ socket: new Duplex({ read: () => undefined, write }), ALPNProtocols: ["h2"] });
  });
}

/** Strangers at many addresses that begin handshakes, never finish them, and reconnect. */
class Flood {
  opened = 0;
  readonly #targets: readonly string[];
  readonly #hello: Buffer;
  readonly #sockets = new Set<Socket>();
  #stopped = false;

  constructor(targets: readonly string[], size: number, hello: Buffer) {
    this.#targets = targets;
    this.#hello = hello;
    for (let count = 0; count < size; count++) this.#connect(count);
  }

  stop(): void {
    this.#stopped = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #connect(at: number): void {
    if (this.#stopped) return;
    const [host = "", port] = this.#targets[at % this.#targets.length]?.split(":") ?? [];
    const localAddress = `127.0.1.${1 + (at % 250)}`;
    const socket = createConnection({ host, port: Number(port), localAddress }).resume();
    this.#sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("connect", () => {
      this.opened++;
      // Some connections send nothing, and some stop in the middle of the message.
      socket.write(this.#hello.subarray(0, [0, 100, Infinity][at % 3]));
    });
    socket.once("close", () => {
      this.#sockets.delete(socket);
      // The pause spares the CPU, which the nodes share.
      const pauseMs = byTier(WAVE_MS - (Date.now() % WAVE_MS), 200);
      setTimeout(() => this.#connect(at), pauseMs);
    });
  }
}
