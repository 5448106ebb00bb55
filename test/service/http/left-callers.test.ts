import { describe, expect, it, vi } from "vitest";
import { until } from "../../support/until.ts";
import { PROBE, serve } from "./raw-callers.ts";

const CALLERS = [
  ["Node's bare http.request", "connection: keep-alive"],
  ["curl with a name of its own", "user-agent: shop/1.0\r\naccept: */*"],
  ["a script", "connection: close"],
];

function requestWith(headers: string, start: string, body = ""): string {
  const head = `${start} HTTP/1.1\r\nhost: localhost\r\n${headers}`;
  return `${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

describe.each(CALLERS)("When %s gives up", (_, headers) => {
  it("a follower that wakes from a stall does not pass its append on", async () => {
    const { follower, post, send, stored } = await serve();
    const admit = vi.spyOn(follower.connections, "admit");
    const path = "/records?key-field=k";

    // The request and its end have both arrived when the node reads the connection.
    const caller = send(requestWith(headers, `POST ${path}`, '{"k":1,"v":"old"}'), follower);
    caller.socket.end();
    await caller.ended();
    await until(() => admit.mock.calls.length === 1 && follower.connections.count === 0);
    await post('{"k":1,"v":"new"}', {}, `${follower.address}${path}`);

    expect(stored()).toEqual(['{"k":1,"v":"new"}']);
  });

  it("a leader that wakes from a stall drops the append of a kept connection", async () => {
    const { leader, post, send, stored } = await serve();
    const caller = send(PROBE);
    await caller.answered();

    caller.socket.end(requestWith(headers, "POST /records", "old"));
    await until(() => leader.connections.count === 0);
    await post("new");

    expect(caller.statuses).toEqual([200]);
    expect(stored()).toEqual(["new"]);
  });

  it("a follower ends the request that it has passed on", async () => {
    const { follower, leaderCalls, node, send, stored } = await serve();
    node.autoCommit = false;
    const caller = send(requestWith(headers, "POST /records?format=objects", "{}"), follower);
    await until(() => stored().length === 1);
    expect(leaderCalls.count).toBeGreaterThan(0);

    caller.socket.end();
    await until(() => leaderCalls.count === 0);

    expect(caller.statuses).toEqual([]);
  });

  it("its append to a hung disk holds no place", async () => {
    // A port with three connections has one place for appends.
    const { leader, node, post, send, stored } = await serve(3);
    node.autoCommit = false;
    const caller = send(requestWith(headers, "POST /records", "a"));
    await until(() => stored().length === 1);

    caller.socket.destroy();
    await until(() => leader.connections.count === 0);
    node.autoCommit = true;

    expect((await post("b")).statusCode).toBe(200);
  });

  it("its read from a hung bucket holds no place", async () => {
    const { leader, node, post, send } = await serve(3);
    await post("a");
    const read = vi.spyOn(node, "read").mockReturnValueOnce(Promise.withResolvers<never>().promise);
    const caller = send(requestWith(headers, "GET /records"));
    await until(() => read.mock.calls.length === 1);
    const open = leader.connections.count;

    caller.socket.destroy();
    await until(() => leader.connections.count < open);
    const next = send(requestWith(headers, "GET /records"));
    await next.answered();

    expect(next.statuses).toEqual([200]);
  });
});
