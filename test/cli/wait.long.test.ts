import { expect, it } from "vitest";
import { LogError } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { withinSomeLimit } from "../support/until.ts";
import { balsa } from "./run-balsa.ts";

it("does not call a cluster healthy if a node does not list its logs", async () => {
  await using cluster = await startFakeCluster(1);
  const wait = (timeout: string) =>
    balsa([
      "wait",
      "--for",
      "healthy",
      "--endpoints",
      cluster.addressOf("n1"),
      "--timeout",
      timeout,
    ]);
  expect((await wait("4m")).code).toBe(0);

  cluster.node("n1").catalogue.list = () => Promise.reject(new LogError("UNAVAILABLE", "not now"));
  await withinSomeLimit(
    (limitMs) => wait(`${limitMs}ms`),
    ({ stderr }) => {
      expect(stderr).toMatch(/not healthy in time: the logs are not known: n1 does not list them/);
    },
  );
});

it("calls a cluster with a lagging follower healthy, but not caught up", async () => {
  await using cluster = await startFakeCluster(2);
  const endpoints = cluster.addresses.join();
  const wait = (condition: string, timeout = "4m") =>
    balsa(["wait", "--for", condition, "--endpoints", endpoints, "--timeout", timeout]);
  expect((await balsa(["append", "one", "--endpoints", endpoints])).code).toBe(0);

  expect((await wait("healthy")).code).toBe(0);
  await withinSomeLimit(
    (limitMs) => wait("caught-up", `${limitMs}ms`),
    ({ stderr }) => {
      expect(stderr).toMatch(/not caught-up in time: n2 has reached entry \d of \d/);
    },
  );

  cluster.node("n2").copyLog(cluster.node("n1"));
  expect((await wait("caught-up")).code).toBe(0);
});
