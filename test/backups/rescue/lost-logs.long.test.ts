import { mkdirSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { logIdAt } from "../../../src/cli/directories/directory-logs.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { Rescue } from "../../../src/backups/rescue/rescue.ts";
import { ALL_LOST, everyBoundary, type SimDisk } from "../../../src/testing/sim/disk/index.ts";
import type { FileSystem } from "../../../src/storage/disk/file-system.ts";
import { keptCutName } from "../../../src/storage/disk/layout.ts";
import { dumpFrames } from "../../../src/storage/recovery/dump.ts";
import { gathered, putBack } from "./copied-directories.ts";
import { LARGE, rescued } from "./rescue-steps.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Kills a node whose journal alone has three records of the log `t`. */
async function killed(partitions = 1, nodes = 1) {
  const cluster = await new SmallCluster(1, LARGE, { nodes }).startFounders();
  const { catalogue } = await cluster.leader();
  const log = await cluster.result(catalogue.create("t", LARGE, { partitions }));
  await cluster.simulation.runFor(3000);
  const early = gathered(cluster.simulation.hosts);
  await cluster.on(log).fill(3);
  await cluster.simulation.runFor(30);

  const disk = gathered(cluster.simulation.hosts);
  cluster.stop();
  return { cluster, disk, early, id: log.id };
}

function remove(disk: SimDisk, prefix: string): void {
  for (const path of disk.files()) if (path.startsWith(prefix)) disk.remove(path);
}

/** Returns the offsets of the records in all folders that the rescue has kept. */
async function keptOffsets(disk: SimDisk): Promise<readonly number[]> {
  const folders = new Set(disk.files().flatMap((path) => path.match(/^\w+\/cut-[^/]+/) ?? []));
  const offsets: number[] = [];
  for (const folder of folders) {
    for await (const { fault, header } of dumpFrames(disk.mount(), folder)) {
      expect(fault).toBeUndefined();
      if (header?.type === "data") offsets.push(header.baseOffset);
    }
  }
  return offsets;
}

describe("a rescue keeps the records that only the journal has", () => {
  it.each([
    ["a lost log", 1],
    ["a partition that begins again empty", 2],
  ])("of %s, and the node reports them", async (_, partitions) => {
    const { cluster, disk, id } = await killed(partitions);
    remove(disk, `n1/logs/${id}/`);

    const plan = await rescued(disk, ["n1"]);
    const host = cluster.host("n1");
    putBack(disk, host);
    const { defaultLog } = await cluster.restarted(host);
    await cluster.simulation.runFor(6000);

    expect(plan.lost.map(({ isEmptied }) => isEmptied === true)).toEqual([partitions > 1]);
    expect(await keptOffsets(gathered([host]))).toEqual([0, 1, 2]);
    const name = partitions > 1 ? "t@0" : "t";
    expect(plan.journaled).toEqual([{ name, path: expect.stringContaining(id) }]);
    expect(defaultLog.problems()).toMatchObject([
      { kind: "cutKept", what: expect.stringContaining(id) },
    ]);
  });

  it("of a log that continues from the older copy of another directory", async () => {
    const { disk, early, id } = await killed(1, 3);
    remove(disk, `n1/logs/${id}/`);
    remove(disk, "n2/");
    for (const path of early.files()) {
      if (path.startsWith("n2/")) disk.put(path, early.readFile(path));
    }

    const { best, logs } = await rescued(disk, ["n1", "n2"]);

    expect([best.path, logs[0]?.log.nextOffset]).toEqual(["n1", 0]);
    expect(await keptOffsets(disk)).toEqual([0, 1, 2]);
  });

  it("in no folder if their log survives", async () => {
    const { disk } = await killed();

    expect((await rescued(disk, ["n1"])).logs[0]?.log.nextOffset).toBe(3);
    expect(await keptOffsets(disk)).toEqual([]);
  });

  it("once, wherever it is interrupted", async () => {
    const { disk, id } = await killed();
    remove(disk, `n1/logs/${id}/`);
    const run = async (fileSystem: FileSystem) =>
      void (await (await Rescue.open({ fileSystem, random: seededRandom(1) }, ["n1"])).run());
    const isTried = (label: string) => label.startsWith("after") && /sync|rename/.test(label);

    for await (const { disk: crashed, label } of everyBoundary(() => {}, run, disk, isTried)) {
      crashed.crash(ALL_LOST);
      await rescued(crashed, ["n1"]);
      expect(await keptOffsets(crashed), label).toEqual([0, 1, 2]);
    }
  });

  it.each([
    [undefined, "2-0123456789abcdef"],
    ["1-fedcba9876543210", "1-fedcba9876543210"],
    ["", ""],
  ])(
    "under a name that gives dump the keys of a log with the cipher id %j",
    async (cipherId, id) => {
      const parent = temporaryFolder();
      const name = keptCutName(7, "0123abcd", { id: "2-0123456789abcdef", cipherId });
      mkdirSync(`${parent}/${name}`);

      for (const end of ["", "/", "/0.log"]) {
        expect(await logIdAt(`${parent}/${name}${end}`)).toBe(id);
      }
    },
  );
});
