import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { expect, it } from "vitest";
import { TemporaryCluster } from "./temporary-cluster.ts";

it("checks, restarts, replaces and removes the members of every log", async () => {
  await using cluster = await TemporaryCluster.create();
  await cluster.up();
  const run = async (words: string) => {
    const { code, stderr, stdout } = await cluster.balsa(words.split(" "));
    expect(code, `${words}: ${stdout.toString()}${stderr}`).toBe(0);
    return stdout.toString();
  };
  const check = async (...words: readonly string[]) =>
    (await cluster.balsa(["check", ...words])).stdout.toString();
  const patiently = { timeout: 120_000, interval: 200 };
  const { id } = JSON.parse(await run("log create orders --json")) as { id: string };
  await run("log create bills");
  await run("append --log orders first --timeout 60s");
  await run("cluster restart --rolling");
  await expect.poll(() => check(), patiently).toMatch(/leader +ok .*the 2 other logs are well too/);
  expect(await run("why entry 3 --log orders")).toMatch(/committed/);

  // Nobody writes into this pipe, so n3 never opens the log.
  await run("cluster kill n3");
  const identity = cluster.path("data", "n3", "logs", id, "identity.0");
  rmSync(identity);
  execFileSync("mkfifo", [identity]);
  await run("cluster restart n3");
  await run("wait --for healthy --log default --timeout 2m");
  const waited = async () =>
    (await cluster.balsa(["wait", "--for", "healthy", "--timeout", "2s"])).stderr;
  await expect.poll(waited, patiently).toMatch(/not healthy in time: log orders: n3 is waiting/);

  await run("cluster kill n3");
  rmSync(cluster.path("data", "n3", "logs", id), { recursive: true });
  await run("cluster restart n3");
  await expect.poll(() => check(), patiently).toMatch(/n3 does not vote/);
  expect(await check("--stop", "n1")).toMatch(/critical/);
  const voter = await cluster.balsa(["wait", "--for", "voter=n3", "--timeout", "1s"]);
  expect(voter.code).toBe(124);
  await run("members replace n3 --timeout 60s");
  await expect.poll(() => check("--stop", "n1"), patiently).toMatch(/stop +ok .*other logs/);

  await run("members remove n1 --timeout 60s");
  await run("cluster kill n1");
  await run("append --log orders second --timeout 60s");
  expect(await run("tail --log orders -o start -e")).toBe("first\nsecond\n");
});
