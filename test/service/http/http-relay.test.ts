import { once } from "node:events";
import { Agent, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { describe, expect, it, onTestFinished } from "vitest";
import { systemScheduler } from "../../../src/common/system-ports.ts";
import { Relay } from "../../../src/service/http/relay.ts";

const options = { scheduler: systemScheduler, agent: new Agent() };

describe("A follower that passes a request on", () => {
  it("sends no token to another machine without TLS", () => {
    const relay = () =>
      new Relay("http://leader.invalid:7301/", "n1", { authorization: "t" }, options);
    expect(relay).toThrow("a token reaches the leader at leader.invalid:7301 only over TLS");
  });

  it("lets the shipper try again if only the leader refuses the caller", async () => {
    const leader = createServer((_request, response) => response.writeHead(403).end("{}"));
    onTestFinished(() => void leader.close());
    await once(leader.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(leader.address() as AddressInfo).port}/records`;
    using relay = new Relay(url, "n1", { authorization: "t" }, options);
    await relay.connect();
    expect(await relay.send(Readable.from([]))).toMatchObject({ status: 503, retryAfter: "1" });
  });
});
