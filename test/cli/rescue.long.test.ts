import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import type { Finished, RunningBalsa } from "./run-balsa.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await TemporaryCluster.create();
});
afterAll(() => cluster[Symbol.asyncDispose]());

const peerOf = (at: number) => `127.0.0.1:${cluster.ports[at]}`;
const clientOf = (at: number) => `127.0.0.1:${cluster.ports[3 + at]}`;

/** Runs a command against only these nodes. */
function at(nodes: readonly number[], words: readonly string[], input = ""): Promise<Finished> {
  const env = { BALSA_ENDPOINTS: nodes.map(clientOf).join(",") };
  return cluster.balsa(words, { env, input });
}

async function succeed(...call: Parameters<typeof at>): Promise<string> {
  const { code, stderr, stdout } = await at(...call);
  expect(code, stderr).toBe(0);
  return stdout.toString();
}

const start = (node: string) => cluster.start("start", "--config", `cluster/${node}.yaml`);

async function kill({ child, finished }: RunningBalsa): Promise<void> {
  child.kill("SIGKILL");
  await finished;
}

const numbers = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, n) => `${from + n}\n`).join("");

const records = (nodes: readonly number[]) => succeed(nodes, ["tail", "-o", "start", "-e"]);

/** Returns the bytes of every file in a directory, except the files of the lock. */
function bytesIn(directory: string): Record<string, string> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true });
  const paths = files
    .filter((file) => file.isFile() && !file.name.startsWith("LOCK"))
    .map((file) => join(file.parentPath, file.name));
  return Object.fromEntries(paths.map((path) => [path, readFileSync(path).toString("base64")]));
}

describe("a cluster that lost two of three disks", () => {
  it("continues from the third disk, and accepts two new nodes", async () => {
    const old = ["n1", "n2", "n3"].map(start);
    await succeed([0, 1, 2], ["wait"]);
    await succeed([0, 1, 2], ["append", "-q"], numbers(0, 3000));
    // A read does not show that the records are on the disk of n1.
    await succeed([0, 1, 2], ["wait", "--for", "caught-up", "--timeout", "4m"]);
    expect(await records([0])).toBe(numbers(0, 3000));
    const inUse = await cluster.balsa(["rescue", "data/n1", "--dry-run"]);
    expect(inUse).toMatchObject({ code: 6 });
    for (const node of old) await kill(node);
    for (const node of ["n2", "n3"]) {
      renameSync(cluster.path("data", node), cluster.path(`lost-${node}`));
    }

    const before = bytesIn(cluster.path("data/n1"));
    const plan = await cluster.balsa(["rescue", "data/n1"]);
    expect(plan).toMatchObject({ code: 3 });
    expect(plan.stdout.toString()).toContain("with all records before offset 3000");
    const [, command = ""] = /balsa (rescue data\/n1 --cluster \w+)/.exec(plan.stderr) ?? [];
    const other = await cluster.balsa(["rescue", "data/n1", "--cluster", "0123456789"]);
    expect(other).toMatchObject({ code: 3 });
    expect(bytesIn(cluster.path("data/n1"))).toEqual(before);
    expect(await cluster.balsa(command.split(" "))).toMatchObject({ code: 0 });

    const n1 = start("n1");
    await succeed([0], ["wait"]);
    await succeed([0], ["append", "-q"], numbers(3000, 3100));
    // A lost disk is found again.
    renameSync(cluster.path("lost-n2"), cluster.path("data/n2"));
    const lost = start("n2");
    await eventually("n2 learns it", async () =>
      (await at([1], ["status"])).stdout.includes("n1 refuses this node"),
    );
    await kill(lost);
    renameSync(cluster.path("data/n2"), cluster.path("lost-n2"));

    for (const node of [1, 2]) {
      const name = `n${node + 1}`;
      start(name);
      await succeed([0], ["members", "add", name, peerOf(node), "--auto-promote"]);
      await eventually(`all know that ${name} is a voter`, async () => {
        const { stdout } = await at([node], ["members", "list", "--json"]);
        return stdout.toString().match(/"role": "voter"/g)?.length === node + 1;
      });
    }
    await kill(n1);
    await succeed([1, 2], ["wait"]);
    await succeed([1, 2], ["append", "-q"], numbers(3100, 3200));
    expect(await records([1, 2])).toBe(numbers(0, 3200));
  });

  it("can be backed up and restored, and its log does not name the old members", async () => {
    await succeed([1, 2], ["backup", "create", "store"]);
    await succeed([1, 2], ["restore", "store", "--data-dir", "restored", "--nodes", "m1"]);
    const where = ["--node-id", "m1", "--data-dir", "restored/m1", "--listen-client", clientOf(0)];
    cluster.start("start", ...where);
    await succeed([0], ["wait"]);
    expect(await records([0])).toBe(numbers(0, 3200));
  });
});
