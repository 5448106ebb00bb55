import { describe, expect, it } from "vitest";
import { claimSpace, type IndexContext } from "../../../src/features/keys/history/index-context.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import { leaveFree } from "../../../src/testing/sim/faults/disk-faults.ts";
import { lowBytes } from "../../../src/testing/sim/options.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { DirectorySpace } from "../../../src/storage/disk/reserve.ts";
import { keyFileBytes } from "../../../src/storage/keys/key-file.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { filesOf } from "../../support/named-logs.ts";

const makeRoom = (host: SimHost) => leaveFree(host, 1 << 30);

const isLow = ({ simulation }: SmallCluster) =>
  simulation.trace.some(({ event }) => event === "disk.low");

describe("a disk that fills up between two checks of its free space", () => {
  it("does not halt a follower that catches up", async () => {
    const sizes = { maxUncommittedBytes: 16 << 10, segmentBytes: 1 << 20 };
    const cluster = await SmallCluster.started(1, {}, sizes);
    const markBytes = lowBytes(cluster.simulation.options);
    await cluster.agreed();
    const behind = await cluster.follower();
    cluster.simulation.kill(behind);
    for (let bytes = 0; bytes < 2 * markBytes; bytes += 4000) {
      await cluster.append("k", "x".repeat(4000));
    }
    const { defaultLog } = await cluster.restarted(behind);
    await cluster.until("it begins to catch up", () => defaultLog.status().highWatermark > 0);
    leaveFree(behind, markBytes - 1);
    await cluster.simulation.runFor(2000);
    expect(behind.halted).toBeUndefined();
    expect(isLow(cluster)).toBe(true);
    makeRoom(behind);
    await cluster.agreed();
  });

  it("gets the rest of several new logs only when it has room again", async () => {
    const cluster = await SmallCluster.started(1);
    await cluster.agreed();
    const behind = await cluster.follower();
    cluster.simulation.kill(behind);
    const ids: string[] = [];
    for (const name of "abcdef") ids.push(await cluster.create(name));
    const begun = () => ids.filter((id) => filesOf(behind, id).length > 0).length;
    cluster.simulation.start(behind);
    await cluster.until("it creates the first log", () => begun() > 0);
    // The disk is so slow that the next check comes before any log is complete.
    behind.disk.fault({ operation: "write", effect: "slow", delayMs: 1000, times: Infinity });
    leaveFree(behind, lowBytes(cluster.simulation.options) - 1);
    await cluster.until("the disk is low", () => isLow(cluster));
    behind.disk.clearFaults();
    await cluster.simulation.runFor(2000);
    expect(begun()).toBeLessThan(ids.length);
    makeRoom(behind);
    await cluster.until("it has all logs", () => ids.every((id) => behind.node?.find(id)?.healthy));
  });

  it("gets no second file of the key index if the spare space holds only one", async () => {
    const pairs = 1000;
    const marks = { lowBytes: 4 * keyFileBytes(pairs), reserveBytes: 0 };
    const disk = new SimDisk();
    const fileSystem = disk.mount();
    await fileSystem.makeDirectory("data");
    disk.capacityBytes = Math.floor(marks.lowBytes / 2 + 1.5 * keyFileBytes(pairs));
    const space = new DirectorySpace(fileSystem, "data", marks);
    await space.check();
    const context = { replica: { directory: { space } } } as IndexContext;
    claimSpace(context, pairs);
    expect(() => claimSpace(context, pairs)).toThrow("no room for a key file");
  });
});
