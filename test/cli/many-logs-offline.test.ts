import { renameSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { TemporaryCluster } from "./temporary-cluster.ts";

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await TemporaryCluster.create();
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
    });
    expect(await succeed("backup list store")).toMatch(/ default .* orders .* bills /s);
    renameSync(cluster.path("data"), cluster.path("old"));
    const unclear = await run("restore store --data-dir data --to 1");
    expect([unclear.code, unclear.stderr]).toEqual([3, expect.stringContaining("with --log")]);
    expect(await succeed("restore store --data-dir data")).toContain("orders: up to offset 2");
    await whileUp(async () => {
      await succeed("append --log orders plum");
      expect(await succeed("tail --log orders -o start -e")).toMatch(/apple.*pear.*plum/s);
    });
  });
});
