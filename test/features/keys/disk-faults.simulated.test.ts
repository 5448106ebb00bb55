import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { randomInteger } from "../../../src/common/platform.ts";
import type { LogNode } from "../../../src/node/node.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import { randomOutcomes } from "../../../src/testing/sim/disk/write-outcome.ts";
import { testKey } from "../../support/encryption.ts";
import { byTier } from "../../support/seed.ts";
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

const KEY_FILES = /\/keys\//;

describe("the key index on a failing disk", () => {
  it("is right after a power loss at each kind of its disk operations", async () => {
    const cluster = await startIndexed(1);
    const { simulation } = cluster;
    const places = [
      /create.*keys/,
      /write.*keys/,
      /sync.*keys\.tmp/,
      /rename.*keys/,
      /sync.*keys$/,
      /unlink.*keys/,
    ];

    for (const place of places) {
      for (const side of ["before", "after"] as const) {
        const host = await cluster.follower();
        void host.disk.stopAtOperation(place, side);
        for (let round = 0; !host.disk.frozen; round++) {
          expect(round, String(place)).toBeLessThan(100);
          await cluster.fill(3);
        }
        simulation.crash(host, randomOutcomes(simulation.fork()));
        await cluster.restarted(host);
        await untilIndexed(cluster);
      }
    }

    await expectRightIndex(cluster);
    await simulation.runFor(1000);
    // No unfinished or replaced file stays behind.
    for (const host of simulation.hosts) {
      const ranges = keyFilesOf(host).map((path) => /(\d+)-(\d+)\.keys$/.exec(path) ?? []);
      const ends = [0, ...ranges.slice(0, -1).map(([, , end]) => Number(end))];
      expect(ranges.map(([, from]) => Number(from))).toEqual(ends);
    }
  });

  // Even seeds have remote storage, and every third seed has encryption.
  it.each(byTier([2, 3], [1, 2, 3]))(
    "is right after random changes and faults (seed %i)",
    async (seed) => {
      const settings =
        seed % 2 === 0 ? { remoteStorageEnable: true, localRetentionBytes: 4096 } : {};
      const cluster = await startIndexed(seed, settings, {
        encryptionKeys: seed % 3 === 0 ? [testKey(1)] : [],
      });
      const { simulation } = cluster;
      const random = simulation.fork();
      const below = (limit: number) => randomInteger(random, 0, limit - 1);

      for (let round = 0; round < byTier(12, 24); round++) {
        await cluster.fill(below(20), 1 + below(9));
        const host = simulation.hosts[below(3)] as SimHost;
        const log = await cluster.leadingLog();

        const action = below(5);
        if (action === 0) await changeSettings(cluster, { keyIndex: below(3) > 0 });
        else if (action === 1) {
          const offset = Offset(below(log.status().highWatermark + 1));
          await cluster.result(log.replica().maintenance.trim(offset));
        } else if (action > 2) {
          simulation.crash(host, randomOutcomes(random));
          const path = keyFilesOf(host).find(() => below(3) === 0);
          const bytes = path === undefined ? 0 : host.disk.readFile(path).length;
          if (path !== undefined && bytes > 0) host.disk.flip(path, below(bytes));
          await cluster.fill(below(30));
          await cluster.restarted(host);
        }
      }

      await changeSettings(cluster, { keyIndex: true });
      await expectRightIndex(cluster);
      await simulation.runFor(15_000);
      expect(cluster.openLogs.flatMap((log) => log.problems())).toEqual([]);
    },
  );

  it("answers from memory while it cannot write, and reports that as a problem", async () => {
    const cluster = await startIndexed(2);
    const { disk, node } = cluster.host("n1");
    const problems = () => (node as LogNode).defaultLog.problems();
    disk.fault({ operation: "write", path: KEY_FILES, effect: "fail", times: 1e6 });
    await cluster.fill(30);
    await expectRightIndex(cluster);
    expect(problems()).toEqual([]);
    await cluster.simulation.runFor(11_000);
    expect(problems()).toMatchObject([{ kind: "keyIndex", what: expect.stringContaining("EIO") }]);
    disk.clearFaults();
    await cluster.until("the problem has ended", () => problems().length === 0);
    await expectRightIndex(cluster);
  });

  it.each(["hang", "fail"] as const)(
    "refuses a condition if reads %s, but no other append",
    async (effect) => {
      const cluster = await startIndexed(3);
      await cluster.fill(40, 40);
      await restartAll(cluster);
      const leader = await cluster.leader();
      const { disk } = cluster.host(leader.nodeId);
      disk.fault({ operation: "read", path: KEY_FILES, effect });
      const results = await cluster.result(
        Promise.all([put(leader, ["k1"], null), put(leader, ["other"])]),
      );
      expect(results.map(outcomeOf)).toEqual(["UNAVAILABLE undefined", 40]);
      await untilIndexed(cluster);
      expect(outcomeOf(await cluster.result(put(leader, ["k1"], 1)))).toBe(41);
    },
  );

  it("distrusts files of records that the log does not have any more", async () => {
    // Two runs of one seed have the same cluster id, and differ from the first append on.
    const [cluster, other] = [await startIndexed(4), await startIndexed(4)];
    expect(other.simulation.clusterId).toBe(cluster.simulation.clusterId);
    await cluster.fill(50);
    await other.simulation.runFor(100);
    await other.fill(90, 5);
    await restartAll(cluster, () => {
      for (const host of cluster.simulation.hosts) {
        const source = other.host(host.nodeId);
        for (const path of keyFilesOf(host)) host.disk.remove(path);
        for (const path of keyFilesOf(source)) host.disk.put(path, source.disk.readFile(path));
      }
    });
    await expectRightIndex(cluster);
  });

  it("never says that a key is absent while it is being built", async () => {
    const cluster = await startIndexed(5, { keyIndex: false });
    await cluster.fill(40, 40);
    const leader = await cluster.leader();
    const { disk } = cluster.host(leader.nodeId);
    disk.fault({ operation: "write", path: KEY_FILES, effect: "hang" });
    await changeSettings(cluster, { keyIndex: true });
    await cluster.fill(1);
    const newest = newestOf(cluster, leader, "k0");
    await expect(newest).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(outcomeOf(await cluster.result(put(leader, ["k39"], null)))).toContain("UNAVAILABLE");
  });
});
