// @module-tag macos
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createNode } from "../../src/embedding/create-node.ts";
import { open } from "../../src/embedding/open.ts";
import type { Log } from "../../src/index.ts";
import { LogNode } from "../../src/node/node.ts";
import { setMomentHook } from "../../src/server/moment-hook.ts";
import { nodeFileSystem } from "../../src/storage/system/file-system.ts";
import { isCorruption, noCounts, verifyDataDirectory } from "../../src/storage/recovery/verify.ts";
import { contentsOf } from "../support/folder-contents.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

/** Only Linux can follow a folder that has moved. Elsewhere, the node stops. */
const FOLLOWS = process.platform === "linux";
const SMALL_SEGMENTS = { segmentBytes: 65_536 };

let root: string;
let folder: string;
let moved: string;
/** The contents of the folder that has taken over the path, just after the swap. */
let successor: Record<string, string> | undefined;

beforeEach(() => {
  root = temporaryFolder();
  [folder, moved, successor] = [join(root, "orders"), join(root, "orders.old"), undefined];
  vi.spyOn(console, "error").mockReturnValue();
  vi.spyOn(process.stderr, "write").mockReturnValue(true);
});
afterEach(() => {
  setMomentHook(undefined);
  vi.restoreAllMocks();
});

/** Puts a copy in the folder's place, so that every name that the node knows exists there too. */
function swap(): void {
  if (successor !== undefined) return;
  renameSync(folder, moved);
  // The node goes on working, so a file may vanish during the copy.
  execFileSync("sh", ["-c", 'cp -R "$0" "$1" 2>/dev/null || true', moved, folder]);
  successor = contentsOf(folder);
}

const swapAt = (moment: string) => () => setMomentHook(({ name }) => name === moment && swap());

function swapWhenAThreadGets(kind: string) {
  return () => {
    const postMessage = Reflect.get(Worker.prototype, "postMessage");
    vi.spyOn(Worker.prototype, "postMessage").mockImplementation(function (message) {
      if (message.kind === kind) swap();
      postMessage.call(this, message);
    });
  };
}

async function fill(log: Log, count = 8) {
  const producer = log.producer();
  for (let i = 0; i < count; i++) {
    await producer.append({ key: `k${i % 2}`, value: `${i}`.padEnd(30_000) });
  }
}

async function numbersIn(log: Log) {
  const numbers = [];
  for await (const { value } of log.tail({ from: "start", to: "end" })) {
    numbers.push(Number(String(value)));
  }
  return numbers;
}

async function corruptionIn(directory: string) {
  const findings = [];
  for await (const finding of verifyDataDirectory(nodeFileSystem, directory, noCounts())) {
    if (isCorruption(finding)) findings.push(finding);
  }
  return findings;
}

/** The values are mostly blanks, so only a compressed file of two records is this small. */
function hasCompressedFile(directory: string): boolean {
  const names = readdirSync(`${directory}/snapshots`, { recursive: true, encoding: "utf8" });
  const files = names.filter((name) => name.endsWith(".compacted"));
  return files.some((name) => statSync(`${directory}/snapshots/${name}`).size < 10_000);
}

const untilTrimmed = (log: Log) =>
  eventually("the trim", async () => (await log.offsets()).logStartOffset > 0);

const OPERATIONS = [
  { name: "a roll", arm: swapAt("segment.rolled"), run: (log) => fill(log) },
  {
    name: "retention",
    arm: swapAt("snapshot.saved"),
    run: async (log) => {
      await fill(log);
      await log.admin.changeSettings({ retentionBytes: 65_536 }, { confirmDeletion: true });
      await untilTrimmed(log);
      await log.admin.triggerSnapshot();
    },
  },
  {
    name: "a trim",
    arm: swapAt("truncation.halfway"),
    run: async (log) => {
      await fill(log);
      await log.admin.trim(6);
      await log.admin.triggerSnapshot();
    },
  },
  {
    name: "a compaction on its thread",
    settings: { cleanupPolicy: "compact" },
    arm: swapWhenAThreadGets("compact"),
    run: async (log) => {
      await fill(log);
      await log.admin.triggerSnapshot();
      await eventually("the compaction", async () => (await numbersIn(log)).length === 2);
    },
  },
  {
    name: "a compression on its thread",
    settings: { cleanupPolicy: "compact" },
    config: { "log.compression.type": "deflate" },
    arm: swapWhenAThreadGets("compress"),
    run: async (log) => {
      await fill(log);
      await log.admin.triggerSnapshot();
      await eventually("the compression", () => hasCompressedFile(moved));
    },
  },
  {
    name: "the deletion of a named log",
    run: async (log) => {
      await fill(await log.logs.create("bills"));
      await fill(log);
      swap();
      await log.logs.delete("bills");
      await fill(await log.logs.create("refunds"));
    },
  },
  {
    name: "the deletion of the key index",
    settings: { keyIndex: true },
    run: async (log) => {
      await fill(log);
      swap();
      await fill(log);
      await log.admin.changeSettings({ keyIndex: false });
    },
  },
];

describe("A node whose folder is swapped for another one", () => {
  it.runIf(FOLLOWS).each(OPERATIONS)("finishes $name in its own folder", async (operation) => {
    operation.arm?.();
    const settings = { ...SMALL_SEGMENTS, ...operation.settings };
    const log = await open(folder, { settings, config: operation.config });

    await operation.run(log);
    await eventually("the swap", () => successor !== undefined);
    const numbers = await numbersIn(log);
    await log.close();

    expect(contentsOf(folder)).toEqual(successor);
    expect(await corruptionIn(moved)).toEqual([]);
    await using reopened = await open(moved);
    expect((await numbersIn(reopened)).slice(-2)).toEqual(numbers.slice(-2));
  });

  it("leaves the journal and the lock of a new client at its path alone", async () => {
    const old = await open(folder);
    await fill(old, 2);
    renameSync(folder, moved);
    await using fresh = await open(folder);
    await fill(fresh, 3);
    const names = Object.keys(contentsOf(folder));

    await old.close().catch((error: Error) => expect(error.message).toContain("has moved"));

    expect(Object.keys(contentsOf(folder))).toEqual(expect.arrayContaining(names));
    await expect(open(folder)).rejects.toThrow("is in use");
    await using reopened = await open(moved);
    expect(await numbersIn(reopened)).toEqual([0, 1]);
  });

  it.runIf(FOLLOWS)("saves the state of createNode in its own folder", async () => {
    const stateMachine = { apply() {}, snapshot: () => Uint8Array.of(7), restore() {} };
    const settings = { "data-dir": folder, "listen-client": "127.0.0.1:0" };
    const node = await createNode({ stateMachine, settings });
    await node.append({ value: "before" });

    swap();
    await node.append({ value: "after" });
    await node.snapshot();
    await node.close();

    expect(contentsOf(folder)).toEqual(successor);
    expect(await corruptionIn(moved)).toEqual([]);
  });

  it.runIf(FOLLOWS)("marks its own folder if the swap comes while createNode starts", async () => {
    const start = LogNode.start.bind(LogNode);
    vi.spyOn(LogNode, "start").mockImplementation((...args) => start(...args).finally(swap));
    const stateMachine = { apply() {}, snapshot: () => Uint8Array.of(7), restore() {} };
    const settings = { "data-dir": folder, "listen-client": "127.0.0.1:0" };

    await (await createNode({ stateMachine, settings })).close();

    expect(contentsOf(folder)).toEqual(successor);
    expect(readdirSync(moved)).toContain("has-state-machine");
  });

  it.runIf(FOLLOWS)("keeps to a remote store that lies in its own folder", async () => {
    await (await open(folder)).close();
    mkdirSync(join(folder, "store"));
    const settings = { ...SMALL_SEGMENTS, remoteStorageEnable: true };
    const config = { "remote.storage.location": join(folder, "store") };
    const log = await open(folder, { settings, config });
    const hasObjects = (data: string) => readdirSync(join(data, "store")).length > 0;

    swap();
    await fill(log);
    await eventually("the upload", () => hasObjects(moved) || hasObjects(folder));
    await log.close();

    expect(contentsOf(folder)).toEqual(successor);
    expect(hasObjects(moved)).toBe(true);
  });

  it("fails its calls with the cause on a system that cannot follow the folder", async () => {
    // Node's permission model forbids the path through the descriptor, which macOS lacks.
    Reflect.set(process, "permission", { has: () => false });
    const log = await open(folder, { settings: SMALL_SEGMENTS }).finally(() =>
      Reflect.deleteProperty(process, "permission"),
    );
    await fill(log, 1);

    swap();
    await expect(fill(log)).rejects.toThrow(`has moved, replaced or deleted ${folder}`);
    await log.close();

    expect(contentsOf(folder)).toEqual(successor);
    expect(await corruptionIn(moved)).toEqual([]);
  });
});

it("names the paths of a locked folder in the system's own words for an error", async () => {
  const [from, to] = [join(folder, "empty"), join(folder, "full")];
  for (const path of [from, join(to, "inner")]) mkdirSync(path, { recursive: true });
  const lock = await nodeFileSystem.lock(folder);

  const message = await nodeFileSystem.rename(from, to).catch(String);
  await lock.release();

  expect(message).toContain(`'${from}' -> '${to}'`);
});
