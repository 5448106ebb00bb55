// @module-tag release-only
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { Client, credentials, type ServiceError } from "@grpc/grpc-js";
import {
  AbstractStartedContainer,
  GenericContainer,
  getContainerRuntimeClient,
  Network,
  PullPolicy,
  type StartedNetwork,
  Wait,
} from "testcontainers";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { freePorts } from "../../src/testing/chaos/free-ports.ts";
import { portOf } from "../../src/common/address.ts";
import {
  BalsaContainer,
  type StartedBalsaContainer,
} from "../../src/testing/testcontainers/index.ts";
import { Resources } from "../../src/testing/testcontainers/resources.ts";
import { buildImage, engineAnswers, IMAGE } from "../support/container-engine.ts";
import { eventually } from "../support/until.ts";

const PATIENTLY = { timeoutMs: 600_000 };
const NAME = `balsa-methods-${process.pid}`;

let folder: string;
let network: StartedNetwork;
let cluster: StartedBalsaContainer;
const logConsumer = vi.fn<(stream: Readable) => unknown>((stream) => stream.resume());
const shouldPull = vi.fn<() => boolean>(() => false);

const docker = (...words: readonly string[]) =>
  execFileSync("docker", words, { encoding: "utf8", stdio: "pipe" });
const archive = () => Readable.from(execFileSync("tar", ["-cf", "-", "-C", folder, "file"]));

function configured(): BalsaContainer {
  return new BalsaContainer(IMAGE)
    .withNodes(2)
    .withAddedCapabilities("NET_BIND_SERVICE")
    .withAutoCleanup(false)
    .withAutoRemove(false)
    .withBindMounts([{ source: join(folder, "file"), target: "/tmp/mounted", mode: "ro" }])
    .withCommand(["start"])
    .withCopyArchivesToContainer([{ tar: archive(), target: "/tmp" }])
    .withCopyContentToContainer([
      { content: Readable.from(Buffer.from("x\n")), target: "/tmp/content" },
    ])
    .withCopyDirectoriesToContainer([{ source: folder, target: "/tmp/folder" }])
    .withCopyFilesToContainer([{ source: join(folder, "file"), target: "/tmp/copy" }])
    .withCopyToContainerOptions({ noOverwriteDirNonDir: true })
    .withDefaultLogDriver()
    .withDroppedCapabilities("MKNOD")
    .withEntrypoint(["balsa"])
    .withEnvironment({ SHOP: "open" })
    .withExposedPorts(7101)
    .withExtraHosts([{ host: "shop", ipAddress: "127.0.0.1" }])
    .withHealthCheck({ test: ["CMD-SHELL", "true"], interval: 60_000 })
    .withHostname("raft")
    .withIpcMode("private")
    .withLabels({ shop: "open" })
    .withLogConsumer(logConsumer)
    .withName(NAME)
    .withNetwork(network)
    .withNetworkAliases("balsa")
    .withNetworkMode(network.getName())
    .withPlatform("linux")
    .withPullPolicy({ shouldPull })
    .withSecurityOpt("no-new-privileges")
    .withSharedMemorySize(2 ** 20)
    .withStartupTimeout(PATIENTLY.timeoutMs)
    .withTmpFs({ "/scratch": "rw" })
    .withUlimits({ core: { soft: 0, hard: 0 } })
    .withUser("1000")
    .withWaitStrategy(Wait.forLogMessage(/./))
    .withWorkingDir("/tmp");
}

/** Every one of these files must hold the line "x". */
async function expectFiles(node: string, ...paths: readonly string[]): Promise<void> {
  const script = 'for path; do read line <$path; echo "$path $line"; done';
  const { output } = await cluster.getContainer(node).exec(["sh", "-c", script, "sh", ...paths]);
  expect(output).toBe(paths.map((path) => `${path} x\n`).join(""));
}

async function useStarted(): Promise<void> {
  const { grpc, http } = cluster.addresses("n1");
  expect(cluster.getFirstMappedPort()).toBe(portOf(grpc));
  expect(cluster.getMappedPort(7101)).toBe(portOf(grpc));
  expect(cluster.getMappedPort(portOf(http))).toBe(portOf(http));
  expect(() => cluster.getMappedPort(80)).toThrow("cluster.addresses(node)");
  const metrics = await fetch(`http://${cluster.getHost()}:${cluster.getMappedPort(7301)}/metrics`);
  expect(await metrics.text()).toContain("balsa_");

  expect([cluster.getName(), cluster.getHostname()]).toEqual([`/${NAME}-n1`, "raft"]);
  expect(cluster.getLabels()).toMatchObject({ shop: "open" });
  expect(cluster.getNetworkNames()).toContain(network.getName());
  expect(cluster.getNetworkId(network.getName())).toBe(network.getId());
  expect(docker("inspect", cluster.getId())).toContain(
    `"IPAddress": "${cluster.getIpAddress(network.getName())}"`,
  );
  expect((await cluster.exec("env")).output).toContain("SHOP=open");
  await once(await cluster.logs(), "data");

  await cluster.copyArchiveToContainer(archive(), "/etc");
  await cluster.copyContentToContainer([{ content: "x\n", target: "/tmp/a" }]);
  await cluster.copyDirectoriesToContainer([{ source: folder, target: "/tmp/b" }]);
  await cluster.copyFilesToContainer([{ source: join(folder, "file"), target: "/tmp/c" }]);
  await expectFiles("n1", "/etc/file", "a", "b/file", "c");
  expect(await text(await cluster.copyArchiveFromContainer("/tmp/a"))).toContain("x\n");
  docker("rmi", "--no-prune", await cluster.commit({ repo: NAME, tag: "test" }));
}

/** The methods that neither `configured` nor `useStarted` calls. */
const OTHER_METHODS = {
  withOwnTests: ["constructor", "start", "stop", "restart", "withReuse"],
  // These go to the engine unchanged, and not every engine in a container allows them.
  passedOn: ["withPrivilegedMode", "withResourcesQuota"],
  private: [
    "isHelperContainer",
    "isReaper",
    "reuseOrStartContainer",
    "reuseContainer",
    "startContainer",
    "connectContainerToPortForwarder",
    "connectContainerToNetworks",
    "copyToCreatedContainer",
    "startCreatedContainer",
    "selectWaitStrategy",
    "hasExposedPort",
  ],
};

it("every method of Testcontainers is tried or classified", () => {
  const tried = configured.toString() + useStarted.toString();
  const others = [GenericContainer, AbstractStartedContainer]
    .flatMap(({ prototype }) => Object.getOwnPropertyNames(prototype))
    .filter((name) => !tried.includes(`.${name}(`));
  expect(new Set(others)).toEqual(new Set(Object.values(OTHER_METHODS).flat()));
});

describe.runIf(await engineAnswers())("a cluster with every option of Testcontainers", () => {
  beforeAll(async () => {
    await buildImage();
    folder = mkdtempSync(join(tmpdir(), "balsa-methods-"));
    writeFileSync(join(folder, "file"), "x\n");
    network = await new Network().start();
    cluster = await configured().start();
  });

  afterAll(async () => {
    await cluster?.close();
    docker("rm", "--force", "--volumes", `${NAME}-n1`, `${NAME}-n2`);
    await network.stop();
    rmSync(folder, { recursive: true });
  });

  it("gives the files to every node, also those from streams", async () => {
    for (const node of cluster.nodes) {
      await expectFiles(node, "mounted", "file", "content", "folder/file", "copy");
    }
  });

  it("pulls once for all nodes, and hands out the output of each", () => {
    expect(shouldPull).toHaveBeenCalledTimes(1);
    expect(logConsumer).toHaveBeenCalledTimes(2);
  });

  it("has the methods of a started container", useStarted);

  it("leads other containers to the leader without a name below localhost", async () => {
    expect(cluster.networkEndpoints.join()).not.toContain("localhost");
    for (const ask of [leaderInStatus, leaderInStream]) {
      const [named, leader] = await eventually("a follower that names the leader", async () => {
        const found = await cluster.leader(PATIENTLY);
        const answer = await ask(found === "n1" ? "n2" : "n1");
        return answer === undefined ? undefined : ([answer, found] as const);
      });
      expect(named).toBe(cluster.networkAddresses(leader).grpc);
    }
  });

  it("takes an append by HTTP at each node, under its name in the network", async () => {
    for (const node of cluster.nodes) {
      await eventually("an append", async () => (await statusOfAppend(node)) === 200);
    }
  });

  it("knows that a node's container has restarted", async () => {
    await cluster.getContainer("n2").restart();
    expect(cluster.isRunning("n2")).toBe(true);
    await cluster.caughtUp(PATIENTLY);
  });

  it("says why a node whose container was removed cannot restart", async () => {
    await cluster.getContainer("n2").stop({ remove: true });
    await expect(cluster.restart("n2")).rejects.toThrow("the container of n2 is removed");
  });

  it("keeps its stopped containers, as withAutoRemove asks", async () => {
    await cluster.pause("n1");
    const stopped = await cluster.stop();
    expect(await text(await stopped.copyArchiveFromContainer("/tmp/copy"))).toContain("x\n");
    expect(docker("inspect", "--format={{.State.Running}}", stopped.getId())).toBe("false\n");
  });
});

describe.runIf(await engineAnswers())("a job that shares its engine", () => {
  it("avoids the ports of another job's cluster, even if nothing listens on them", async () => {
    const engine = await getContainerRuntimeClient();
    // These are more than a slice has, so the next ports of this process are among them.
    const taken = await freePorts(198);
    const other = await engine.network.create({
      Name: NAME,
      Labels: { "balsa.ports": taken.join() },
    });
    onTestFinished(() => engine.network.remove(other));

    const ports = await new Resources(engine, false).reservePorts(99);
    expect(ports.filter((port) => taken.includes(port))).toEqual([]);
  });

  it("starts on other ports if the engine cannot bind one", async () => {
    const ports = await freePorts(3);
    const other = createServer().listen(ports[0], "127.0.0.1");
    onTestFinished(() => void other.close());
    vi.spyOn(Resources.prototype, "reservePorts").mockResolvedValueOnce(ports);

    await buildImage();
    await using started = await new BalsaContainer(IMAGE)
      .withPullPolicy(PullPolicy.neverPull())
      .withStartupTimeout(PATIENTLY.timeoutMs)
      .start();
    expect(started.getFirstMappedPort()).not.toBe(ports[0]);
  });

  it("pulls no missing image if the policy says never", async () => {
    const { image } = await getContainerRuntimeClient();
    using pull = vi.spyOn(image, "pull").mockResolvedValue();
    const template = new BalsaContainer("balsa:missing").withPullPolicy(PullPolicy.neverPull());

    await expect(template.start()).rejects.toHaveProperty(
      "hint",
      expect.stringContaining("pull policy"),
    );
    expect(pull).not.toHaveBeenCalled();
  });
});

async function statusOfAppend(node: string): Promise<number | undefined> {
  const headers = { host: cluster.networkAddresses(node).http };
  const post = request(`http://${cluster.addresses(node).http}/records`, {
    method: "POST",
    headers,
  });
  const [response] = (await once(post.end("x"), "response")) as [IncomingMessage];
  return response.resume().statusCode;
}

/** Sends one message to a follower, under the name that another container would dial. */
function hintOf(node: string, method: string, hex: string): Promise<string | undefined> {
  const options = { "grpc.default_authority": cluster.networkAddresses(node).grpc };
  const client = new Client(cluster.addresses(node).grpc, credentials.createInsecure(), options);
  onTestFinished(() => client.close());

  const same = (bytes: Buffer) => bytes;
  const call = client.makeBidiStreamRequest(`/balsa.log.v1.Log/${method}`, same, same);
  return text(call.end(Buffer.from(hex, "hex"))).then(
    () => undefined,
    ({ metadata }: ServiceError) => metadata.get("balsa-leader")[0]?.toString(),
  );
}

/** The message has one record with the value "x". */
const leaderInStatus = (node: string) => hintOf(node, "Append", "0a050a03120178");
/** The message opens producer 1. */
const leaderInStream = (node: string) => hintOf(node, "AppendStream", "0a020801");
