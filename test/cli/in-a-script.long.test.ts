import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { connectError } from "../../src/cli/connection/reachability.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

/** Lets a node open the port late, and keeps what it has printed until then. */
const latePort = (port: number | undefined): string => `
const { prototype } = require("node:net").Server;
const { listen } = prototype;
if (process.argv.includes("start"))
  prototype.listen = function (...args) {
    if (args[0]?.port !== ${port}) return listen.apply(this, args);
    setTimeout(() => {
      require("node:fs").copyFileSync("data/supervisor.log", "early.log");
      listen.apply(this, args);
    }, 2000);
    return this;
  };`;

describe("a command in a script", () => {
  it("returns from cluster up --detach only when a lone leader has its client port", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    const port = cluster.ports[3];
    writeFileSync(cluster.path("late.cjs"), latePort(port));
    const env = { NODE_OPTIONS: `--require "${cluster.path("late.cjs")}"` };
    expect((await cluster.balsa(["cluster", "up", "--detach"], { env })).code).toBe(0);
    expect(await connectError(`127.0.0.1:${port}`)).toBeUndefined();
    expect(readFileSync(cluster.path("early.log"), "utf8")).not.toContain("leads term");
  });

  it("ends a lesson whose reader has gone, because nobody sees its steps", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.up();
    const lesson = cluster.start("lesson", "kill");
    lesson.child.stdout?.destroy();
    await expect.poll(() => lesson.child.exitCode, { timeout: 60_000 }).toBe(0);
  });
});
