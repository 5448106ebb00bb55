// @module-tag release-only
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, request as httpRequest } from "node:http";
import { request as httpsRequest, type RequestOptions } from "node:https";
import { type AddressInfo, connect as connectTcp } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { connect as connectTls, createSecureContext } from "node:tls";
import { afterAll, describe, expect, it, vi } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { ClusterConnection } from "../../src/cli/connection/cluster-connection.ts";
import { LiveLogs } from "../../src/cli/page/live-logs.ts";
import { serveControl } from "../../src/cli/supervisor/control.ts";
import { type Client, codecs, connect, LogError } from "../../src/client/index.ts";
import { hostOf, portOf } from "../../src/common/address.ts";
import { type Random, seededRandom } from "../../src/common/platform.ts";
import { Semaphore } from "../../src/common/semaphore.ts";
import { encodeRequest } from "../../src/kafka/protocol/api.ts";
import { PRODUCE } from "../../src/kafka/protocol/data.ts";
import { loadConfig } from "../../src/server/node-config.ts";
import { quietLogger } from "../../src/server/node-logger.ts";
import { runNode } from "../../src/server/node-process.ts";
import { openRemoteStore } from "../../src/storage/system/remote-store.ts";
import type { RemoteStore } from "../../src/storage/remote/remote-store.ts";
import { ViewServer } from "../../src/view/server.ts";
import { portLimits } from "../../src/wire/ports/port-limits.ts";
import { TlsCredentials } from "../../src/wire/tls/tls.ts";
import { batchOf, produceRequest } from "../kafka/kafka-cluster.ts";
import { TestAuthority } from "../support/certificates.ts";
import {
  ConnectionFault,
  FaultyLink,
  fromAccept,
  HTTP1_STAGES,
  HTTP2_STAGES,
  LINE_STAGES,
  type LinkIdentities,
  type Stage,
} from "../support/faulty-link.ts";
import { ProcessWatch } from "../support/process-watch.ts";
import { byTier, SEED } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

// Nodes, clients and links share this process, so one watch sees the errors and leaks of all. The
// cases run at the same time, because a stall is noticed only after seconds.
const watch = new ProcessWatch();
const directory = mkdtempSync(join(tmpdir(), "balsa-connection-faults-"));
const authority = await TestAuthority.create(join(directory, "certs"));
const FILES = {
  n1: await authority.files("balsa:node:n1"),
  n2: await authority.files("balsa:node:n2"),
  admin: await authority.files("balsa:client:admin"),
};

afterAll(() => {
  watch[Symbol.dispose]();
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true, force: true });
});

type Name = keyof typeof FILES;

async function identities(server: Name, caller: Name): Promise<LinkIdentities> {
  const load = async (name: Name) =>
    createSecureContext((await TlsCredentials.load(FILES[name])).options);
  return { server: await load(server), caller: await load(caller) };
}

/** The ports of all nodes are chosen at once, because the nodes start at the same time. */
const ports = [...(await freePorts(66))];
const freeAddress = () => `127.0.0.1:${ports.pop()}`;

async function startNode(nodeId: Name, hasTls: boolean, flags: Record<string, string> = {}) {
  const { ca, cert, key } = FILES[nodeId];
  const resolved = await loadConfig({
    "node-id": nodeId,
    "data-dir": mkdtempSync(join(directory, "node-")),
    "listen-client": flags["listen-client"] ?? freeAddress(),
    "listen-peer": flags["listen-peer"] ?? freeAddress(),
    ...(hasTls && { "tls-ca": ca, "tls-cert": cert, "tls-key": key }),
    ...flags,
  });
  const running = await runNode(resolved, {
    limits: portLimits(),
    logger: { ...quietLogger(nodeId), warn: () => undefined },
    halt: (error) => watch.errors.push(`${nodeId} halted: ${error.message}`),
  });
  return { address: running.config.listenClient, [Symbol.asyncDispose]: () => running.close() };
}

/** Connects, and retries however often the first connection fails. */
function reach(endpoints: string, hasTls: boolean): Promise<Client> {
  const options = { endpoints, tls: hasTls ? FILES.admin : undefined, retry: LONG_RETRY };
  const attempt = () => connect(options, { timeoutMs: LONG_RETRY.maxElapsedMs }).catch(asExpected);
  return waitFor(`a client of ${endpoints}`, attempt);
}

/** The library may fail, but only with its own errors. */
function asExpected(thrown: unknown): undefined {
  if (!(thrown instanceof LogError)) throw thrown;
}

/** Waits for a condition, but not after an error that would have ended the process. */
function waitFor<T>(what: string, attempt: Parameters<typeof eventually<T>>[1]): Promise<T> {
  return eventually(`${what} (FUZZ_SEED=${SEED})`, () => {
    if (watch.errors.length > 0) throw new Error(`FUZZ_SEED=${SEED}: ${watch.errors.join("\n")}`);
    return attempt();
  });
}

/** Waits until the product has closed its ends of the connections that a fault has hit. */
async function released(link: FaultyLink, what: string): Promise<void> {
  const held = [...watch.sockets].filter(([, ends]) => link.broken.has(ends));
  const isReleased = () => held.every(([socket]) => socket.destroyed);
  await waitFor(`both ends give up the connection: ${what}`, isReleased);
}

function faultsAt(stages: readonly Stage[], hasTls: boolean, random: Random): ConnectionFault[] {
  return fromAccept(stages, hasTls).flatMap((stage) => ConnectionFault.allAt(stage, random));
}

/**
 * Returns the faults for one stage of gRPC, whose cases cost most. Tier one has each kind in one
 * direction, which alternates. The other direction runs in the test with the other use of TLS.
 */
function grpcFaultsAt(stage: Stage, hasTls: boolean, random: Random): ConnectionFault[] {
  const all = ConnectionFault.allAt(stage, random);
  if (!HTTP2_STAGES.includes(stage)) return all;
  const shift = HTTP2_STAGES.indexOf(stage) + Number(hasTls);
  return all.filter((_, place) => byTier((place + shift) % 2 === 0, true));
}

/** Uses calls, and streams of each kind. Resolves with the values that a tail has read. */
async function work(client: Client, key: string, signal?: AbortSignal): Promise<unknown[]> {
  await using producer = client.producer();
  const first = await producer.append({ key, value: "a" }, { signal });
  for (const value of ["b", "c"]) await producer.append({ key, value }, { signal });
  const options = { from: { offset: first.offset }, keyPrefix: key, codec: codecs.text, signal };
  const read: unknown[] = [];
  for await (const { value } of client.tail({ ...options, to: "end" })) read.push(value);
  await using group = client.group(key, { ...options, autoCommit: true });
  for await (const { value } of group) if (value === "c") break;
  return read;
}

/** Makes one request. If the answer is an endless stream, it stops after the first piece. */
function ask(options: RequestOptions, body?: string): Promise<number | undefined> {
  return new Promise((resolve) => {
    const request = (options.protocol === "https:" ? httpsRequest : httpRequest)(options);
    let status: number | undefined;
    request.on("error", () => undefined).on("close", () => resolve(status));
    request.on("response", (response: IncomingMessage) => {
      status = response.statusCode;
      response.on("data", () => request.destroy());
    });
    request.end(body);
  });
}

type Caller = (address: string, signal?: AbortSignal) => Promise<unknown>;

/**
 * Lets each fault hit one call. A server cannot tell a stalled caller from a slow one, so a stall
 * lasts until the server has answered somebody else, and then the caller gives up.
 */
async function faultEachCall(
  target: string,
  faults: readonly ConnectionFault[],
  call: Caller,
  answer: unknown,
  tls?: LinkIdentities,
): Promise<void> {
  const links = new Map<ConnectionFault, FaultyLink>();
  for (const fault of faults) {
    const link = await FaultyLink.start(target, tls);
    const givenUp = new AbortController();
    const calls: Promise<unknown>[] = [];
    link.fault = fault;
    try {
      await waitFor(`a call meets: ${fault.name}`, async () => {
        calls.push(call(link.address, givenUp.signal));
        await Promise.race([calls.at(-1), aborted(fault.hit)]);
        return fault.hit.aborted;
      });
      await waitFor(`an answer after: ${fault.name}`, async () => (await call(target)) === answer);
    } finally {
      givenUp.abort();
      await Promise.all(calls);
      await link[Symbol.asyncDispose]();
    }
    links.set(fault, link);
  }
  for (const [fault, link] of links) await released(link, fault.name);
}

function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener("abort", resolve);
  });
}

/**
 * Limits how many cases run before their fault has hit; any number may wait after it. With more, a
 * slow machine would miss Balsa's time limits, and each retry would add to the load.
 */
async function paced<T>(pace: Semaphore, run: () => Promise<T>, hit?: AbortSignal): Promise<T> {
  await pace.acquire();
  const running = run();
  await Promise.race(hit === undefined ? [running] : [running, aborted(hit)]).finally(() =>
    pace.release(),
  );
  return running;
}

const PACE = { clients: new Semaphore(2), peers: new Semaphore(4) };

const at = (address: string) => ({ host: hostOf(address), port: portOf(address), agent: false });

describe.concurrent("a connection that is reset, closed or stalled at any stage", () => {
  for (const hasTls of [false, true]) {
    const how = hasTls ? "with TLS" : "without TLS";

    it(`lets a client write each record once, and close, ${how}`, async () => {
      const random = seededRandom(SEED);
      await using node = await startNode("n1", hasTls);
      const tls = hasTls ? await identities("n1", "admin") : undefined;
      const stages = fromAccept(HTTP2_STAGES, hasTls);
      const faults = stages.flatMap((stage) => grpcFaultsAt(stage, hasTls, random));

      const runs = faults.map(async (fault, number) => {
        // Half of the programs give up and close the client before it has noticed a stall.
        const [givesUp, timeLimitMs] = [random.next() < 0.5, 1000 * random.next()];
        const givenUp = new AbortController();
        fault.hit.addEventListener("abort", () => setTimeout(() => givenUp.abort(), timeLimitMs));
        await using link = await FaultyLink.start(node.address, tls);
        link.fault = fault;

        let round = 0;
        const attempt = async () => {
          await using client = await reach(link.address, hasTls);
          const key = `case-${number}-${round++}.`;
          if (givesUp) await work(client, key, givenUp.signal).catch(asExpected);
          else expect(await work(client, key), fault.name).toEqual(["a", "b", "c"]);
          return fault.hit.aborted;
        };
        const meet = () => waitFor(`a client meets: ${fault.name}`, attempt);
        await paced(PACE.clients, meet, fault.hit);
        await released(link, fault.name);
      });

      await Promise.all(runs);
    });

    it(`does not keep two peers from committing, ${how}`, async () => {
      const random = seededRandom(SEED);
      const runs = fromAccept(HTTP2_STAGES, hasTls).map(async (stage) => {
        const faults = grpcFaultsAt(stage, hasTls, random);
        const [peer1, peer2] = [freeAddress(), freeAddress()];
        const [client1, client2] = [freeAddress(), freeAddress()];
        const tls = async (to: Name, from: Name) => (hasTls ? identities(to, from) : undefined);
        await using link1 = await FaultyLink.start(peer1, await tls("n1", "n2"));
        await using link2 = await FaultyLink.start(peer2, await tls("n2", "n1"));
        const voters = `n1=${link1.address},n2=${link2.address}`;
        const clients = `n1=${client1},n2=${client2}`;
        const start = (id: Name, peer: string, client: string) =>
          startNode(id, hasTls, { voters, clients, "listen-peer": peer, "listen-client": client });
        await using _n1 = await paced(PACE.peers, () => start("n1", peer1, client1));
        await using _n2 = await paced(PACE.peers, () => start("n2", peer2, client2));
        await using client = await reach(`${client1},${client2}`, hasTls);

        const producer = client.producer();
        let appended = 0;
        const append = async () => expect((await producer.append("x")).offset).toBe(appended++);

        for (const fault of faults) {
          await append();
          const attempt = async () => {
            link1.fault = link2.fault = fault;
            for (const link of [link1, link2]) link.closeHealthy();
            for (let i = 0; i < 5 && !fault.hit.aborted; i++) await append();
            return fault.hit.aborted;
          };
          const meet = () => waitFor(`a peer meets: ${fault.name}`, attempt);
          await paced(PACE.peers, meet, fault.hit);
        }

        await append();
        for (const link of [link1, link2]) await released(link, `peers ${stage.name}`);
      });

      await Promise.all(runs);
    });

    it(`does not keep the HTTP port from answering, ${how}`, async () => {
      const random = seededRandom(SEED);
      const http = freeAddress();
      await using _node = await startNode("n1", hasTls, { "listen-http": http });
      const tls = hasTls ? await identities("n1", "admin") : undefined;
      const requests: readonly [RequestOptions, string?][] = [
        [{ path: "/records", method: "POST" }, "one\ntwo\n"],
        [{ path: "/records?from=start", headers: { accept: "text/event-stream" } }],
        [{ path: "/metrics" }],
      ];
      const secured = tls && { protocol: "https:", secureContext: tls.caller };
      const runs = requests.map(([request, body]) => {
        const call: Caller = (address, signal) =>
          ask({ ...at(address), ...secured, ...request, signal }, body);
        return faultEachCall(http, faultsAt(HTTP1_STAGES, hasTls, random), call, 200, tls);
      });
      await Promise.all(runs);
    });

    it(`does not keep the Kafka port from answering, ${how}`, async () => {
      const kafka = freeAddress();
      await using _node = await startNode("n1", hasTls, { "listen-kafka": kafka });
      const tls = hasTls ? await identities("n1", "admin") : undefined;
      const request = encodeRequest(PRODUCE, 7, 0, produceRequest(batchOf(["a"])));
      const call: Caller = (address, signal) =>
        new Promise((resolve) => {
          const plain = connectTcp({ ...at(address), signal }).on("error", () => undefined);
          const options = { ...at(address), socket: plain, secureContext: tls?.caller };
          const socket = hasTls ? connectTls(options) : plain;
          let isAnswered = false;
          socket.on("error", () => undefined).on("close", () => resolve(isAnswered));
          socket.once("data", () => {
            isAnswered = true;
            socket.destroy();
          });
          socket.write(request);
        });

      // A message of Kafka passes the same stages as a line.
      const faults = faultsAt(LINE_STAGES, hasTls, seededRandom(SEED));
      await faultEachCall(kafka, faults, call, true, tls);
    });
  }

  it("does not keep the web UI from answering", async () => {
    const random = seededRandom(SEED);
    await using node = await startNode("n1", false);
    const source = new LiveLogs(new ClusterConnection(), async () => [
      { nodeId: "n1", address: node.address },
    ]);
    const files = new Map([["index.html", Buffer.alloc(100_000)]]);
    const page = await ViewServer.start({ source, files, ports: [0], shown: "live" });
    const { host, hash } = new URL(page.address);
    const headers = { authorization: `Bearer ${new URLSearchParams(hash).get("token")}` };

    const requests: readonly [RequestOptions, string?][] = [
      [{ path: "/" }],
      [{ path: "/scene" }],
      [{ path: "/table", method: "POST" }, JSON.stringify({ node: "n1", table: "records" })],
    ];

    try {
      for (const [request, body] of requests) {
        const call: Caller = (address, signal) =>
          ask({ ...at(address), headers, ...request, signal }, body);
        await faultEachCall(host, faultsAt(HTTP1_STAGES, false, random), call, 200);
      }
    } finally {
      await page.close();
      await source.close();
    }
  });

  it("does not keep the supervisor from answering", async () => {
    const control = await serveControl("token", async () => ({ lines: [], nodes: [] }));
    const call: Caller = (address, signal) =>
      new Promise((resolve) => {
        const socket = connectTcp({ ...at(address), signal });
        socket.on("error", () => undefined).on("close", () => resolve(socket.bytesRead > 0));
        socket.resume().write(`${JSON.stringify({ verb: "ping", nodes: [], token: "token" })}\n`);
      });
    const faults = faultsAt(LINE_STAGES, false, seededRandom(SEED));
    await faultEachCall(`127.0.0.1:${control.port}`, faults, call, true).finally(() =>
      control.close(),
    );
  });

  it("does not keep an S3 store from reading and writing", async () => {
    const random = seededRandom(SEED);
    const bucket = createServer((request, response) =>
      request.resume().on("end", () => response.end("segment")),
    );
    await once(bucket.listen(0, "127.0.0.1"), "listening");
    const target = `127.0.0.1:${(bucket.address() as AddressInfo).port}`;
    vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
    vi.stubEnv("AWS_REGION", "us-east-1");
    for (const key of ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]) vi.stubEnv(key, "dummy");

    const uses: readonly ((store: RemoteStore, signal?: AbortSignal) => Promise<unknown>)[] = [
      (store, signal) => store.get("c/1", 0, 7, signal),
      (store, signal) => store.put("c/1", Readable.from([Buffer.from("segment")]), 7, signal),
    ];

    try {
      for (const use of uses) {
        const call: Caller = async (address, signal) => {
          vi.stubEnv("AWS_ENDPOINT_URL_S3", `http://${address}`);
          const used = use(await openRemoteStore("s3://bucket/logs"), signal);
          return used.then(() => true).catch(() => false);
        };
        await faultEachCall(target, faultsAt(HTTP1_STAGES, false, random), call, true);
      }
    } finally {
      bucket.close().closeAllConnections();
    }
  });
});

describe("the process after these faults", () => {
  it("has had no uncaught error, and keeps no socket, port or timer", async () => {
    await waitFor("everything is released", () => watch.leaks().length === 0).catch(
      () => undefined,
    );
    expect({ errors: watch.errors, leaks: watch.leaks() }).toEqual({ errors: [], leaks: [] });
  });
});
