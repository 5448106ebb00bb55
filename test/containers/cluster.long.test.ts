import { beforeAll, describe, expect, it } from "vitest";
import { driverNowMs } from "../../src/chaos/cluster.ts";
import type { RunHistory } from "../../src/chaos/history.ts";
import { type ChaosResult, judgeUnderLoad } from "../../src/chaos/run.ts";
import { connect, LogError } from "../../src/client/index.ts";
import type { NodeId } from "../../src/common/brand.ts";
import type { Fault } from "../../src/sim/observations/history.ts";
import { eventually } from "../support/until.ts";
import { ContainerCluster } from "./support/container-cluster.ts";
import { buildImage, engineAnswers } from "./support/engine.ts";

/** The number of new acknowledgements after which the cluster counts as working. */
const PROGRESS = 100;

async function progress(history: RunHistory): Promise<void> {
  const before = history.acknowledged;
  await eventually(
    `${PROGRESS} more acknowledgements`,
    () => history.acknowledged >= before + PROGRESS,
  );
}

async function leaderOf(cluster: ContainerCluster): Promise<NodeId> {
  return eventually("a leader", () => cluster.leader());
}

async function anotherLeader(cluster: ContainerCluster, than: NodeId): Promise<NodeId> {
  return eventually(`a leader other than ${than}`, async () => {
    const leader = await cluster.leader();
    return leader === than ? undefined : leader;
  });
}

interface Blow {
  readonly begin: "disconnect" | "kill" | "pause";
  readonly end: "reconnect" | "start" | "resume";
}

/** Breaks one node and checks that the others continue, then repairs it and checks all nodes. */
async function without(
  role: "leader" | "follower",
  cluster: ContainerCluster,
  { begin, end }: Blow,
  history: RunHistory,
): Promise<Fault> {
  const leader = await leaderOf(cluster);
  const node = role === "leader" ? leader : await cluster.follower();
  const atMs = driverNowMs();
  await cluster[begin](node);
  if (role === "leader") await anotherLeader(cluster, node);
  await progress(history);
  await cluster[end](node);
  const kind = begin === "disconnect" ? "isolate" : begin;
  const fault: Fault = { kind, atMs, untilMs: driverNowMs(), stopped: [node] };
  await progress(history);
  return fault;
}

async function judged(
  cluster: ContainerCluster,
  breakIt: (history: RunHistory) => Promise<readonly Fault[]>,
): Promise<ChaosResult> {
  const { signal } = new AbortController();
  const result = await judgeUnderLoad({ cluster, seed: 1, signal, log: () => {} }, breakIt);
  expect(result.verdict.violations).toEqual([]);
  return result;
}

/** Returns the error that a client gets if it does not retry. */
async function refusal(cluster: ContainerCluster): Promise<LogError | undefined> {
  const endpoints = cluster.nodes.map(({ client }) => client);
  try {
    await using client = await connect({ endpoints, retry: false });
    await client.producer().append({ value: Buffer.from("is there room?") });
    return undefined;
  } catch (thrown) {
    return LogError.from(thrown);
  }
}

/** This script leaves less free space than a node reserves for its remaining writes. */
const FILL = `
  const fs = require("node:fs");
  const { bavail, bsize } = fs.statfsSync("/data");
  const megabytes = Math.floor((bavail * bsize) / 2 ** 20) - 40;
  const file = fs.openSync("/data/ballast", "w");
  for (let i = 0; i < megabytes; i++) fs.writeSync(file, Buffer.alloc(2 ** 20, 1));
`;
const MAKE_ROOM = `require("node:fs").unlinkSync("/data/ballast")`;

const engine = await engineAnswers();

describe("container tests", () => {
  it("have a container engine, or report that they are skipped", () => {
    if (!engine) console.log("left out: no container engine answers (scripts/docker-engine.sh)");
    expect(engine || process.env["CI"] !== "true").toBe(true);
  });
});

describe.runIf(engine)("three containers on a network of their own", () => {
  beforeAll(buildImage);

  it("lose nothing when leaders and followers are disconnected, killed and frozen", async () => {
    await using cluster = await ContainerCluster.start();
    const blows: readonly Blow[] = [
      { begin: "disconnect", end: "reconnect" },
      { begin: "kill", end: "start" },
      { begin: "pause", end: "resume" },
    ];
    await judged(cluster, async (history) => {
      await progress(history);
      const faults: Fault[] = [];
      for (const blow of blows) {
        faults.push(await without("leader", cluster, blow, history));
        faults.push(await without("follower", cluster, blow, history));
      }
      return faults;
    });
  });

  it("refuse appends on a full disk, still elect, and resume when space is free", async () => {
    await using cluster = await ContainerCluster.start({ tmpfs: "256m" });
    await judged(cluster, async (history) => {
      await progress(history);
      const leader = await leaderOf(cluster);
      const follower = await cluster.follower();
      const full = [leader, follower];
      const atMs = driverNowMs();
      for (const node of full) await cluster.execute(node, FILL);
      const refused = await eventually("a refusal", async () => {
        const error = await refusal(cluster);
        return error?.code === "STORAGE_FULL" ? error : undefined;
      });
      expect(refused).toMatchObject({ retryable: true, outcome: "failed" });

      await cluster.pause(leader);
      await anotherLeader(cluster, leader);
      await cluster.resume(leader);

      for (const node of full) await cluster.execute(node, MAKE_ROOM);
      await progress(history);
      return [{ kind: "full-disk", atMs, untilMs: driverNowMs(), mayHalt: [], hinders: true }];
    });
  });
});
