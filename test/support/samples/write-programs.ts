// Lets a release write the folders of programs that use `createNode` and `open`.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { expect } from "vitest";
import { PreviousRelease } from "../previous-release.ts";
import { eventually, LONG_RETRY } from "../until.ts";
import { contentsOf } from "./contents.ts";
import { padded, type StoredCount, storedCounter, Words } from "./state-machines.ts";
import { keep, keepExpected, nodesIn, run, type Writing } from "./write-cluster.ts";

const CALL = { timeoutMs: LONG_RETRY.maxElapsedMs };

/** Writes a snapshot of several pieces, and a record after it. The log's start is deleted. */
export async function writeEmbeddedState(writing: Writing): Promise<void> {
  const build = new PreviousRelease(writing.release.commit);
  const [{ createNode }, { connect }] = [await build.embedding(), await build.library()];
  await using nodes = await nodesIn(writing.work, "embedded", 1, { segmentBytes: "1MiB" });
  const state = new Words();
  const options = { config: nodes.node("n1").configPath, snapshotEveryBytes: 1 << 20 };
  const node = await createNode({ ...options, stateMachine: padded(state) });

  await using client = await connect({ endpoints: nodes.endpoints, retry: LONG_RETRY });
  await eventually("a snapshot", async () => {
    await node.append({ value: `word${state.words.length}`.padEnd(400_000) }, CALL);
    return (await client.offsets()).logStartOffset > 0;
  });
  await node.append({ value: "last" }, CALL);
  await node.close();

  keep(writing, "embedded");
  keepExpected(writing, "embedded", state.words);
}

/** Writes a backup that has no saved state, so that only its mark shows the state machine. */
export async function writeMarkedBackup(writing: Writing): Promise<void> {
  const build = new PreviousRelease(writing.release.commit);
  const { createNode } = await build.embedding();
  await using nodes = await nodesIn(writing.work, "marked", 1, {});
  const state = new Words();
  const node = await createNode({ config: nodes.node("n1").configPath, stateMachine: state });

  for (const value of ["first", "second"]) await node.append({ value }, CALL);
  await run(nodes, build.program, "backup", "create", join(nodes.directory, "backups"));
  await node.close();

  nodes.wipe("n1");
  keep(writing, "marked");
  keepExpected(writing, "marked", state.words);
}

/** Writes three nodes with states on disk. That of n1 differs, which has been noticed. */
export async function writeDivergedState(writing: Writing): Promise<void> {
  const { createNode } = await new PreviousRelease(writing.release.commit).embedding();
  await using nodes = await nodesIn(writing.work, "diverged", 3, {});
  const stored = { n1: { count: 0 }, n2: { count: 0 }, n3: { count: 0 } };
  const start = (nodeId: string, state: StoredCount) =>
    createNode({ config: nodes.node(nodeId).configPath, stateMachine: storedCounter(state) });
  const n1 = await start("n1", stored.n1);
  const [n2, n3] = [await start("n2", stored.n2), await start("n3", stored.n3)];

  await n1.append({ value: "x" }, CALL);
  // A node that has not applied the record before the trim would restore the snapshot.
  for (const node of [n2, n3]) await node.readable(CALL);
  stored.n1.count++;
  await eventually("a snapshot", () =>
    n2.snapshot().then(
      () => true,
      () => false,
    ),
  );
  await n1.append({ value: "later" }, CALL);
  for (const node of [n2, n3]) await node.readable(CALL);
  await Promise.all([n1, n2, n3].map((node) => node.close()));

  keep(writing, "diverged");
  keepExpected(writing, "diverged", stored);
}

/** Fills several segments and a compacted log. Without `close()`, the journal has the last ones. */
const PROGRAM = `
  import { open } from "balsa/node";
  const [directory, ending] = process.argv.slice(1);
  const log = await open(directory, { settings: { segmentBytes: 2048 } });

  const prices = await log.logs.create("prices", { cleanupPolicy: "compact" });
  for (const value of ["1", "2"]) await prices.producer().append({ key: "tea", value });
  await prices.admin.triggerSnapshot();
  while ((await prices.admin.segments()).segments[0].state !== "compacted") {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await prices.producer().append({ key: "milk", value: "3" });
  for (let at = 0; at < 40; at++) {
    await log.producer().append({ value: ("order " + at).padEnd(200, ".") });
  }

  if (ending === "killed") process.kill(process.pid, "SIGKILL");
  await log.close();
`;

export async function writeOpened(writing: Writing, ending: "closed" | "killed"): Promise<void> {
  const build = new PreviousRelease(writing.release.commit);
  const name = `opened-${ending}`;
  const directory = join(writing.work, name, "log");
  const words = ["--input-type=module", "--eval", PROGRAM, directory, ending];
  expect(String(spawnSync(process.execPath, words, { cwd: build.directory }).stderr)).toBe("");
  keep(writing, name);

  await using log = await (await build.embedding()).open(directory);
  keepExpected(writing, name, await contentsOf(log, await build.library(), writing.release));
}
