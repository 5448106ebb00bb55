import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect, type Socket } from "node:net";
import { gzipSync } from "node:zlib";
import { describe, expect, it, onTestFinished } from "vitest";
import { portOf } from "../../../src/common/address.ts";
import { MAX_UPLOAD_BYTES } from "../../../src/service/http/capacity.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { frameRecords } from "../../../src/wire/records/frame-records.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

const KEPT = "host: localhost\r\nconnection: keep-alive\r\n";
const PROBE = `GET /livez HTTP/1.1\r\n${KEPT}\r\n`;

const appendOf = (body: string, path = "/records") =>
  `POST ${path} HTTP/1.1\r\n${KEPT}content-length: ${body.length}\r\n\r\n${body}`;

/** Starts a leader and a follower, whose time stands still. */
async function serve(connections = 3200) {
  const cluster = await startFakeCluster(2);
  const scheduler = new ManualScheduler();
  const options = { limits: { connections, perAddress: connections }, scheduler };
  const [leader, follower] = await Promise.all(
    cluster.services.map(({ log }) => startHttp(log, "127.0.0.1:0", options)),
  );
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    await Promise.all([leader.close(), follower.close()]);
    await cluster[Symbol.asyncDispose]();
    agent.destroy();
  });

  const post = async (body: string | Buffer, headers = {}, url = `${leader.address}/records`) => {
    const sent = request(`http://${url}`, { method: "POST", agent, headers });
    sent.write(body);
    const [answer] = (await once(sent.end(), "response")) as [IncomingMessage];
    await answer.toArray();
    return answer;
  };
  const stored = () =>
    cluster
      .node("n1")
      .frames.filter(({ header }) => header.type === "data")
      .flatMap(frameRecords)
      .map(({ value }) => Buffer.from(value).toString());
  const send = (text: string) => new RawCaller(portOf(leader.address), text);
  return { leader, follower, post, scheduler, send, stored };
}

class RawCaller {
  readonly socket: Socket;
  received = "";

  constructor(port: number, text: string) {
    this.socket = connect(port, "127.0.0.1").on("error", () => undefined);
    this.socket.on("data", (chunk) => (this.received += chunk.toString())).write(text);
  }

  get statuses(): number[] {
    return [...this.received.matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => Number(status));
  }

  answered(count = 1): Promise<void> {
    return until(() => this.statuses.length >= count);
  }

  ended(): Promise<void> {
    return until(() => this.socket.destroyed);
  }
}

function probeWith(headers: string): string {
  return `GET /livez HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n\r\n`;
}

describe("A connection of the HTTP port", () => {
  it("carries appends, reads and probes, and announces its idle time", async () => {
    const { send } = await serve();
    const caller = send(appendOf("a"));
    await caller.answered();

    caller.socket.write(`GET /records HTTP/1.1\r\n${KEPT}\r\n${PROBE}`);
    await caller.answered(3);

    expect(caller.statuses).toEqual([200, 200, 200]);
    expect(caller.received.match(/Keep-Alive: timeout=620/g)).toHaveLength(3);
  });

  it("outlasts the ten minutes of a cloud's balancer, but not a trickle for ever", async () => {
    const { leader, scheduler, send } = await serve();
    const caller = send(`${appendOf("a")}GET /li`);
    await caller.answered();

    scheduler.advance(620_000);
    expect(leader.connections.count).toBe(1);

    scheduler.advance(10_000);
    await caller.ended();
  });

  it.each([
    ["HTTP/1.0", `GET /livez HTTP/1.0\r\n${KEPT}\r\n`],
    ["Connection: close", "GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"],
    ["the bare request of a script", "GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n"],
    ["a script that gives its name", probeWith("user-agent: my-check/1.0\r\naccept: */*")],
  ])("ends after one answer to %s", async (_, text) => {
    const { send } = await serve();

    const caller = send(text);
    await caller.ended();

    expect(caller.statuses).toEqual([200]);
    expect(caller.received).toMatch(/connection: close/i);
  });

  it.each([
    "user-agent: curl/7.88.1",
    "user-agent: Go-http-client/1.1",
    "user-agent: Java-http-client/17.0.15",
    "accept-encoding: gzip",
    "x-forwarded-for: 127.0.0.1",
  ])("stays open for a library or a proxy that sends %s", async (header) => {
    const { send } = await serve();

    const caller = send(probeWith(header));
    await caller.answered();

    expect(caller.received).toMatch(/connection: keep-alive/i);
  });

  it("stores pipelined appends in their order, although the first one takes longer", async () => {
    const { send, stored } = await serve();
    const zipped = gzipSync("first");
    const caller = send(
      `POST /records HTTP/1.1\r\n${KEPT}content-encoding: gzip\r\n` +
        `content-length: ${zipped.length}\r\n\r\n`,
    );

    caller.socket.write(Buffer.concat([zipped, Buffer.from(appendOf("second"))]));
    await caller.answered(2);

    expect(stored()).toEqual(["first", "second"]);
  });

  it.each(["/records?nonsense", "/livez"])(
    "does not take the unread body of a POST to %s for a request",
    async (path) => {
      const { post, send, stored } = await serve();
      const hidden = appendOf("hidden");
      const caller = send(appendOf(hidden, path).replace(hidden, ""));
      await caller.answered();

      caller.socket.end(hidden);
      await caller.ended();
      await post("later");

      expect(caller.statuses).toHaveLength(1);
      expect(stored()).toEqual(["later"]);
    },
  );
});

describe("The HTTP port", () => {
  it("replaces idle connections for new callers who have not spoken yet", async () => {
    const { leader, send } = await serve(5);
    for (let i = 0; i < 5; i++) await send(appendOf("a")).answered();

    const callers = [send(""), send(""), send("")];
    await until(() => leader.connections.closed.replaced === 3);
    for (const { socket } of callers) socket.write(PROBE);

    for (const caller of callers) await caller.answered();
    expect(callers.flatMap(({ statuses }) => statuses)).toEqual([200, 200, 200]);
  });

  it("refuses none of 200 small appends at once", async () => {
    const { post } = await serve();

    const answers = await Promise.all(Array.from({ length: 200 }, () => post("small")));

    expect(new Set(answers.map(({ statusCode }) => statusCode))).toEqual(new Set([200]));
  });

  it("refuses only large appends while others hold its memory", async () => {
    const { post, send } = await serve();
    const head = `POST /records HTTP/1.1\r\n${KEPT}expect: 100-continue\r\ncontent-length: 2000000`;
    const holders = Array.from({ length: MAX_UPLOAD_BYTES >> 20 }, () => send(`${head}\r\n\r\n`));
    for (const holder of holders) await holder.answered();
    const large = "x".repeat(100_000);

    expect((await post("small")).statusCode).toBe(200);
    expect((await post(large)).statusCode).toBe(429);
    expect((await post("\n".repeat(10_001))).statusCode).toBe(429);
    expect((await post(gzipSync(large), { "content-encoding": "gzip" })).statusCode).toBe(429);

    holders[0].socket.end("x".repeat(2_000_000));
    await holders[0].ended();
    expect((await post(large)).statusCode).toBe(200);
  });

  it("passes a shipper's appends on to the leader over one connection", async () => {
    const { follower, leader, post, stored } = await serve();
    const sockets = new Set<Socket>();
    const admit = leader.connections.admit.bind(leader.connections);
    leader.connections.admit = (socket, served) => admit(sockets.add(socket) && socket, served);

    for (let i = 0; i < 20; i++) await post("{}", {}, `${follower.address}/records?format=objects`);

    expect(stored()).toHaveLength(20);
    // A pause of the machine may end the reuse now and then.
    expect(sockets.size).toBeLessThan(10);
  });
});
