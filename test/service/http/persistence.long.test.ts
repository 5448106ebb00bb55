import { gzipSync } from "node:zlib";
import { describe, expect, it, vi } from "vitest";
import { MAX_UPLOAD_BYTES } from "../../../src/service/http/capacity.ts";
import { turns, until } from "../../support/until.ts";
import { appendOf, FOLLOW, KEPT, PROBE, serve } from "./raw-callers.ts";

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
  ])("ends after one answer to %s", async (_, text) => {
    const { send } = await serve();

    const caller = send(text);
    await caller.ended();

    expect(caller.statuses).toEqual([200]);
    expect(caller.received).toMatch(/connection: close/i);
  });

  it("stays open for a request of HTTP/1.1 without further headers", async () => {
    const { send } = await serve();

    const caller = send("GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n");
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

  it.each([100, 3000])("answers each of %i pipelined appends that it stores", async (count) => {
    const { send, stored } = await serve();

    const caller = send(appendOf("a").repeat(count));
    await caller.ended();

    expect(caller.statuses).toEqual(Array(33).fill(200));
    expect(stored()).toHaveLength(33);
    expect(caller.received.split("HTTP/1.1").at(-1)).toMatch(/connection: close/i);
  });

  it("stops reading a flood of requests behind an event stream", async () => {
    const { leader, send } = await serve();
    const admit = vi.spyOn(leader.connections, "admit");

    await send(FOLLOW + PROBE.repeat(20_000)).answered();
    const [socket] = admit.mock.calls[0];
    await until(() => socket.isPaused());
    await turns(20);

    expect(socket.bytesRead).toBeLessThan(200_000);
  });

  it("serves no request behind an announced close", async () => {
    const { leader, post, send, stored } = await serve();
    const admit = vi.spyOn(leader.connections, "admit");
    const caller = send("");
    await until(() => admit.mock.calls.length === 1);
    const [socket] = admit.mock.calls[0];
    // The end of the connection takes long, so the node still reads the second request.
    socket._final = () => undefined;

    caller.socket.write(appendOf("first").replace("keep-alive", "close"));
    await caller.answered();
    caller.socket.write(appendOf("behind"));
    await until(() => socket.bytesRead === caller.socket.bytesWritten);
    await post("later");

    expect(caller.received).toMatch(/connection: close/i);
    expect(stored()).toEqual(["first", "later"]);
  });

  it("gives up the search for a key when its caller leaves", async () => {
    const { leader, node, send } = await serve();
    const search = vi
      .spyOn(node.replica().reader, "offsets")
      .mockReturnValue(new Promise(() => {}));
    const reader = send(PROBE.replace("/livez", "/records?key=rare"));
    await until(() => search.mock.calls.length > 0);

    reader.socket.destroy();
    await until(() => leader.connections.count === 0);

    await until(() => search.mock.calls[0][1]?.signal?.aborted === true);
    expect(reader.statuses).toEqual([]);
  });

  it("ends at once when the reader of an event stream leaves", async () => {
    const { leader, send } = await serve();
    const reader = send(FOLLOW);
    await reader.answered();

    reader.socket.end();
    await until(() => leader.connections.count === 0);

    expect(reader.statuses).toEqual([200]);
  });

  it("stays open after the refusal of a request without a body", async () => {
    const { send } = await serve();

    const caller = send(`DELETE /records HTTP/1.1\r\n${KEPT}\r\n`);
    await caller.answered();
    expect(caller.received).toMatch(/connection: keep-alive/i);

    caller.socket.write(PROBE);
    await caller.answered(2);
    expect(caller.statuses).toEqual([405, 200]);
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
    for (let i = 0; i < 2; i++) await send(appendOf("a")).answered();

    const callers = Array.from({ length: 5 }, () => send(""));
    await until(() => leader.connections.closed.replaced === 2);
    for (const { socket } of callers) socket.write(PROBE);

    for (const caller of callers) await caller.answered();
    expect(callers.flatMap(({ statuses }) => statuses)).toEqual(Array(5).fill(200));
  });

  it.each([
    [16, 8],
    [420, 220],
  ])("of %i connections keeps %i, and announces the end of others", async (limit, count) => {
    const { leader, send } = await serve(limit);

    const kept: boolean[] = [];
    for (let i = 0; i < count + 10; i++) {
      const caller = send(appendOf("a"));
      await caller.answered();
      kept.push(/connection: keep-alive/i.test(caller.received));
      if (!kept[i]) await caller.ended();
    }

    expect(kept).toEqual(kept.map((_, at) => at < count));
    expect(leader.connections.closed.replaced).toBe(0);
  });

  it("goes on keeping a connection when new callers crowd the port", async () => {
    const { leader, send } = await serve(8);
    const pooled = send(appendOf("a"));
    await pooled.answered();
    for (let i = 0; i < 7; i++) send("");
    await until(() => leader.connections.count === 8);

    pooled.socket.write(appendOf("b"));
    await pooled.answered(2);

    expect(pooled.received.match(/connection: keep-alive/gi)).toHaveLength(2);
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

    holders[0].socket.write("x".repeat(2_000_000));
    await holders[0].answered(2);
    expect((await post(large)).statusCode).toBe(200);
  });
});

describe("An HTTP port that stops", () => {
  it("waits for neither idle connections nor event streams", async () => {
    const { leader, send } = await serve();
    const callers = [send(appendOf("a")), send(FOLLOW)];
    for (const caller of callers) await caller.answered();

    await leader.close();

    expect(leader.connections.count).toBe(0);
  });

  it("answers an open append, and a last one on an idle connection", async () => {
    const { leader, node, send, stored } = await serve();
    const idle = send(PROBE);
    await idle.answered();
    node.autoCommit = false;
    const waiting = send(appendOf("open"));
    await until(() => stored().length === 1);

    const closed = leader.close();
    idle.socket.write(appendOf("new"));
    await until(() => stored().length === 2 || idle.socket.destroyed);
    node.commitAll();
    await Promise.all([closed, idle.ended(), waiting.ended()]);

    expect([idle.statuses, waiting.statuses]).toEqual([[200, 200], [200]]);
    for (const { received } of [idle, waiting]) expect(received).toMatch(/connection: close/i);
  });

  it.each([
    ["/records", 409],
    ["/records?format=objects", 520],
  ])("answers an append to %s that takes too long with %i", async (path, status) => {
    const { leader, node, scheduler, send, stored } = await serve();
    node.autoCommit = false;
    const caller = send(appendOf("{}", path));
    await until(() => stored().length === 1);

    const closed = leader.close();
    scheduler.advance(3000);
    await Promise.all([closed, caller.ended()]);

    expect(caller.statuses).toEqual([status]);
    expect(caller.received).toContain('"outcome":"unknown"');
  });

  it("refuses new appends after 3 seconds, and ends although a body never comes", async () => {
    const { leader, scheduler, send } = await serve();
    const late = send(PROBE);
    await late.answered();
    const head = `POST /records HTTP/1.1\r\n${KEPT}expect: 100-continue\r\ncontent-length: 9`;
    const caller = send(`${head}\r\n\r\n`);
    await caller.answered();

    const closed = leader.close();
    scheduler.advance(3000);
    await until(() => caller.statuses.length === 2 || caller.socket.destroyed);
    late.socket.write(appendOf("late"));
    await late.ended();
    scheduler.advance(1000);
    await closed;

    expect(caller.statuses).toEqual([100, 409]);
    expect(late.statuses).toEqual([200, 503]);
  });
});
