// @module-tag release
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import * as present from "../../src/embedding/create-node.ts";
import { balsa } from "../cli/run-balsa.ts";
import { flagsToReach, runBalsa } from "../support/cluster-commands.ts";
import { verifyData } from "../support/cluster-state.ts";
import { PreviousRelease } from "../support/previous-release.ts";
import { has, hasWholeTopics, RELEASES } from "../support/samples/releases.ts";
import { Sample } from "../support/samples/sample.ts";
import {
  padded,
  type StoredCount,
  storedCounter,
  streaming,
  Words,
} from "../support/samples/state-machines.ts";
import { byTier } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const CALL = { timeoutMs: LONG_RETRY.maxElapsedMs };
const WITH_STATE = RELEASES.filter((release) => has(release, "embeddedState"));
const WITH_DIVERGED = RELEASES.filter((release) => has(release, "divergedState"));

describe.each(WITH_STATE)("a snapshot of several pieces of release $commit", ({ commit }) => {
  it("is restored whole and in chunks, and is replaced by a new one", async () => {
    const sample = new Sample(commit, "embedded");
    const words = sample.json<string[]>("embedded", "expected.json");
    await using nodes = await ProcessCluster.create({
      directory: sample.path("embedded"),
      size: 1,
    });

    for (const machineOf of [padded, streaming, padded]) {
      const state = new Words();
      const config = nodes.node("n1").configPath;
      await using node = await present.createNode({ config, stateMachine: machineOf(state) });
      await node.readable(CALL);
      expect(state).toEqual({ words, wasRestored: true });

      const value = `new${words.length}`;
      expect(await node.append({ value }, CALL)).toBe(words.push(value));
      if (machineOf === streaming) await node.snapshot();
    }
    await verifyData(nodes);
  });
});

describe.each(RELEASES.filter(hasWholeTopics))("a program's backup of $commit", ({ commit }) => {
  it("has the time of its last record, and is restored with the state machine's mark", async () => {
    const sample = new Sample(commit, "marked");
    const backups = sample.path("marked", "backups");
    const listed = await runBalsa("backup", "list", backups, "--json");
    expect(listed).toMatch(/"lastRecordAt": ?\d{13}/);

    const directory = sample.path("restored");
    await runBalsa("restore", backups, "--data-dir", directory, "--nodes", "n1");
    await using nodes = await ProcessCluster.create({ directory, size: 1 });
    const { configPath, dataDirectory } = nodes.node("n1");
    expect(existsSync(join(dataDirectory, "has-state-machine"))).toBe(true);

    const state = new Words();
    await using node = await present.createNode({ config: configPath, stateMachine: state });
    await node.readable(CALL);
    expect(state.words).toEqual(sample.json<string[]>("marked", "expected.json"));
  });
});

const DIVERGED = byTier(WITH_DIVERGED.slice(0, 1), WITH_DIVERGED);

describe.each(DIVERGED)("a diverged state on disk of release $commit", ({ commit }) => {
  it("is still named by `check`", async () => {
    const sample = new Sample(commit, "diverged");
    const stored = sample.json<Record<string, StoredCount>>("diverged", "expected.json");
    await using nodes = await ProcessCluster.create({ directory: sample.path("diverged") });
    // The state of n1 differs. If n1 led when the sample was written, the others have noticed it.
    const noticed = nodes.nodeIds.filter((id) =>
      existsSync(join(nodes.node(id).dataDirectory, "state-diverged")),
    );
    expect([["n1"], ["n2", "n3"]]).toContainEqual(noticed);

    const start = (nodeId: string) => {
      const stateMachine = storedCounter(stored[nodeId] as StoredCount);
      return present.createNode({ config: nodes.node(nodeId).configPath, stateMachine });
    };
    await using n1 = await start("n1");
    await using n2 = await start("n2");
    await using n3 = await start("n3");
    for (const node of [n1, n2, n3]) await node.readable(CALL);

    const { stdout } = await balsa(["check", "--json", ...flagsToReach(nodes)]);
    expect(String(stdout).match(/n\d(?=: the state of its program differs)/g)).toEqual(noticed);
  });
});

describe("an embedded state of the last release", () => {
  it("is restored from the snapshots of either release during a rolling upgrade", async () => {
    const old = await new PreviousRelease().embedding();
    const { connect } = await new PreviousRelease().library();
    const cluster = await ProcessCluster.create({ segmentBytes: "4KiB" });
    const running = new Map<string, { node: present.EmbeddedNode<number>; state: Words }>();
    const closeAll = () => Promise.all([...running.values()].map(({ node }) => node.close()));
    onTestFinished(() => closeAll().then(() => cluster.remove()));
    const start = async (nodeId: string, { createNode }: typeof present) => {
      await running.get(nodeId)?.node.close();
      const state = new Words();
      const config = cluster.node(nodeId).configPath;
      const node = await createNode({ config, stateMachine: state, snapshotEveryBytes: 4096 });
      running.set(nodeId, { node, state });
      return state;
    };
    for (const nodeId of cluster.nodeIds) await start(nodeId, old);
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });

    const expected: string[] = [];
    /** Appends at every node, until a new snapshot has replaced the earlier ones. */
    const round = async () => {
      const { highWatermark } = await client.offsets();
      await eventually("a new snapshot", async () => {
        for (const { node } of running.values()) {
          const word = `word${expected.length}`;
          expect(await node.append({ value: word.padEnd(1000) }, CALL)).toBe(expected.push(word));
        }
        return (await client.offsets()).logStartOffset > highWatermark;
      });
      for (const { node, state } of running.values()) {
        await node.readable(CALL);
        expect(state.words).toEqual(expected);
      }
    };
    const restart = async (nodeId: string) => {
      const state = await start(nodeId, present);
      await running.get(nodeId)?.node.readable(CALL);
      expect(state).toEqual({ words: expected, wasRestored: true });
      await round();
    };

    await round();
    for (const nodeId of cluster.nodeIds) await restart(nodeId);
    await closeAll();
    await verifyData(cluster);
  });
});
