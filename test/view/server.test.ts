import { type IncomingMessage, request } from "node:http";
import { Readable } from "node:stream";
import { afterEach, describe, expect, it, vi } from "vitest";
import type { SceneRecord } from "../../src/common/scene/scene.ts";
import {
  lastPictures,
  RequestError,
  SceneStream,
  ViewServer,
  type ViewSource,
} from "../../src/view/server.ts";
import { eventually, until } from "../support/until.ts";

const servers: ViewServer[] = [];
const files = new Map(
  ["index.html", "page.css", "worker.js"].map((name) => [name, Buffer.from(`contents of ${name}`)]),
);

afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
});

const HEAD = { balsaScene: 1, verbs: [], isLive: true, title: "" } as const;
const ENDLESS: ViewSource = { scene: async () => new Readable({ read: () => undefined }) };

async function serve(source: ViewSource = ENDLESS): Promise<ViewServer> {
  const server = await ViewServer.start({ source, files, ports: [0], shown: "live" });
  servers.push(server);
  return server;
}

interface Answer {
  readonly status: number | undefined;
  readonly headers: IncomingMessage["headers"];
  readonly text: string;
}

interface Asked {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** Sends a request. Unlike `fetch`, this can send any `Host` header. */
function ask(server: ViewServer, path: string, asked: Asked = {}): Promise<Answer> {
  const { method = "GET", headers = {}, body } = asked;
  return new Promise((resolve, reject) => {
    const url = new URL(path, server.address);
    const sent = request(url, { method, headers, agent: false }, (response) => {
      const chunks: Buffer[] = [];
      response
        .on("data", (chunk: Buffer) => chunks.push(chunk))
        .on("end", () => {
          const text = Buffer.concat(chunks).toString();
          resolve({ status: response.statusCode, headers: response.headers, text });
        });
    });
    sent.on("error", reject).end(body);
  });
}

function tokenOf(server: ViewServer): Readonly<Record<string, string>> {
  const [, token = ""] = /#live&token=(\S+)$/.exec(server.address) ?? [];
  return { authorization: `Bearer ${token}` };
}

const post = (server: ViewServer, path: string, body: string) =>
  ask(server, path, { method: "POST", headers: tokenOf(server), body });

describe("the server of the page", () => {
  it("changes a queue only for a valid request from its own page, with the token", async () => {
    const done: unknown[] = [];
    const queues: ViewSource["queues"] = {
      page: async () => ({ queues: [], mayChange: true }),
      act: async (log, action) => void done.push([log, action]),
    };
    const server = await serve({ ...ENDLESS, queues });
    const path = "/change-queue?log=mails";
    const action = { verb: "drop", queue: 1, jobs: 7 };
    const body = JSON.stringify(action);
    const foreign = { ...tokenOf(server), origin: "https://other.example" };
    const answers = [
      await ask(server, path, { method: "POST", body }),
      await ask(server, path, { method: "POST", headers: foreign, body }),
      await ask(server, path, { headers: tokenOf(server) }),
      await post(server, path, JSON.stringify({ ...action, jobs: "7" })),
      await post(server, path, body),
    ];
    expect(answers.map(({ status }) => status)).toEqual([401, 403, 405, 400, 200]);
    expect(done).toEqual([["mails", action]]);
  });

  it("serves the files of the page without a token, and no others", async () => {
    const server = await serve();
    const page = await ask(server, "/");
    expect(page).toMatchObject({ status: 200, text: "contents of index.html" });
    expect(page.headers["content-security-policy"]).toContain("default-src 'none'");
    expect(page.headers["x-content-type-options"]).toBe("nosniff");
    expect((await ask(server, "/worker.js?v=1")).text).toBe("contents of worker.js");
    expect((await ask(server, "/../package.json")).status).toBe(401);
  });

  it.each([
    ["no token", {}],
    ["a wrong token", { authorization: `Bearer ${"x".repeat(32)}` }],
    ["a shorter token", { authorization: "Bearer x" }],
  ])("refuses data and actions with %s", async (_, headers) => {
    const acted: string[] = [];
    const act = async ({ verb }: { readonly verb: string }) => void acted.push(verb);
    const server = await serve({ ...ENDLESS, act });
    expect((await ask(server, "/scene", { headers })).status).toBe(401);
    const body = '{"verb":"kill","node":"n1"}';
    expect((await ask(server, "/act", { method: "POST", headers, body })).status).toBe(401);
    expect(acted).toEqual([]);
  });

  it("answers HEAD, OPTIONS, other methods and a missing token as RFC 9110 says", async () => {
    const server = await serve();
    const { authorization = "" } = tokenOf(server);
    const headers = { authorization: authorization.replace("Bearer", "bearer") };
    for (const [method, path, status, allow] of [
      ["HEAD", "/scene", 200, "GET, HEAD, OPTIONS"],
      ["HEAD", "/logs", 200, "GET, HEAD, OPTIONS"],
      ["OPTIONS", "/", 204, "GET, HEAD, OPTIONS"],
      ["PUT", "/page.css", 405, "GET, HEAD, OPTIONS"],
      ["GET", "/act", 405, "POST, OPTIONS"],
    ] as const) {
      expect(await ask(server, path, { method, headers })).toMatchObject({
        status,
        headers: { allow },
      });
    }
    expect((await ask(server, "/scene")).headers["www-authenticate"]).toMatch(/^Bearer realm=/);
  });

  it("refuses a foreign Host and a foreign Origin, even with the token", async () => {
    const server = await serve();
    const headers = tokenOf(server);
    const { host } = new URL(server.address);
    const withHost = { ...headers, host: "evil.example" };
    expect((await ask(server, "/", { headers: withHost })).status).toBe(421);
    const withOrigin = { ...headers, origin: "http://evil.example" };
    expect((await ask(server, "/", { headers: withOrigin })).status).toBe(403);
    const own = { ...headers, origin: `http://${host}` };
    expect((await ask(server, "/", { headers: own })).status).toBe(200);
  });

  it("opens the page only once from the address that is passed to the browser", async () => {
    const server = await serve();
    const { address, addressForOnce } = server.addresses();
    expect(addressForOnce).not.toContain(tokenOf(server)["authorization"]?.slice(7));
    expect((await ask(server, "/open/guess")).status).toBe(403);
    const checked = await ask(server, new URL(addressForOnce).pathname, { method: "HEAD" });
    expect(checked.headers.location).toBeUndefined();
    const opened = await ask(server, new URL(addressForOnce).pathname);
    expect(opened.status).toBe(302);
    expect(new URL(opened.headers.location ?? "", address).href).toBe(address);
    expect((await ask(server, new URL(addressForOnce).pathname)).status).toBe(403);
  });

  it("passes actions and questions on, and answers errors with their message", async () => {
    const acted: object[] = [];
    const server = await serve({
      ...ENDLESS,
      act: async (action) => {
        if (action.verb === "fly") throw new RequestError(403, "nodes cannot fly");
        acted.push(action);
      },
      inspect: async (subject) => [{ kind: JSON.stringify(subject) }] as never,
    });
    expect((await post(server, "/act", '{"verb":"kill","node":"n1"}')).text).toBe("{}");
    expect(acted).toEqual([{ verb: "kill", node: "n1" }]);
    const refused = await post(server, "/act", '{"verb":"fly"}');
    expect(refused).toMatchObject({ status: 403, text: '{"message":"nodes cannot fly"}' });
    const subject = '{"node":"n1","file":"0.log","index":3}';
    expect(JSON.parse((await post(server, "/inspect", subject)).text)).toEqual([{ kind: subject }]);
  });

  it("refuses requests that are malformed or too long", async () => {
    const server = await serve({ ...ENDLESS, act: async () => undefined });
    for (const body of ["", "x", "[]", "{}", '{"verb":1}', '{"verb":"kill","node":{}}']) {
      expect((await post(server, "/act", body)).status, body).toBe(400);
    }
    expect((await post(server, "/act", `"${"x".repeat(9000)}"`)).status).toBe(413);
  });

  it("refuses actions if the source is read-only", async () => {
    const server = await serve();
    expect((await post(server, "/act", '{"verb":"kill","node":"n1"}')).status).toBe(403);
  });

  it("sends the scene to eight pages, and to another one when one of them is gone", async () => {
    const server = await serve();
    const headers = tokenOf(server);
    const open = async () => {
      const gone = new AbortController();
      const url = new URL("/scene", server.address);
      const { status } = await fetch(url, { headers, signal: gone.signal });
      return { status, gone };
    };
    const pages = await Promise.all(Array.from({ length: 8 }, open));
    expect(pages.map(({ status }) => status)).toEqual(Array.from({ length: 8 }, () => 200));
    expect((await open()).status).toBe(503);
    pages[0]?.gone.abort();
    await eventually("room for a page", async () => (await open()).status === 200);
  });

  it("takes the next port when one is taken", async () => {
    const first = await serve();
    const port = Number(new URL(first.address).port);
    const options = { source: ENDLESS, files, shown: "live" } as const;
    const second = await ViewServer.start({ ...options, ports: [port, 0] });
    servers.push(second);
    expect(new URL(second.address).port).not.toBe(String(port));
    await expect(ViewServer.start({ ...options, ports: [port] })).rejects.toThrow("EADDRINUSE");
  });
});

describe("a running scene", () => {
  const node = (timeMs: number, change: object): SceneRecord => {
    return { kind: "node", timeMs, node: "n1", change };
  };

  it("runs its source only while a page reads, and sends the past to a later page", async () => {
    const calls: string[] = [];
    const source = { start: () => calls.push("start"), stop: () => calls.push("stop") };
    const stream = new SceneStream(HEAD, source);
    const first = stream.read();
    stream.add(node(1, { term: 1 }));
    const second = stream.read();
    expect(
      String(second.read())
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line)),
    ).toEqual([HEAD, node(1, { term: 1 })]);
    expect(calls).toEqual(["start"]);
    first.destroy();
    second.destroy();
    await until(() => calls.length === 2);
    expect(calls).toEqual(["start", "stop"]);
  });

  it("drops the oldest records when its memory is full, but keeps the nodes' state", () => {
    const stream = new SceneStream(HEAD, { start: () => undefined, stop: () => undefined });
    stream.add(node(0, { process: "up" }));
    stream.add({ kind: "links", timeMs: 0, cut: ["n1>n2"] });
    const reason = "x".repeat(10_000);
    for (let term = 1; term <= 1000; term++) stream.add(node(term, { term, reason }));
    const text = String(stream.read().read());
    expect(text.length).toBeLessThan(5 << 20);
    const [, first = ""] = text.split("\n");
    expect(JSON.parse(first)).toMatchObject({ node: "n1", change: { process: "up", reason } });
    expect(text).toContain('"term":1000');
    expect(text).toContain('"cut":["n1>n2"]');
  });

  it("gives a polling page each record once, or the whole scene again", () => {
    const source = { start: () => undefined, stop: () => undefined };
    const stream = new SceneStream(HEAD, source);
    const linesOf = (...values: object[]) => values.map((v) => `${JSON.stringify(v)}\n`).join("");

    stream.add(node(1, { term: 1 }));
    const first = stream.after("");
    expect(first.lines).toBe(linesOf(HEAD, node(1, { term: 1 })));
    expect(stream.after(first.cursor).lines).toBe("");

    const reason = "x".repeat(100_000);
    let { cursor } = first;
    for (let term = 2; term < 100; term++) {
      stream.add(node(term, { term, reason }));
      const part = stream.after(cursor);
      expect(part.lines).toBe(linesOf(node(term, { term, reason })));
      ({ cursor } = part);
    }
    expect(stream.after(first.cursor).lines.startsWith(linesOf(HEAD))).toBe(true);

    const other = new SceneStream(HEAD, source);
    other.add(node(1, { term: 1 }));
    expect(other.after(first.cursor).lines).toBe(first.lines);

    for (const each of [stream, other]) each.end();
  });

  it("runs its source until the pages have stopped polling", () => {
    vi.useFakeTimers();
    try {
      const calls: string[] = [];
      const source = { start: () => calls.push("start"), stop: () => calls.push("stop") };
      const stream = new SceneStream(HEAD, source);
      for (let second = 0; second < 20; second++) {
        stream.after("");
        vi.advanceTimersByTime(1000);
      }
      expect(calls).toEqual(["start"]);
      vi.advanceTimersByTime(5000);
      expect(calls).toEqual(["start", "stop"]);
    } finally {
      vi.useRealTimers();
    }
  });

  it("cuts off a page that does not read", () => {
    const stream = new SceneStream(HEAD, { start: () => undefined, stop: () => undefined });
    const reader = stream.read();
    for (let i = 0; i < 2000; i++) stream.add(node(i, { reason: "x".repeat(10_000) }));
    expect(reader.destroyed).toBe(true);
  });

  it("merges many records about a node into one", () => {
    const records = [node(1, { term: 1, leaderId: "n2" }), node(2, { term: 2, leaderId: null })];
    expect(lastPictures(records)).toEqual([node(2, { term: 2, leaderId: null })]);
  });
});
