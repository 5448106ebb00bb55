import { connect as connectHttp2 } from "node:http2";
import { createServer } from "node:net";
import { credentials, loadPackageDefinition } from "@grpc/grpc-js";
import { loadSync, type MessageTypeDefinition } from "@grpc/proto-loader";
import { service as healthService } from "grpc-health-check";
import { describe, expect, it } from "vitest";
import { LogIndex } from "../../src/common/brand.ts";
import { FatalError } from "../../src/common/errors.ts";
import { problemsOf } from "../../src/common/problems.ts";
import { startService } from "../../src/service/server.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { FakeNode } from "../support/fake-node.ts";
import { answerOf, RawLogClient } from "../support/raw-log-client.ts";
import { until } from "../support/until.ts";

describe("Status", () => {
  it("describes one node", async () => {
    await using cluster = await startFakeCluster(2);
    using log = new RawLogClient(cluster.addressOf("n2"));
    const { nodes } = answerOf(await log.call("Status", { cluster: false }));
    expect(nodes).toHaveLength(1);
    expect(nodes[0]).toMatchObject({
      nodeId: "n2",
      role: "follower",
      leaderId: "n1",
      term: 1,
      clientAddress: cluster.addressOf("n2"),
      version: "test",
      uptimeMs: 1234,
      error: "",
    });
  });

  it("describes all members; a stopped one is down, with the reason", async () => {
    await using cluster = await startFakeCluster(3);
    using log = new RawLogClient(cluster.addressOf("n2"));
    await cluster.services[2]?.close();
    const { nodes } = answerOf(await log.call("Status", { cluster: true }));
    expect(nodes.map(({ nodeId, role }) => `${nodeId} ${role}`)).toEqual([
      "n1 leader",
      "n2 follower",
      "n3 down",
    ]);
    expect(nodes[2]?.error).toMatch(/connect|refused|ECONNREFUSED/i);
  });

  it("does not wait for a member that accepts connections and never answers", async () => {
    const silent = createServer(() => undefined).listen(0, "127.0.0.1");
    await until(() => silent.listening);
    const bound = silent.address() as { port: number };
    const node = new FakeNode("n1");
    node.addresses.set("n2", `127.0.0.1:${bound.port}`);
    const heard = problemsOf({ processorShort: "it runs late" });
    node.problemsOfPeer = () => heard;
    const service = await startService({ node, listen: "127.0.0.1:0", version: "test" });
    using log = new RawLogClient(service.address);
    const { nodes } = answerOf(await log.call("Status", { cluster: true }));
    expect(nodes[1]).toMatchObject({ nodeId: "n2", role: "down" });
    expect(nodes[1]?.error).toContain("no answer within 1000 ms");
    expect(nodes[1]?.problems).toEqual(heard);
    await service.close();
    silent.close();
  });
});

describe("Status of snapshots", () => {
  it("has the newest snapshot and the transfers", async () => {
    await using cluster = await startFakeCluster(1);
    cluster.node("n1").maintenance.snapshot = {
      index: LogIndex(12),
      checkpoints: [],
      corrupt: [],
      transfers: [{ peer: "n3", direction: "sending", bytes: 61, totalBytes: 100 }],
    };
    using log = new RawLogClient(cluster.addressOf("n1"));
    const { nodes } = answerOf(await log.call("Status", { cluster: false }));
    expect(nodes[0]).toMatchObject({
      snapshotIndex: 12,
      transfers: [{ nodeId: "n3", direction: "sending", bytes: 61, totalBytes: 100 }],
    });
  });
});

describe("Health", () => {
  const check = (log: RawLogClient, service: string): Promise<unknown> => {
    const method = healthService["Check"] as unknown as {
      path: string;
      requestSerialize: (value: object) => Buffer;
      responseDeserialize: (bytes: Buffer) => { status: string };
    };
    return new Promise((resolve) => {
      log.client.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        { service },
        (failed, answer) => resolve(failed === null ? answer?.status : failed.code),
      );
    });
  };

  it("follows the node's health, for the server and for the log", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    expect(await check(log, "")).toBe("SERVING");
    expect(await check(log, "balsa.log.v1.Log")).toBe("SERVING");
    cluster.node("n1").healthy = false;
    cluster.node("n1").changed();
    expect(await check(log, "balsa.log.v1.Log")).toBe("NOT_SERVING");
    expect(await check(log, "another")).toBe(5);
  });

  it("knows every service of Balsa that reflection lists", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    const services = await servicesAt(cluster.addressOf("n1"));
    expect(services).toContain("balsa.log.v1.NamedLog");
    for (const service of services.filter((name) => name.startsWith("balsa."))) {
      expect(await check(log, service), service).toBe("SERVING");
    }
  });
});

describe("The port", () => {
  it("serves reflection of its services", async () => {
    await using cluster = await startFakeCluster(1);
    const address = cluster.addressOf("n1");
    const names = await servicesAt(address);
    for (const [name, method] of [
      ["balsa.log.v1.Log", "AppendStream"],
      ["balsa.admin.v1.Admin", "ChangeSettings"],
      ["grpc.health.v1.Health", "Watch"],
    ] as const) {
      expect(names).toContain(name);
      // This is the next request of grpcurl. The descriptor must name the methods.
      expect(JSON.stringify(await fileWith(address, name))).toContain(method);
    }
    expect(names.join()).not.toContain("balsa.raft");
  });

  it.each([
    ["grpc.health.v1.HealthListResponse", "StatusesEntry"],
    ["google.rpc.ErrorInfo", "MetadataEntry"],
  ])("reflects the map in %s with the type name that protobuf demands", async (symbol, entry) => {
    await using cluster = await startFakeCluster(1);
    expect(await fileWith(cluster.addressOf("n1"), symbol)).toMatchObject({
      messageType: expect.arrayContaining([
        expect.objectContaining({
          field: expect.arrayContaining([expect.objectContaining({ typeName: entry })]),
          nestedType: [expect.objectContaining({ name: entry, options: { mapEntry: true } })],
        }),
      ]),
    });
  });

  it("fails with one clear line when another program has it", async () => {
    await using cluster = await startFakeCluster(1);
    const listen = cluster.addressOf("n1");
    const node = new FakeNode("n9");
    const starting = startService({ node, listen, version: "test" });
    await expect(starting).rejects.toThrow(FatalError);
    await expect(startService({ node, listen, version: "test" })).rejects.toThrow(
      `cannot listen for clients on ${listen}`,
    );
    expect(node.listeners).toBe(0);
  });

  it("is on loopback when no host is given", async () => {
    const node = new FakeNode("n1");
    const service = await startService({ node, listen: ":0", version: "test" });
    expect(service.address).toMatch(/^127\.0\.0\.1:\d+$/);
    await service.close();
  });

  it("survives a client that sends invalid messages over HTTP/2", async () => {
    await using cluster = await startFakeCluster(1);
    const session = connectHttp2(`http://${cluster.addressOf("n1")}`);
    session.on("error", () => undefined);
    for (const body of [Buffer.alloc(5, 0xff), Buffer.from([0, 0, 0, 0, 9, 1]), Buffer.alloc(0)]) {
      const stream = session.request({
        ":method": "POST",
        ":path": "/balsa.log.v1.Log/Append",
        "content-type": "application/grpc",
        te: "trailers",
      });
      stream.on("error", () => undefined);
      const closed = new Promise((resolve) => stream.on("close", resolve));
      stream.resume();
      stream.end(body);
      await closed;
    }
    session.destroy();
    using log = new RawLogClient(cluster.addressOf("n1"));
    expect(answerOf(await log.call("Status", { cluster: false })).nodes).toHaveLength(1);
  });
});

interface ReflectionClient {
  ServerReflectionInfo(): {
    on(event: "data", listener: (answer: Reflected) => void): void;
    write(request: object): void;
    end(): void;
  };
  close(): void;
}

interface Reflected {
  readonly listServicesResponse: { readonly service: readonly { readonly name: string }[] };
  readonly fileDescriptorResponse: { readonly fileDescriptorProto: readonly [Buffer] };
}

async function reflect(address: string, request: object): Promise<Reflected> {
  const proto = "node_modules/@grpc/reflection/build/proto/grpc/reflection/v1/reflection.proto";
  const { grpc } = loadPackageDefinition(loadSync(proto)) as unknown as {
    grpc: {
      reflection: { v1: { ServerReflection: new (...args: unknown[]) => ReflectionClient } };
    };
  };
  const client = new grpc.reflection.v1.ServerReflection(address, credentials.createInsecure());
  const call = client.ServerReflectionInfo();
  const answer = new Promise<Reflected>((resolve) => call.on("data", resolve));
  call.write(request);
  return answer.finally(() => {
    call.end();
    client.close();
  });
}

async function servicesAt(address: string): Promise<readonly string[]> {
  const { listServicesResponse } = await reflect(address, { listServices: "" });
  return listServicesResponse.service.map(({ name }) => name);
}

/** The descriptor of the file that defines `symbol`. */
async function fileWith(address: string, symbol: string): Promise<object> {
  const { fileDescriptorResponse } = await reflect(address, { fileContainingSymbol: symbol });
  const codec = loadSync("google/protobuf/descriptor.proto")["google.protobuf.FileDescriptorProto"];
  const [file] = fileDescriptorResponse.fileDescriptorProto;
  return (codec as MessageTypeDefinition<object, object>).deserialize(file);
}
