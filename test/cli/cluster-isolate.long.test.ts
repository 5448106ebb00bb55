import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { CHANGES_VARIABLE, type PeerProxy } from "../../src/server/peer-proxies.ts";
import { eventually } from "../support/until.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

/** Runs a command that must succeed, and returns its output. */
async function run(cluster: TemporaryCluster, line: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.balsa(line.split(" "));
  expect(code, `${line}: ${stderr}`).toBe(0);
  return stdout.toString();
}

/** Sends a request as the page at `address` does. */
function asPage(address: string, path: string, request: RequestInit = {}): Promise<Response> {
  const { origin, hash } = new URL(address);
  const headers = { authorization: `Bearer ${new URLSearchParams(hash).get("token")}` };
  return fetch(`${origin}${path}`, { ...request, headers });
}

/** Reads the page's event stream for the log `orders` until it contains `text`. */
async function sceneUntil(address: string, text: string): Promise<string> {
  const { body } = await asPage(address, "/scene?log=orders");
  let scene = "";
  for await (const piece of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    scene += piece;
    if (scene.includes(text)) break;
  }
  return scene;
}

function proxiesOf(cluster: TemporaryCluster): readonly PeerProxy[] {
  return JSON.parse(readFileSync(cluster.path("data/proxies.json"), "utf8"));
}

describe("balsa cluster isolate", () => {
  it("moves only the cut links to proxies under --faults, and restarts no node", async () => {
    await using cluster = await TemporaryCluster.create();
    await run(cluster, "cluster up -d --faults");
    await run(cluster, "append apple --timeout 4m");
    expect(proxiesOf(cluster)).toEqual([]);
    await run(cluster, "cluster isolate leader");
    const old = cluster.file().nodes.find(({ isolated }) => isolated)?.name;
    const links = proxiesOf(cluster).map(({ from, to }) => [from, to]);
    expect(links).toEqual(Array(4).fill(expect.arrayContaining([old])));

    // The others elect a leader only if the old one has given up its open connections.
    await run(cluster, "cluster resume leader");
    await run(cluster, "append banana --timeout 4m");
    const tail = `tail -o start -e --from-node ${old}`;
    expect(await run(cluster, tail)).not.toContain("banana");

    await run(cluster, "cluster heal");
    expect(proxiesOf(cluster)).toEqual([]);
    await run(cluster, "wait --for caught-up --timeout 4m");
    expect(await run(cluster, tail)).toBe("apple\nbanana\n");
    expect(cluster.file().nodes.map(({ starts }) => starts)).toEqual([1, 1, 1]);

    // The command waits for a slow node, because that node still uses its direct link.
    const slow = Number(cluster.file().nodes[0]?.process?.pid);
    process.kill(slow, "SIGSTOP");
    const isolating = cluster.start("cluster", "isolate", "n2");
    await eventually("the list has the cuts", () => proxiesOf(cluster).length > 0);
    await run(cluster, "cluster status");
    expect(cluster.file().nodes.some(({ isolated }) => isolated)).toBe(false);
    process.kill(slow, "SIGCONT");
    expect((await isolating.finished).code).toBe(0);

    // This node keeps its connections, because it learns of no change.
    await run(cluster, "cluster heal");
    const lines = readFileSync(cluster.path("Procfile"), "utf8");
    writeFileSync(cluster.path("Procfile"), lines.replace("n3:", `n3: ${CHANGES_VARIABLE}=`));
    await run(cluster, "cluster restart n3");
    await run(cluster, "wait --for caught-up --timeout 4m");
    const { stderr } = await cluster.balsa(["cluster", "isolate", "n2"]);
    expect(stderr).toContain("n3 cannot switch its links, so no node was isolated");
    expect(proxiesOf(cluster)).toEqual([]);
  });

  it("leaves a majority up without a leader, which the status says", async () => {
    await using cluster = await TemporaryCluster.create();
    await run(cluster, "cluster up -d --proxies");
    await run(cluster, "cluster kill n3");
    await run(cluster, "cluster isolate n1");

    let stderr = "";
    await eventually("two nodes are up, and none leads", async () => {
      const status = await cluster.balsa(["status"]);
      stderr = status.stderr;
      return status.stdout.includes("LEADER none  UP 2/3");
    });
    expect(stderr).toContain("no node leads\n  a majority is up (n1 and n2), but");
  });

  it("cuts off a log's leader until healed, and the data starts without proxies", async () => {
    await using cluster = await TemporaryCluster.create();
    const { page } = JSON.parse(await run(cluster, "cluster up -d --proxies --json"));
    await run(cluster, "log create orders");
    const said = await run(cluster, "cluster isolate leader --log orders");
    const old = cluster.file().nodes.find(({ isolated }) => isolated)?.name;
    expect(said).toContain(`the leader of log orders: ${old}\n${old} is isolated`);
    expect(await sceneUntil(page, `"${old}>`)).toContain('"kind":"links"');

    // The other nodes elect a new leader only if the old one is really cut off.
    const next = await run(cluster, "cluster resume leader --log orders");
    expect(next).toMatch(new RegExp(`the leader of log orders: (?!${old})n`));
    await run(cluster, "append apple --log orders");
    expect(await run(cluster, `cluster restart ${old}`)).toContain("stays isolated");
    expect(await run(cluster, "cluster status")).toMatch(new RegExp(`${old} +running.*isolated`));
    const rolling = await cluster.balsa(["cluster", "restart", "--rolling"]);
    expect(rolling.stderr).toContain(`${old} is isolated and cannot catch up`);

    expect(await run(cluster, "cluster heal")).toBe(`${old} is no longer isolated\n`);
    for (const action of [{ verb: "isolate", node: old }, { verb: "reconnect" }]) {
      const answer = await asPage(page, "/act", { method: "POST", body: JSON.stringify(action) });
      expect(await answer.json()).toEqual({});
    }
    await run(cluster, "wait --for healthy");
    const proxies = proxiesOf(cluster);
    const members = await run(cluster, "members list");
    expect(proxies).toHaveLength(6);
    for (const { peer } of proxies) expect(members).toContain(peer);

    await run(cluster, "cluster down");
    await cluster.up();
    expect(await run(cluster, "tail -o start -e --log orders")).toBe("apple\n");
    const { stderr } = await cluster.balsa(["cluster", "isolate", "leader"]);
    expect(stderr).toMatch(/`balsa cluster up --faults`.*`npm start`/s);
  });

  it("says that another tool runs the nodes, as the other commands do", async () => {
    await using cluster = await TemporaryCluster.create();
    const node = cluster.start("start", "--config", "cluster/n1.yaml");
    await node.says("serves clients");
    for (const line of ["isolate leader", "down", "up"]) {
      const { stderr } = await cluster.balsa(["cluster", ...line.split(" ")]);
      expect(stderr).toContain(`honcho, runs the nodes here: n1 is process ${node.child.pid}`);
    }
  });
});
