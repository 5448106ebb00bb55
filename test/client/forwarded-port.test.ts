import { afterEach, describe, expect, it, vi } from "vitest";
import { requireReachable } from "../../src/cli/connection/reachability.ts";
import { reportOf } from "../../src/cli/failure.ts";
import { LogError } from "../../src/common/errors.ts";
import { connect } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { TcpProxy } from "../support/tcp-proxy.ts";
import { withinSomeLimit } from "../support/until.ts";

afterEach(() => vi.unstubAllEnvs());

/** An address at which nothing listens any more. */
async function closedPort(): Promise<string> {
  await using proxy = await TcpProxy.start("");
  return proxy.address;
}

describe("A client that reaches only a follower", () => {
  it("names the leader's advertised address as the cause", async () => {
    await using cluster = await startFakeCluster(2);
    const hidden = await closedPort();
    cluster.node("n2").addresses.set("n1", hidden);
    await using client = await connect(cluster.addressOf("n2"));
    const expected = {
      code: "UNAVAILABLE",
      outcome: "failed",
      message: expect.stringContaining(`the leader advertises ${hidden}, which cannot be reached`),
      hint: expect.stringContaining("advertise.client"),
    };
    await withinSomeLimit(async (timeoutMs) => {
      const append = client.producer().append({ value: "a" }, { timeoutMs });
      await expect(append).rejects.toMatchObject(expected);
    });
  });

  it("says so when all nodes advertise the address of one balancer", async () => {
    await using cluster = await startFakeCluster(2);
    await using balancer = await TcpProxy.start(cluster.addressOf("n2"));
    cluster.node("n2").addresses.set("n1", balancer.address);
    await using client = await connect({ endpoints: balancer.address, retry: false });
    await expect(client.producer().append({ value: "a" })).rejects.toMatchObject({
      message: `the leader advertises ${balancer.address}, but another node answers there`,
      hint: expect.stringContaining("one port for each node"),
    });
  });
});

describe("A proxy in the environment", () => {
  it.each(["http_proxy", "https_proxy", "grpc_proxy"])(
    "is not used for loopback: %s",
    async (name) => {
      await using cluster = await startFakeCluster(1);
      await using proxy = await TcpProxy.start(await closedPort());
      vi.stubEnv(name, `http://${proxy.address}`);
      for (const host of ["127.0.0.1", "localhost"]) {
        await using client = await connect(cluster.addressOf("n1").replace("127.0.0.1", host));
        expect(await client.offsets()).toMatchObject({ highWatermark: 0 });
      }
      await requireReachable([cluster.addressOf("n1")]);
      expect(proxy.connections).toBe(0);
    },
  );

  it("takes the place of the node in the first check of a command", async () => {
    await using proxy = await TcpProxy.start(await closedPort());
    vi.stubEnv("grpc_proxy", `http://${proxy.address}`);
    await requireReachable(["n1.invalid:7101"]);
    const closed = await closedPort();
    vi.stubEnv("grpc_proxy", `http://${closed}`);
    await expect(requireReachable(["n1.invalid:7101"])).rejects.toThrow(
      `cannot connect to n1.invalid:7101 through the proxy ${closed}: connection refused`,
    );
  });
});

describe("The hint that asks whether the cluster is up", () => {
  it("is given when nothing listens, but not when a connection breaks", async () => {
    const asks = expect.stringContaining("is the cluster up");
    const asksNot = expect.not.stringContaining("is the cluster up");
    await expect(connect(await closedPort())).rejects.toMatchObject({ hint: asks });
    await using broken = await TcpProxy.start("");
    broken.cut();
    await expect(connect(broken.address)).rejects.toMatchObject({ hint: asksNot });
    expect(reportOf(new LogError("UNAVAILABLE", "a:1: connection refused")).hint).toEqual(asks);
    expect(reportOf(new LogError("UNAVAILABLE", "Connection dropped")).hint).toEqual(asksNot);
  });
});
