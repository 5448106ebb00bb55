import { describe, expect, it } from "vitest";
import { eventually } from "../support/until.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

describe("balsa cluster kill --at", () => {
  it("waits for the moment, and leaves nothing armed when it gives up", async () => {
    await using cluster = await TemporaryCluster.create();
    const run = (line: string) => cluster.balsa(line.split(" "));
    expect((await run("cluster up -d --failpoints")).code).toBe(0);

    const late = await run("cluster kill any --at append.stamped --timeout 1ms");
    expect(late).toMatchObject({ code: 124, stderr: expect.stringContaining("was not reached") });
    const interrupted = cluster.start(..."cluster pause any --at append.stamped".split(" "));
    await interrupted.says("a failpoint waits to pause");
    interrupted.child.kill("SIGINT");
    expect((await interrupted.finished).code).toBe(130);

    const waiting = cluster.start(..."cluster kill any --at append.committed".split(" "));
    await waiting.says("a failpoint waits to kill");
    expect((await run("append apple --timeout 4m")).code).toBe(0);
    expect(String((await waiting.finished).stdout)).toMatch(
      /^n\d was killed at append.committed in the log default \(offset 0, /,
    );
    const harmed = cluster.file().nodes.filter(({ state }) => state !== "running");
    expect(harmed).toMatchObject([{ reason: expect.stringContaining("killed at append") }]);
  });

  it("names the flag that the cluster lacks, and kills nothing", async () => {
    await using cluster = await TemporaryCluster.withOneNode();
    cluster.start("cluster", "up");
    await eventually("the supervisor runs", () => cluster.hasFile);
    const { stderr } = await cluster.balsa("cluster kill n1 --at vote.saved".split(" "));
    expect(stderr).toContain("--at needs `balsa cluster up --faults`");
    expect(cluster.file().nodes.map(({ state }) => state)).not.toContain("down");
  });
});
