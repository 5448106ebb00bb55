// @module-tag release-only
import {
  appendFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { TemporaryCluster } from "./temporary-cluster.ts";

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await TemporaryCluster.create();
  writeFileSync(cluster.path("keys"), `${"ab".repeat(32)}\n`);
  for (const node of ["n1", "n2", "n3"]) {
    appendFileSync(cluster.path("cluster", `${node}.yaml`), "encryption.key.file: keys\n");
  }
});
afterAll(() => cluster[Symbol.asyncDispose]());

const run = (line: string) => cluster.balsa(line.split(" "));

async function succeed(line: string): Promise<string> {
  const { code, stderr, stdout } = await run(line);
  expect(code, stderr).toBe(0);
  return stdout.toString() + stderr;
}

async function whileUp(use: () => Promise<void>): Promise<void> {
  const supervisor = await cluster.up();
  await use();
  supervisor.child.kill("SIGINT");
  await supervisor.finished;
}

describe("the commands for the files of a cluster with many logs", () => {
  it("back up and restore every log", async () => {
    await whileUp(async () => {
      await succeed("log create orders");
      await succeed("log create bills");
      await succeed("append --log orders apple pear");
      expect(await succeed("backup create store")).toMatch(/3 logs.*orders: up to offset 2,/s);
      // The tests below read the files of each node.
      await succeed("wait --for caught-up --timeout 4m");
    });

    expect(await succeed("backup list store")).toMatch(/ default .* orders .* bills /s);

    renameSync(cluster.path("data"), cluster.path("old"));
    const unclear = await run("restore store --data-dir data --to 1");
    expect([unclear.code, unclear.stderr]).toEqual([3, expect.stringContaining("with --log")]);

    expect(await succeed("restore store --data-dir data")).toContain("orders: up to offset 2");
    await whileUp(async () => {
      await succeed("append --log orders plum");
      expect(await succeed("tail --log orders -o start -e")).toMatch(/apple.*pear.*plum/s);
      expect(await succeed("segments list --keys")).toMatch(
        /^[0-9a-f]{16} +default,orders,bills$/m,
      );
    });
  });

  it("show each log of a data directory, or say which ones they leave out", async () => {
    expect(await succeed("verify old/n1")).toMatch(/n1: ok.*\(orders\): ok.*\(bills\): ok/s);
    expect(await succeed("repair old/n1")).toContain("nothing to repair");
    expect(await succeed("segments list old/n1")).toContain("--log chooses another: orders, bills");
    expect(await succeed("dump old/n1 --log orders -r --encryption-key-file keys")).toContain(
      "pear",
    );
    const typo = await run("verify old/n1 --log order");
    expect([typo.code, typo.stderr]).toEqual([
      3,
      expect.stringContaining("default, orders, bills"),
    ]);
  });

  it("do not pass over what they cannot read", async () => {
    const [lost = ""] = readdirSync(cluster.path("old", "n3", "logs"));
    for (const folder of [`logs/${lost}`, "snapshots"]) {
      rmSync(cluster.path("old", "n3", folder), { recursive: true });
    }
    const segment = cluster.path("old", "n3", "log", `${"0".repeat(20)}.log`);
    const bytes = readFileSync(segment);
    bytes[bytes.indexOf("createLog")] = 0;
    writeFileSync(segment, bytes);
    expect(await run("segments list old/n3")).toMatchObject({
      code: 8,
      stderr: expect.stringMatching(/is left out.*entry \d+ is unreadable/s),
    });
    for (const name of readdirSync(cluster.path("store"))) {
      if (name.endsWith(".backup")) writeFileSync(cluster.path("store", name), "");
    }
    expect(await run("restore store --data-dir other")).toMatchObject({ code: 8 });
  });

  it("show the choice for each log before a rescue, and wipe all logs", async () => {
    const plan = await succeed("rescue old/n1 old/n2 --dry-run");
    expect(plan).toMatch(/^Best log orders: old\/n\d\/logs\/1-.*^- The log orders .* offset 2\./ms);
    await succeed("cluster wipe --yes");
    expect(existsSync(cluster.path("data", "n1"))).toBe(false);
  });
});
