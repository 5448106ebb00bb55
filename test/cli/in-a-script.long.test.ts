import { writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { connectError } from "../../src/cli/connection/reachability.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

/** Lets a node open the port only a second after the supervisor has learned that it leads. */
const latePort = (port: number | undefined): string => `
const { prototype } = require("node:net").Server;
const { listen } = prototype;
if (process.argv.includes("start"))
  prototype.listen = function (...args) {
    if (args[0]?.port !== ${port}) return listen.apply(this, args);
    const timer = setInterval(() => {
      if (!require("node:fs").readFileSync("data/supervisor.log").includes("leads term")) return;
      clearInterval(timer);
      setTimeout(() => listen.apply(this, args), 1000);
    }, 50);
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
  });

  it("ends a lesson whose reader has gone, because nobody sees its steps", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    await cluster.up();
    const lesson = cluster.start("lesson", "kill");
    lesson.child.stdout?.destroy();
    await expect.poll(() => lesson.child.exitCode, { timeout: 60_000 }).toBe(0);
  });
});
