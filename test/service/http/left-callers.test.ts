import { describe, expect, it, vi } from "vitest";
import { deferred } from "../../../src/common/promises.ts";
import { turns, until } from "../../support/until.ts";
import { serve } from "./raw-callers.ts";

/** These are the only headers that tell each of these callers from a script. */
const LIBRARIES = [
  ["Node's bare http.request", "connection: keep-alive"],
  ["Python's urllib", "accept-encoding: identity\r\nconnection: close"],
  ["curl", "user-agent: curl/7.88.1"],
  ["a proxy", "x-forwarded-for: 127.0.0.1"],
];

function requestWith(headers: string, start: string, body = ""): string {
  const head = `${start} HTTP/1.1\r\nhost: localhost\r\n${headers}`;
  return `${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

describe.each(LIBRARIES)("When %s gives up", (_, headers) => {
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
    const read = vi.spyOn(node, "read").mockReturnValueOnce(deferred<never>().promise);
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

it.each(["accept: */*", "connection: close"])(
  "answers a script with only %s that ends its half, however long its append takes",
  async (header) => {
    const { leader, node, send, stored } = await serve();
    const admit = vi.spyOn(leader.connections, "admit");
    node.autoCommit = false;
    const caller = send(requestWith(header, "POST /records", "a"));

    caller.socket.end();
    await until(() => stored().length === 1 && admit.mock.calls[0][0].readableEnded);
    await turns(10);
    node.commitAll();
    await caller.ended();

    expect(caller.statuses).toEqual([200]);
  },
);
