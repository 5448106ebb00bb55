import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Finished } from "./run-balsa.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

interface MadeBackup {
  readonly id: string;
  readonly nodeId: string;
  readonly files: number;
  readonly newBytes: number;
  readonly end: { readonly offset: number };
}

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await TemporaryCluster.create();
  cluster.keepLeader();
});
afterAll(() => cluster[Symbol.asyncDispose]());

async function succeed(words: readonly string[], input?: string): Promise<Finished> {
  const finished = await cluster.balsa(words, input === undefined ? {} : { input });
  expect(finished.code, finished.stderr).toBe(0);
  return finished;
}

async function jsonOf<T>(words: readonly string[]): Promise<T> {
  return JSON.parse((await succeed([...words, "--json"])).stdout.toString()) as T;
}

/** Returns all records with offset, time and key. */
async function records(): Promise<readonly string[]> {
  const { stdout } = await succeed(["tail", "-o", "start", "-e", "-f", "%o %T %k %v\\n"]);
  return stdout.toString().split("\n").slice(0, -1);
}

function batchOf(count: number, name: string): string {
  return Array.from({ length: count }, (_, at) => `${name}${at}:${"x".repeat(100)}\n`).join("");
}

describe("a cluster that is backed up while clients append", () => {
  it("comes back with the same records at the same offsets after all disks are lost", async () => {
    const first = await cluster.up();
    await succeed(["append", "-q", "-K", ":"], batchOf(3_000, "a"));
    const appending = cluster.start("append", "-q", "-K", ":");
    appending.child.stdin?.write(batchOf(2_000, "b"));
    const one = await jsonOf<MadeBackup>(["backup", "create", "store"]);
    expect(one.end.offset).toBeGreaterThanOrEqual(3_000);
    expect(one.nodeId).not.toBe((await jsonOf<{ leader: string }>(["status"])).leader);
    appending.child.stdin?.end(batchOf(2_000, "c"));
    expect((await appending.finished).code).toBe(0);
    const two = await jsonOf<MadeBackup>(["backup", "create", "store"]);
    expect(two.end.offset).toBe(7_000);
    const list = readFileSync(cluster.path("store", `${two.id}.backup`), "utf8");
    expect(list).toMatch(/"clusterTime": \d{13},/);
    expect(two.files).toBeGreaterThan(one.files);
    expect(two.newBytes).toBeLessThan(one.newBytes + two.newBytes);
    const files = cluster.path("store", "files");
    for (const name of readdirSync(files)) {
      expect(statSync(join(files, name)).mode & 0o777).toBe(0o600);
    }
    const before = await records();
    expect(before).toHaveLength(7_000);

    first.child.kill("SIGINT");
    await first.finished;
    renameSync(cluster.path("data"), cluster.path("lost"));
    await succeed(["restore", "store", "--data-dir", "data"]);
    const nodes = ["n1", "n2", "n3"].map((id) => `data/${id}`);
    await succeed(["verify", ...nodes]);
    const second = await cluster.up();
    expect(await records()).toEqual(before);
    await succeed(["append", "after"]);
    expect((await records()).at(-1)).toMatch(/^7000 \S+ {2}after$/);
    // The sealed segments are the old ones, byte for byte.
    for (const name of readdirSync(cluster.path("lost", "n1", "log")).slice(0, 4)) {
      if (name.endsWith(".log")) {
        for (const node of nodes) {
          expect(
            readFileSync(cluster.path(node, "log", name)).equals(
              readFileSync(cluster.path("lost", "n1", "log", name)),
            ),
          ).toBe(true);
        }
      }
    }
    expect(await cluster.balsa(["backup", "create", "store"])).toMatchObject({ code: 3 });
    second.child.kill("SIGINT");
    await second.finished;
  });

  it("is restored as it was before an offset, and with --keep-all without retention", async () => {
    const words = ["restore", "store", "--data-dir", "earlier", "--nodes", "n1", "--to", "3500"];
    const made = await jsonOf<{ nextOffset: number }>([...words, "--keep-all"]);
    // The restored log has only whole batches.
    expect(made.nextOffset).toBeGreaterThanOrEqual(3_000);
    expect(made.nextOffset).toBeLessThanOrEqual(3_500);
    const { stdout } = await succeed(["dump", "earlier/n1", "-w", "ndjson"]);
    expect(stdout.toString().trim().split("\n").at(-1)).toContain('"type":"control"');
    const again = await cluster.balsa(words);
    expect(again).toMatchObject({ code: 3 });
    expect(again.stderr).toContain("earlier/n1 is not empty");
  });

  it("has a backup that verify reports as corrupt after one flipped byte", async () => {
    const { stdout } = await succeed(["backup", "verify", "store"]);
    expect(stdout.toString()).toMatch(/\nverdict: ok\n$/);
    const files = cluster.path("store", "files");
    const path = join(files, readdirSync(files)[1] ?? "");
    const bytes = readFileSync(path);
    bytes[70_000 % bytes.length]! ^= 1;
    writeFileSync(path, bytes);
    const { code, stderr } = await cluster.balsa(["backup", "verify", "store"]);
    expect(code).toBe(8);
    expect(stderr).toMatch(/store\/files\/\d{20}-\d+\.log\.[0-9a-f]{16}: byte \d+: the frames/);
  });
});
