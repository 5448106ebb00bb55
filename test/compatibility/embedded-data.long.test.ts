import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { describe, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { CLUSTER_VERSION } from "../../src/common/cluster-version.ts";
import * as present from "../../src/embedding/create-node.ts";
import { connect } from "../../src/index.ts";
import { balsa } from "../cli/run-balsa.ts";
import { flagsToReach } from "../support/cluster-commands.ts";
import { verifyData } from "../support/cluster-state.ts";
import { PreviousRelease } from "../support/previous-release.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const RELEASE = "50c5a4a1";
/** The first release that remembers a diverged state across a restart. */
const REMEMBERING = "2fdcd24d";
const PADDING_BYTES = (1 << 20) - 3;
const CALL = { timeoutMs: LONG_RETRY.maxElapsedMs };

/** Keeps all words in their order, so a record that is lost or applied twice shows. */
class Words implements present.StateMachine<number> {
  words: string[] = [];
  wasRestored = false;

  apply({ value }: present.LogRecord): number {
    return this.words.push(
      Buffer.from(value ?? [])
        .toString()
        .trim(),
    );
  }

  snapshot(): Uint8Array {
    return Buffer.from(this.words.join());
  }

  restore(snapshot: Uint8Array): void {
    this.wasRestored = true;
    this.words = Buffer.from(snapshot).toString().trim().split(",");
  }
}

/** The same state with the newer methods. Spaces make its snapshot three pieces long. */
function streaming(state: Words): present.StateMachine<number, present.Saved> {
  return {
    apply: (record) => state.apply(record),
    snapshot: () => [Buffer.alloc(PADDING_BYTES, " "), state.snapshot()],
    restore: () => expect.unreachable("restoreChunks is called in its place"),
    restoreChunks: async (chunks) => state.restore(await buffer(chunks)),
    stateDigest: () => state.words.join(),
  };
}

function padded(state: Words): present.StateMachine<number> {
  return {
    apply: (record) => state.apply(record),
    snapshot: () => Buffer.concat([Buffer.alloc(PADDING_BYTES, " "), state.snapshot()]),
    restore: (bytes) => state.restore(bytes),
  };
}

describe(`an embedded state of release ${RELEASE}`, () => {
  it("is restored from the snapshots of either release during a rolling upgrade", async () => {
    const old = await new PreviousRelease(RELEASE).embedding();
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
    const restart = async (nodeId: string, release: typeof present) => {
      const state = await start(nodeId, release);
      await running.get(nodeId)?.node.readable(CALL);
      expect(state).toEqual({ words: expected, wasRestored: true });
      await round();
    };

    await round();
    for (const nodeId of cluster.nodeIds) await restart(nodeId, present);
    await restart("n2", old);
    await restart("n2", present);
    expect(await client.admin.upgrade()).toEqual({ clusterVersion: CLUSTER_VERSION });
    await restart("n1", present);
    await closeAll();
    await verifyData(cluster);
  });

  it("exchanges snapshots of several pieces with a streaming machine, both ways", async () => {
    const old = await new PreviousRelease(RELEASE).embedding();
    const cluster = await ProcessCluster.create({ segmentBytes: "1MiB" });
    const nodes = new Map<string, present.EmbeddedNode<number>>();
    const closeAll = () => Promise.all([...nodes.values()].map((node) => node.close()));
    onTestFinished(() => closeAll().then(() => cluster.remove()));
    const at = (nodeId: string) => nodes.get(nodeId) as present.EmbeddedNode<number>;
    const start = async (nodeId: string, release: typeof present) => {
      await nodes.get(nodeId)?.close();
      const state = new Words();
      const stateMachine = release === old ? padded(state) : streaming(state);
      const options = { config: cluster.node(nodeId).configPath, snapshotEveryBytes: 1 << 20 };
      nodes.set(nodeId, await release.createNode({ ...options, stateMachine }));
      return state;
    };
    for (const nodeId of cluster.nodeIds) await start(nodeId, old);
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const words: string[] = [];
    const append = async (nodeId: string, bytes = 0) => {
      const word = `word${words.length}`;
      expect(await at(nodeId).append({ value: word.padEnd(bytes) }, CALL)).toBe(words.push(word));
    };
    const restores = async (nodeId: string, release: typeof present) => {
      const state = await start(nodeId, release);
      await at(nodeId).readable(CALL);
      expect(state).toEqual({ words, wasRestored: true });
    };
    /** Returns the text of a failure, because an election may disturb either call. */
    const saveOn = (leader: string) =>
      client.admin
        .transferLeadership(leader)
        .then(() => at("n2").snapshot())
        .then(() => "saved", String);

    await eventually("a snapshot of the release", async () => {
      await append("n1", 400_000);
      return (await client.offsets()).logStartOffset > 0;
    });
    await restores("n2", present);

    await append("n2");
    const { highWatermark } = await client.offsets();
    await eventually("a snapshot of the new node", async () => (await saveOn("n2")) === "saved");
    expect((await client.offsets()).logStartOffset).toBeGreaterThanOrEqual(highWatermark);
    // The result shows that an old follower has passed no piece to `apply`.
    await append("n1");
    await restores("n3", old);

    await eventually("the error that an old leader saves nothing", async () =>
      (await saveOn("n3")).includes("has saved no state"),
    );
  });
});

/** Stands for a state on disk, if the restarted node gets the same object. */
function storedCounter() {
  const stored = { count: 0, position: undefined as string | undefined };
  return {
    stored,
    apply: (_: unknown, position?: string) =>
      Object.assign(stored, { count: stored.count + 1, position }).count,
    snapshot: () => Buffer.from(String(stored.count)),
    restore: () => expect.unreachable("the state is on disk"),
    stateDigest: () => String(stored.count),
    storedPosition: () => stored.position,
  };
}

describe(`a diverged state on disk of release ${REMEMBERING}`, () => {
  it("is still named by `check` after the upgrade", async () => {
    const old = await new PreviousRelease(REMEMBERING).embedding();
    await using cluster = await ProcessCluster.create();
    const start = ({ createNode }: typeof present, id: string, stateMachine = storedCounter()) =>
      createNode({ config: cluster.node(id).configPath, stateMachine });
    const odd = storedCounter();
    await using n1 = await start(old, "n1", odd);
    await using n2 = await start(old, "n2");
    await using n3 = await start(old, "n3");
    await n1.append({ value: "x" }, CALL);
    // A node that has not applied the record before the trim would restore the snapshot.
    for (const node of [n2, n3]) await node.readable(CALL);
    odd.stored.count++;
    await eventually("a snapshot", () =>
      n2.snapshot().then(
        () => true,
        () => false,
      ),
    );
    await n1.append({ value: "later" }, CALL);
    await n1.close();

    await using upgraded = await start(present, "n1", odd);
    for (const node of [upgraded, n2, n3]) await node.readable(CALL);
    const { stdout } = await balsa(["check", "--json", ...flagsToReach(cluster)]);
    expect(String(stdout).match(/n\d(?=: the state of its program differs)/g)).toEqual(["n1"]);
  });
});

describe("a directory that `open` of 0.8.0 wrote", () => {
  it("takes segment.records after the upgrade that the refusal advises", async () => {
    const directory = mkdtempSync(join(tmpdir(), "balsa-opened-"));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const old = await new PreviousRelease("205b0aab").embedding();
    const { open } = present;
    const options = { settings: { segmentRecords: 5 } };
    const append = async (opening: ReturnType<typeof open>, count: number) => {
      await using log = await opening;
      for (let at = 0; at < count; at++) await log.producer().append({ value: "x" });
    };
    await append(old.open(directory), 2);

    const hint = expect.stringContaining("admin.upgrade()");
    await expect(open(directory, options)).rejects.toMatchObject({ hint });
    await append(old.open(directory), 1);
    {
      await using log = await open(directory);
      await log.admin.upgrade();
    }
    await append(open(directory, options), 9);

    await using log = await open(directory);
    const { segments } = await log.admin.segments();
    expect(segments.map(({ baseOffset }) => baseOffset)).toEqual([0, 5, 10]);
  });
});
