import { describe, expect, it, onTestFinished, vi } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { MAX_EXTENSION_MS } from "../../../src/common/platform.ts";
import { Scope } from "../../../src/common/scope.ts";
import { systemScheduler } from "../../../src/common/system-platform.ts";
import { NodeConnections } from "../../../src/wire/grpc/calls.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { killed, startFaultRig } from "../fault-rig.ts";

describe("A node that answers everything late", () => {
  it("does not pass for a slow link", async () => {
    await using cluster = await startFakeCluster(1);
    await using link = await TcpProxy.start(cluster.addressOf("n1"));
    link.bytesPerSecond = 1e9;
    link.delayMs = 60;
    const connections = new NodeConnections();
    using _ = { [Symbol.dispose]: () => connections.close() };
    const channel = connections.channel(link.address);
    const { signal } = new AbortController();
    const ask = () => channel.unary("Status", { cluster: false, brief: true }, signal);
    for (let round = 0; round < 6; round++) await Promise.all([ask(), ask(), ask()]);
    expect(connections.sinceCongested()).toBe(Infinity);
  });
});

describe("On a link that other calls keep full", () => {
  async function congested() {
    const rig = await startFaultRig();
    const { host, connect } = rig.caller("n1", "n2", "n3");
    // Like a real network, this one knows only the links to nodes.
    const sinceCongested = (address = "n1") => (/^n\d/.test(address) ? 0 : Infinity);
    const network = Object.assign(host.openNetwork(), { sinceCongested });
    host.openNetwork = () => network;
    return { ...rig, host, client: await rig.cluster.result(connect()) };
  }

  it("calls that find no leader end at their default limit", async () => {
    const { client, cluster, host, simulation } = await congested();
    for (const nodeId of ["n1", "n2"]) killed(simulation, cluster.host(nodeId));
    const log = client.log("orders");
    const calls = [
      log.offsets(),
      log.admin.roll(),
      log.admin.segments(),
      log.producer().append("v"),
    ];
    const startedMs = host.clock.nowMs();
    const results = await cluster.result(Promise.allSettled(calls));
    expect(results).toMatchObject(calls.map(() => ({ reason: expect.any(LogError) })));
    expect(host.clock.nowMs() - startedMs).toBeLessThan(32_000);
  });

  it("a limit is extended, and still ends", () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const scope = new Scope().limit(systemScheduler, 1000, () => 0);
    vi.advanceTimersByTime(999 + MAX_EXTENSION_MS);
    expect(scope.error).toBeUndefined();
    vi.advanceTimersByTime(1);
    expect(scope.error?.code).toBe("TIMEOUT");
  });
});
