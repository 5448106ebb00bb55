import { promises as dns } from "node:dns";
import { once } from "node:events";
import { createServer } from "node:net";
import { credentials } from "@grpc/grpc-js";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { startService } from "../../../src/service/server.ts";
import { callUnary } from "../../../src/wire/grpc/grpc-channel.ts";
import { clientFollowingName } from "../../../src/wire/grpc/name-resolver.ts";
import { lookUp } from "../../../src/wire/name-lookup.ts";
import { logService } from "../../../src/wire/protos.ts";
import { FakeNode } from "../../support/fake-node.ts";
import { eventually, turns, until } from "../../support/until.ts";

const OLD_IP = "127.0.0.2";
const NEW_IP = "127.0.0.1";
const hasOneLoopback = process.platform !== "linux" || process.env["LIKE_MACOS"] !== undefined;

afterEach(() => void vi.restoreAllMocks());

async function serve(nodeId: string, listen: string): Promise<number> {
  const service = await startService({ node: new FakeNode(nodeId), listen, version: "test" });
  onTestFinished(() => service.close());
  return Number(service.address.split(":")[1]);
}

/** Connects to a name that has the old address until `move` is called. */
function connectByName(port: number) {
  let address = OLD_IP;
  vi.spyOn(dns, "lookup").mockImplementation(async () => [{ address, family: 4 }] as never);
  const client = clientFollowingName(`n1.test:${port}`, credentials.createInsecure(), {
    "grpc.service_config_disable_resolution": 1,
    "grpc.enable_http_proxy": 0,
  });
  onTestFinished(() => client.close());
  const { signal } = new AbortController();
  const whoAnswers = (): Promise<string | undefined> =>
    callUnary(client, logService().Status, { cluster: false }, signal).then(
      ({ nodes }) => nodes[0]?.nodeId,
      () => undefined,
    );
  return { whoAnswers, move: () => (address = NEW_IP) };
}

describe("The name of a test container", () => {
  it("means what the system says, and otherwise loopback", async () => {
    const { signal } = new AbortController();
    const lookup = vi.spyOn(dns, "lookup").mockRejectedValue(new Error("ENOTFOUND"));
    expect(await lookUp("n1.a.testcontainers.localhost", signal)).toEqual([
      { address: "127.0.0.1", family: 4 },
    ]);
    // In Compose, this may name a peer that is down. Loopback would lead to the caller itself.
    await expect(lookUp("n1.localhost", signal)).rejects.toThrow("ENOTFOUND");
    const alias = [{ address: "172.18.0.2", family: 4 }];
    lookup.mockResolvedValue(alias as never);
    expect(await lookUp("n1.a.testcontainers.localhost", signal)).toEqual(alias);
  });
});

describe("A closed client", () => {
  it("withdraws the lookups that wait behind hanging ones", async () => {
    const hanging = Promise.withResolvers<never[]>();
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(() => hanging.promise as never);
    const options = { "grpc.enable_http_proxy": 0 };
    const clients = Array.from({ length: 40 }, (_, at) =>
      clientFollowingName(`n${at}.test:1`, credentials.createInsecure(), options),
    );
    for (const client of clients) client.getChannel().getConnectivityState(true);
    await until(() => lookup.mock.calls.length > 0);
    for (const client of clients) client.close();
    hanging.resolve([]);
    await turns(5);
    expect(lookup.mock.calls.length).toBeLessThan(clients.length);
  });
});

describe("A name whose lookup hangs", () => {
  it("does not hold up other names, however many callers ask for it", async () => {
    const hanging = Promise.withResolvers<never[]>();
    const found = [{ address: NEW_IP, family: 4 }];
    vi.spyOn(dns, "lookup").mockImplementation(
      async (host) => (host === "stopped.test" ? hanging.promise : found) as never,
    );
    onTestFinished(() => hanging.resolve([]));
    const ask = (host: string) => lookUp(host, new AbortController().signal);
    const first = new AbortController();
    const given = lookUp("stopped.test", first.signal);
    const others = Array.from({ length: 8 }, () => ask("stopped.test"));
    expect(await ask("n1.test")).toEqual(found);
    first.abort(new Error("given up"));
    await expect(given).rejects.toThrow("given up");
    hanging.resolve([]);
    expect(await Promise.all(others)).toEqual(others.map(() => []));
  });
});

describe.skipIf(hasOneLoopback)("A client that knows a node by its DNS name", () => {
  it("leaves an old address that refuses connections", async () => {
    const { whoAnswers, move } = connectByName(await serve("n1", `${NEW_IP}:0`));
    expect(await whoAnswers()).toBeUndefined();
    move();
    expect(await eventually("a node answers", whoAnswers)).toBe("n1");
  });

  it("leaves an old address that stays silent, and takes the waiting call along", async () => {
    const port = await serve("n1", `${NEW_IP}:0`);
    const silent = createServer().listen(port, OLD_IP);
    onTestFinished(() => void silent.close());
    await once(silent, "listening");
    const { whoAnswers, move } = connectByName(port);
    const waiting = whoAnswers();
    const [socket] = await once(silent, "connection");
    onTestFinished(() => void socket.destroy());
    move();
    expect(await waiting).toBe("n1");
  });

  it("leaves an old address that another node has taken", async () => {
    const port = await serve("n1", `${NEW_IP}:0`);
    await serve("n2", `${OLD_IP}:${port}`);
    const { whoAnswers, move } = connectByName(port);
    expect(await whoAnswers()).toBe("n2");
    move();
    await eventually("n1 answers", async () => (await whoAnswers()) === "n1");
  });
});
