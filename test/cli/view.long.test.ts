import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import type { SceneRecord, StructurePicture } from "../../src/common/scene/scene.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { eventually } from "../support/until.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

/** A stand-in for the page, which receives the scene and makes the page's requests. */
class Page implements AsyncDisposable {
  readonly history = new SceneHistory();
  readonly #address: URL;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #closing = new AbortController();
  readonly #reading: Promise<void>;

  constructor(printed: string) {
    this.#address = new URL(printed);
    const [, token = ""] = /token=(\S+)/.exec(this.#address.hash) ?? [];
    this.#headers = { authorization: `Bearer ${token}` };
    this.#reading = this.#read().catch(() => undefined);
  }

  now(node: string) {
    return this.history.at(node, Number.POSITIVE_INFINITY);
  }

  get leader(): string | undefined {
    return this.history.nodes.find((node) => this.now(node)?.ready === true);
  }

  async post(path: string, body: object): Promise<Response> {
    const url = new URL(path, this.#address);
    const options = { method: "POST", headers: this.#headers, body: JSON.stringify(body) };
    return fetch(url, options);
  }

  async #read(): Promise<void> {
    const { signal } = this.#closing;
    const url = new URL("scene", this.#address);
    const { body } = await fetch(url, { headers: this.#headers, signal });
    let rest = "";
    for await (const chunk of body ?? []) {
      const lines = `${rest}${Buffer.from(chunk).toString()}`.split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) {
        if (!line.startsWith('{"balsaScene')) this.history.add(JSON.parse(line) as SceneRecord);
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#reading;
  }
}

/** Takes snapshots beside a user's log that has partitions and the name of the demo log. */
async function takeSnapshots(page: Page, cluster: TemporaryCluster): Promise<void> {
  const run = async (words: string) => {
    const { code, stderr, stdout } = await cluster.balsa([...words.split(" "), "--timeout", "4m"]);
    expect(code, stderr).toBe(0);
    return stdout.toString();
  };
  const click = async (path: string) => (await page.post(path, {})).json();
  await run("log create snapshot-demo --partitions 2");
  await run("append --log snapshot-demo@1 mine");
  const settings = await run("config get --log snapshot-demo");
  expect(settings).toContain("cleanup.policy");
  const empty = { text: expect.stringContaining("holds no record"), freesNothing: true };
  expect(await click("snapshot?log=snapshot-demo")).toEqual(empty);
  expect(await click("snapshot?log=snapshot-demo@1")).toEqual({
    text: expect.stringMatching(/^n\d deleted nothing from the log snapshot-demo@1, [^.\n]*\.$/),
    freesNothing: true,
  });
  const demo = { log: "snapshot-demo-2" };
  expect(await Promise.all([click("demo-log"), click("demo-log")])).toEqual([demo, demo]);
  expect(await click("demo-log")).toEqual(demo);
  expect(await click("snapshot?log=snapshot-demo-2")).toMatchObject({ freesNothing: false });
  expect(await click("snapshot?log=snapshot-demo")).toEqual(empty);
  expect(await run("config get --log snapshot-demo")).toBe(settings);
}

/** The page sends the second value after the user has agreed to its question. */
async function lowerRetention(page: Page, cluster: TemporaryCluster): Promise<void> {
  await cluster.balsa(["append"], { input: `${"x".repeat(100_000)}\n`.repeat(12) });
  const set = (value: string) =>
    eventually("an answer of the leader", async () => {
      const answer = await page.post("act", { verb: "set", value });
      return answer.status <= 400 && { status: answer.status, text: await answer.text() };
    });

  expect((await set("retentionBytes:9000000")).status).toBe(200);
  expect((await set("retentionBytes:1048576")).text).toContain("would at once delete");
  expect((await set("retentionBytes:1048576:confirmed")).status).toBe(200);
}

describe("the page without a running cluster", () => {
  it("opens with the sandbox, unless the user has named a cluster", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    const viewer = cluster.start("view", "--listen", "127.0.0.1:0");
    await viewer.says("no cluster runs");
    await viewer.says("Ctrl-C");
    const address = viewer.stdoutBytes.toString().trim();
    expect(new URL(address).hash).toMatch(/^#seed=1&/);
    expect(await (await fetch(address)).text()).toContain("<title>");

    // The button Live says what is missing.
    const { hash, origin } = new URL(address);
    const headers = { authorization: `Bearer ${new URLSearchParams(hash).get("token")}` };
    const scene = await fetch(`${origin}/scene?after=`, { headers });
    expect(await scene.text()).toMatch(/no node answers .*balsa cluster up/);

    const named = await cluster.balsa(["view", "--endpoints", `127.0.0.1:${cluster.ports[3]}`]);
    expect(named).toMatchObject({ code: 2, stderr: expect.stringContaining("cannot connect") });
  });
});

describe("the page of a running cluster", () => {
  it("follows the nodes, acts on them, and explains the bytes of their files", async () => {
    await using cluster = await TemporaryCluster.create();
    const supervisor = await cluster.up();
    const { stdout } = await cluster.balsa(["view"]);
    expect(supervisor.output).toContain(stdout.toString().trim());
    await using page = new Page(stdout.toString());
    await eventually("a leader on the page", () => page.leader);

    expect((await page.post("act", { verb: "append" })).status).toBe(200);
    await eventually("three appends", () => page.history.appends.length === 3);
    const [first] = page.history.appends;
    expect(first).toMatchObject({ outcome: "acknowledged" });
    // A busy machine may cause an election at any time.
    await eventually(`the election of ${first?.to}, which got the append`, () =>
      page.history.events.some(({ event, node }) => event === "election.won" && node === first?.to),
    );
    const index = first?.index ?? 0;
    await eventually("the entry on all nodes", () =>
      page.history.nodes.every((node) => (page.now(node)?.durableIndex ?? 0) >= index),
    );
    const leader = await eventually("a leader on the page", () => page.leader);
    const file = page.now(leader)?.segments?.[0]?.file;
    const answer = await page.post("inspect", { node: leader, file, index });
    const structures = (await answer.json()) as readonly StructurePicture[];
    expect(structures[0]).toMatchObject({ kind: "frame", index });

    // A picture of the past offers to start a node that runs by now.
    const processes = () => cluster.file().nodes.map(({ process }) => process?.pid);
    const before = processes();
    expect((await page.post("act", { verb: "start", node: leader })).status).toBe(200);
    expect(processes()).toEqual(before);

    expect((await page.post("act", { verb: "kill", node: leader })).status).toBe(200);
    await eventually("the killed node", () => page.now(leader)?.process === "down");
    await eventually("another leader", () => page.leader !== undefined && page.leader !== leader);
    expect(page.history.events.map(({ event }) => event)).toContain("world.kill");
    await takeSnapshots(page, cluster);
    await lowerRetention(page, cluster);
    expect((await page.post("act", { verb: "start", node: leader })).status).toBe(200);
    await eventually("all nodes", () => page.now(leader)?.process === "up");
  });

  // The page must not append with a node's certificate, because no node accepts that.
  it("appends as a client where the nodes use TLS", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.secure();
    await cluster.up();
    const { stdout } = await cluster.balsa(["view"]);
    await using page = new Page(stdout.toString());
    await eventually("a leader on the page", () => page.leader);
    expect((await page.post("act", { verb: "append" })).status).toBe(200);
    await eventually("three appends", () => page.history.appends.length === 3);
    expect(page.history.appends[0]).toMatchObject({ outcome: "acknowledged" });
    expect((await page.post("snapshot", {})).status).toBe(200);
  });

  it("is read-only for a cluster that is not local, and records what it sees", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.up();
    const endpoints = cluster.file().endpoints.join();
    const viewer = cluster.start("view", "--endpoints", endpoints);
    await viewer.says("Ctrl-C");
    await using page = new Page(viewer.stdoutBytes.toString());
    const leader = await eventually("a leader on the page", () => page.leader);
    const refused = await page.post("act", { verb: "kill", node: leader });
    expect(refused.status).toBe(403);
    for (const path of ["snapshot", "demo-log"]) {
      expect((await page.post(path, {})).status).toBe(403);
    }
    expect(await (await page.post("queues", {})).json()).toEqual({ queues: [], mayChange: false });
    expect((await page.post("change-queue", { verb: "pause", queue: 1 })).status).toBe(403);
    // The first entry of a leader has no records, but it has bytes to show.
    await eventually("a committed entry", () => (page.now(leader)?.commitIndex ?? 0) > 0);
    const file = page.now(leader)?.segments?.[0]?.file;
    const answer = await page.post("inspect", { node: leader, file, index: 1 });
    const [frame] = (await answer.json()) as readonly StructurePicture[];
    expect(frame).toMatchObject({ kind: "frame", file, position: 0, index: 1 });
    expect(frame?.fields.find(({ name }) => name === "type")?.value).toBe("2 (noop)");

    const recorded = await cluster.balsa(["trace", "--out", "scene.ndjson"]);
    expect(recorded.code).toBe(0);
    const lines = readFileSync(cluster.path("scene.ndjson"), "utf8").trimEnd().split("\n");
    expect(JSON.parse(lines[0] ?? "")).toMatchObject({ balsaScene: 1, isLive: false });
    expect(lines.join("")).toContain('"election.won"');
  });
});
