import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import type { LogNode } from "../../../src/node/node.ts";
import { testKey } from "../../support/encryption.ts";
import {
  changeSettings,
  expectRightIndex,
  keyFilesOf,
  newestOf,
  outcomeOf,
  put,
  restartAll,
  startIndexed,
  untilIndexed,
} from "./indexed-keys.ts";

const REMOTE = { remoteStorageEnable: true, localRetentionBytes: 4096 };

describe("a log with key.index", () => {
  it("finds the records of each key, in batches too, and keeps its files few", async () => {
    const cluster = await startIndexed(1);
    await cluster.fill(200);
    await cluster.append("k1", undefined);
    const leader = await cluster.leader();
    await cluster.result(put(leader, ["k2", "k2", "", "k3", "k2", "k2"]));
    await cluster.until(
      "a segment is compressed",
      () => cluster.traced("segment.compressed").length > 0,
    );
    await expectRightIndex(cluster);
    expect(keyFilesOf(cluster.host("n1")).length).toBeGreaterThan(0);
    expect(keyFilesOf(cluster.host("n1")).length).toBeLessThan(8);
  });

  it("is switched on for existing records, and deletes its files when switched off", async () => {
    const cluster = await startIndexed(2, { keyIndex: false });
    await cluster.fill(50);
    await changeSettings(cluster, { keyIndex: true });
    await expectRightIndex(cluster);
    await changeSettings(cluster, { keyIndex: false });
    await cluster.until("no files", () =>
      cluster.simulation.hosts.every((host) => keyFilesOf(host).length === 0),
    );
    expect(outcomeOf(await cluster.result(put(await cluster.leader(), ["k1"], null)))).toContain(
      "INVALID_ARGUMENT",
    );
    await cluster.fill(20);
    await changeSettings(cluster, { keyIndex: true });
    await expectRightIndex(cluster);
  });

  it("is refused beside compaction, but works after one", async () => {
    const compact = {
      cleanupPolicy: "compact",
      deleteRetentionMs: 0,
      minCleanableDirtyRatio: 0,
      snapshotMaxRecordBytes: 1024,
    } as const;
    const cluster = await startIndexed(3);
    await cluster.fill(30, 30);

    await expect(changeSettings(cluster, compact)).rejects.toThrow("which compaction deletes");

    // This node keeps its key files, and learns of the deletion only from a snapshot.
    const absent = await cluster.follower();
    await untilIndexed(cluster);
    cluster.simulation.kill(absent);
    await changeSettings(cluster, { ...compact, keyIndex: false });
    await cluster.append("k9", undefined);
    for (let round = 0; round < 4; round++) {
      await cluster.fill(30);
      await cluster.simulation.runFor(4000);
    }

    await changeSettings(cluster, { cleanupPolicy: "delete", keyIndex: true });
    await cluster.restarted(absent);

    await expectRightIndex(cluster);
    expect(cluster.traced("snapshot.installed").length).toBe(1);
    const node = absent.node as LogNode;
    expect(await newestOf(cluster, node, "k9")).toBeUndefined();
  });

  it("forgets trimmed records, and deletes their files", async () => {
    const cluster = await startIndexed(4);
    await cluster.append("early", "1");
    await cluster.fill(100);
    const leader = await cluster.leader();
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(85)));
    await expectRightIndex(cluster);
    expect(outcomeOf(await cluster.result(put(leader, ["early"], null)))).toBe(101);
    const firstOffsets = keyFilesOf(cluster.host("n1")).map((path) =>
      Number(/(\d{20})/.exec(path)?.[1]),
    );
    expect(Math.min(...firstOffsets)).toBeGreaterThan(60);
    await cluster.result(leader.defaultLog.replica().maintenance.trim(Offset(102)));
    await cluster.fill(3);
    await expectRightIndex(cluster);
  });

  it("decides conditions from the disk in the order of the appends", async () => {
    const cluster = await startIndexed(5);
    await cluster.fill(60, 60);
    await restartAll(cluster);
    const leader = await cluster.leader();

    const results = await cluster.result(
      Promise.all([
        put(leader, ["k3"], 3),
        put(leader, ["k20"]),
        put(leader, ["k3"], 3),
        put(leader, ["k20"], 20),
        put(leader, ["k40"], null),
        put(leader, ["new"], null),
        put(leader, ["k3"], 60),
      ]),
    );

    expect(results.map(outcomeOf)).toEqual([
      60,
      61,
      "EXPECTATION_FAILED 60",
      "EXPECTATION_FAILED 61",
      "EXPECTATION_FAILED 40",
      62,
      63,
    ]);
  });

  it("uses its files after a start, and writes none of them again", async () => {
    const cluster = await startIndexed(6);
    await cluster.fill(100);
    await cluster.simulation.runFor(1000);
    const host = cluster.host("n2");
    const before = keyFilesOf(host);
    const operations = host.disk.operationCount;
    await restartAll(cluster);
    await expectRightIndex(cluster);
    expect(keyFilesOf(host)).toEqual(before);
    expect(JSON.stringify(host.disk.operations.slice(operations))).not.toContain(".keys.tmp");
  });

  it("saves its newest keys when the node stops, so that a start reads no records", async () => {
    const cluster = await startIndexed(11);
    await cluster.fill(3);
    await untilIndexed(cluster);
    const host = await cluster.follower();
    expect(keyFilesOf(host)).toEqual([]);
    await cluster.result((host.node as LogNode).close());
    expect(keyFilesOf(host)).toEqual([expect.stringMatching(/0-3\.keys$/)]);
  });

  it.each(["flipped", "cut", "missing", "foreign"])("rebuilds a file that is %s", async (fault) => {
    const cluster = await startIndexed(7);
    await cluster.fill(100);
    const other = fault === "foreign" ? await startIndexed(8) : undefined;
    await other?.fill(100, 5);

    await restartAll(cluster, () => {
      for (const host of cluster.simulation.hosts) {
        const path = keyFilesOf(host)[0] as string;
        if (fault === "flipped") host.disk.flip(path, 4100);
        else if (fault === "cut") host.disk.cut(path, 5000);
        else {
          for (const one of keyFilesOf(host).slice(0, fault === "missing" ? 1 : 99)) {
            host.disk.remove(one);
          }
        }
        if (other === undefined) continue;
        const source = other.host(host.nodeId);
        for (const one of keyFilesOf(source)) host.disk.put(one, source.disk.readFile(one));
      }
    });

    await expectRightIndex(cluster);
    expect(cluster.traced("keys.rebuilding").length).toBe(
      ["flipped", "cut"].includes(fault) ? 3 : 0,
    );
  });

  it("needs an old encryption key no longer than the records do", async () => {
    const cluster = await startIndexed(9, {}, { encryptionKeys: [testKey(1)] });
    await cluster.fill(45);
    cluster.giveKeys([testKey(1), testKey(2)]);
    await restartAll(cluster);
    await cluster.until("the key has changed", () =>
      cluster.simulation.trace.some(
        ({ event, facts }) => event === "key.changed" && facts["from"] === 45,
      ),
    );
    await cluster.fill(45);
    await expectRightIndex(cluster);
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(60)));
    await cluster.simulation.runFor(5000);
    cluster.giveKeys([testKey(2)]);
    await restartAll(cluster);
    await expectRightIndex(cluster);
  });

  it.each([true, false])(
    "gives a new member the remote index (on at first: %s)",
    async (keyIndex) => {
      const cluster = await startIndexed(10, { ...REMOTE, keyIndex });
      const { store } = cluster;
      const objects = () => [...store.objects.keys()];

      const joining = await cluster.follower();
      cluster.simulation.kill(joining);
      await cluster.fill(100);
      await cluster.simulation.runFor(15_000);

      await changeSettings(cluster, { keyIndex: true });
      await cluster.simulation.runFor(5000);
      const keyFiles = objects().filter((name) => name.endsWith(".keys"));
      expect(keyFiles.length).toBeGreaterThan(8);

      const corrupt = keyFiles[2] as string;
      store.objects.get(corrupt)?.fill(1, 4100, 4110);
      const own = store.forNode(joining.nodeId);
      const get = vi.spyOn(own, "get");
      cluster.stores.set(joining.nodeId, own);
      await cluster.restarted(joining);
      await untilIndexed(cluster);

      const read = get.mock.calls.map(([name]) => name).filter((name) => !name.endsWith(".keys"));
      const old = read.filter((one) => one < (keyFiles[6] as string));
      expect([...new Set(old)]).toEqual([corrupt.replace(".keys", "")]);
      await expectRightIndex(cluster);

      await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(100)));
      await cluster.until("the key files are deleted", () =>
        keyFiles.slice(0, 8).every((name) => !objects().includes(name)),
      );
      expect(cluster.traced("remote.unknown").length).toBe(0);
    },
  );
});
