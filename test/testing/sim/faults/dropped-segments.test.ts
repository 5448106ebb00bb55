import { describe, expect, it } from "vitest";
import { INDEX_HEADER_BYTES } from "../../../../src/storage/log/index-entry.ts";
import type { SimHost } from "../../../../src/testing/sim/cluster/host.ts";
import { endsWithLoneIndex } from "../../../../src/testing/sim/faults/forgetful-disks.ts";
import { stopCleanly } from "../../../../src/testing/sim/matrix/cluster-image.ts";
import { SmallCluster } from "../../../support/small-cluster.ts";

/** Leaves an index without its segment. `stems` are the paths of the segments, oldest first. */
type Interruption = (disk: SimHost["disk"], stems: readonly string[]) => void;

const reset: Interruption = (disk, stems) => {
  for (const stem of stems) disk.remove(`${stem}.log`);
  for (const stem of stems.slice(1)) disk.remove(`${stem}.index`);
};

const trim: Interruption = (disk, stems) => disk.remove(`${stems[0]}.log`);

const truncation: Interruption = (disk, stems) => {
  disk.cut(`${stems.at(-1)}.index`, INDEX_HEADER_BYTES);
  disk.remove(`${stems.at(-1)}.log`);
};

describe("the fault that loses a hard state", () => {
  it.each([
    ["excuses a halt", "reset", reset, true],
    ["excuses no halt", "trim", trim, false],
    ["excuses no halt", "truncation", truncation, false],
  ])("%s for the index that a %s unlinks last", async (_verdict, _step, interrupt, halts) => {
    const cluster = await SmallCluster.started(1);
    await cluster.fill(16);
    await cluster.agreed();
    await cluster.simulation.runFor(1000);
    await stopCleanly(cluster.simulation);
    const host = cluster.host("n1");
    const paths = host.disk.files().toSorted();
    const stems = paths.filter((path) => path.endsWith(".log")).map((path) => path.slice(0, -4));

    interrupt(host.disk, stems);
    for (const path of paths) if (path.includes("hard-state")) host.disk.remove(path);
    expect(endsWithLoneIndex(host, cluster.simulation.defaultLog)).toBe(halts);

    await cluster.restarted(host);
    expect(host.halted?.kind).toBe(halts ? "corruption" : undefined);
  });
});
