// @module-tag release-only
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { connect, LogError } from "../../src/index.ts";
import { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { appendFileTo } from "../../scripts/support/cluster-commands.ts";
import {
  copyOf,
  membersOf,
  stopHealthy,
  untilSettled,
  verifyData,
} from "../support/cluster-state.ts";
import { byTier, IS_SECOND_TIER } from "../support/seed.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";
import { sealedHashes, segmentDifferences } from "../support/cluster-segments.ts";
import { DiskSampler } from "../support/disk-sampler.ts";
import { KeyedWriter } from "../support/keyed-writer.ts";
import { killStorm } from "../support/kill-storm.ts";
import { followMap, mapDifferences, mapOf } from "../support/map-reader.ts";
import { writeNumberedLines } from "../support/real-input.ts";
import { sharedFolder } from "../support/temporary-folder.ts";

const MIB = 1 << 20;
const FILE_MIB = 10;
/** How often the file is appended, at least. `FEED_MIB=200` runs the full size. */
const FEEDS = Number(process.env["FEED_MIB"] ?? 60) / FILE_MIB;
/** The bound of the disk needs many bytes, but the CPU time grows with the number of records. */
const JOINED_LINES = byTier(20, 1);
const KILLS = byTier(1, 5);
const LAST_KEY = "the end";
const VERBOSE = process.env["FEED_VERBOSE"] !== undefined;

function tell(facts: object): void {
  if (VERBOSE) console.log(JSON.stringify(facts));
}

function logStartBeyond(cluster: ProcessCluster, offset: number): Promise<number> {
  return eventually(`a log start beyond ${offset}`, async () => {
    const starts = (await membersOf(cluster)).map(({ logStartOffset }) => logStartOffset);
    return starts.find((start) => start > offset);
  });
}

/** Returns the error that a node gives to a reader whose records are already deleted. */
async function tooLate(address: string): Promise<LogError | undefined> {
  await using client = await connect({ endpoints: [address] });
  try {
    for await (const _ of client.tail({ from: { offset: 0 }, to: 1, consistency: "local" })) break;
    return undefined;
  } catch (thrown) {
    return LogError.from(thrown);
  }
}

/** Waits until all nodes have applied everything, and deleted what they need not keep. */
async function quiet(cluster: ProcessCluster, keptBytes = Number.POSITIVE_INFINITY): Promise<void> {
  await eventually("nothing is left that may go", async () => {
    const members = await membersOf(cluster);
    const rest = members.map(({ segments: [, ...younger] }) =>
      younger.reduce((sum, { bytes }) => sum + bytes, 0),
    );
    return members.length > 0 && rest.every((bytes) => bytes < keptBytes);
  });
  await untilSettled(cluster);
  await eventually("the same segments on all nodes", () => {
    const directories = cluster.nodes.map(({ dataDirectory }) => dataDirectory);
    const names = directories.map((directory) => readdirSync(join(directory, "log")).join());
    return new Set(names).size === 1;
  });
}

/** Checks that all nodes have identical sealed files, and that `balsa verify` passes. */
async function expectEqualLogs(cluster: ProcessCluster, atLeast: number): Promise<void> {
  await stopHealthy(cluster);
  await verifyData(cluster);
  const directories = cluster.dataDirectories;
  const hashes = new Map(directories.map(([id, directory]) => [id, sealedHashes(directory)]));
  expect(segmentDifferences(hashes)).toEqual([]);
  expect(hashes.get("n1")?.size).toBeGreaterThanOrEqual(atLeast);
}

/** Checks that every node serves the repeated lines of the file, from the log start on. */
async function expectLines(cluster: ProcessCluster, lines: number, fed: number): Promise<void> {
  const start = (await membersOf(cluster))[0]?.logStartOffset ?? 0;
  const end = fed * lines;
  for (const id of cluster.nodeIds) {
    const { records } = await copyOf(cluster, id);
    expect([id, records[0]?.offset, records.length]).toEqual([id, start, end - start]);
    const wrong = records.find(({ offset, value }) => !value.startsWith(`${offset % lines} `));
    expect(wrong).toBeUndefined();
    const late = await tooLate(cluster.node(id).client);
    expect(late).toMatchObject({ code: "OFFSET_TRIMMED", logStartOffset: start });
  }
}

describe("three processes with segments of 1 MiB that keep 8 MiB", () => {
  const directory = sharedFolder();
  const input = join(directory, "lines.txt");
  let lines = 0;
  beforeAll(() => {
    lines = writeNumberedLines(input, FILE_MIB * MIB, JOINED_LINES);
  });

  it("hold a bounded part of a file through kills; one that is wiped gets a snapshot", async () => {
    await using cluster = await ProcessCluster.start({
      segmentBytes: "1MiB",
      settings: { "log.retention.bytes": "8MiB" },
    });
    using sampler = new DiskSampler(new Map(cluster.dataDirectories));
    let faulty = true;
    const feed = async () => {
      let fed = 0;
      for (; faulty || fed < FEEDS; fed++) await appendFileTo(cluster, input);
      return fed;
    };
    const faults = async () => {
      const begun = await logStartBeyond(cluster, 0);
      await cluster.kill("n3");
      cluster.wipe("n3");
      await logStartBeyond(cluster, begun);
      cluster.start("n3");
      return killStorm(cluster, { seed: 1, kills: KILLS });
    };
    const [fell, fed] = await Promise.all([faults().finally(() => (faulty = false)), feed()]);
    await quiet(cluster, 8 * MIB);

    const wiped = (await membersOf(cluster)).find(({ id }) => id === "n3");
    expect(wiped).toMatchObject({ role: "nonVoter", highWatermark: fed * lines });
    expect(cluster.output("n3")).toContain("snapshot.installed");
    tell({ fed, fell, samples: sampler.samples, most: [...sampler.most] });
    await expectLines(cluster, lines, fed);
    for (const most of sampler.most.values()) expect(most).toBeLessThan(MAX_DISK_BYTES);
    await expectEqualLogs(cluster, 7);
  });
});

/** The sum of 8 MiB kept, 16 for followers and transfers, pending appends, and a margin. */
const MAX_DISK_BYTES = 48 * MIB;

/** Waits until these nodes have compacted and deleted the log's entries up to `index`. */
async function compactedTo(cluster: ProcessCluster, index: number, nodeIds: readonly string[]) {
  await eventually(`${nodeIds.join()} compacted to ${index}`, async () => {
    const members = (await membersOf(cluster)).filter(({ id }) => nodeIds.includes(id));
    const gone = members.every(({ segments: [first] }) => (first?.firstIndex ?? 0) > index);
    return members.length === nodeIds.length && gone;
  });
}

/**
 * Compacts the whole log on all nodes, however little of it is dirty, and waits for that. A node
 * may have compacted just before, and would otherwise rightly wait for more records.
 */
async function compactAll(cluster: ProcessCluster): Promise<void> {
  await using client = await connect({ endpoints: [...cluster.endpoints], retry: LONG_RETRY });
  const timeLimit = { timeoutMs: LONG_RETRY.maxElapsedMs };
  await client.admin.changeSettings({ minCleanableDirtyRatio: 0 }, timeLimit);
  const { index } = await client.admin.triggerSnapshot(timeLimit);
  await compactedTo(cluster, index, cluster.nodeIds);
}

const ROUNDS = 25;
const WIPED_AFTER = 12;

/** Restarts the node with an empty disk, once the others lack the first entry of the log. */
async function loseDisk(cluster: ProcessCluster, nodeId: string): Promise<void> {
  await cluster.kill(nodeId);
  cluster.wipe(nodeId);
  await compactedTo(
    cluster,
    1,
    cluster.nodeIds.filter((id) => id !== nodeId),
  );
  cluster.start(nodeId);
}

// test/features/compaction/compacting.simulated.test.ts has the wiped node and the
// crashes, and shop.system.test.ts compacts on real nodes.
if (IS_SECOND_TIER) {
  describe("three processes that compact a package database", () => {
    const start = () =>
      ProcessCluster.start({
        segmentBytes: "1MiB",
        settings: {
          "log.cleanup.policy": "compact",
          "log.min.cleanable.dirty.ratio": "0.1",
          "snapshot.max.record.bytes.between": "2MiB",
        },
      });

    /** Checks that the records of every node result in the map that the writer has. */
    async function expectMap(cluster: ProcessCluster, writer: KeyedWriter): Promise<void> {
      for (const id of cluster.nodeIds) {
        const { state, records, faults } = await mapOf(cluster, id);
        tell({ id, records, keys: state.size, written: writer.written });
        expect([id, faults, mapDifferences(state, writer.state)]).toEqual([id, [], []]);
        expect(records).toBeLessThan(writer.written / 4);
      }
    }

    it("keep the newest record of every key through kills, for readers too", async () => {
      await using cluster = await start();
      const writer = await KeyedWriter.connect(cluster.endpoints);
      const following = followMap(cluster.endpoints, LAST_KEY);
      let round = 0;
      while (round < WIPED_AFTER) await writer.round(round++);
      await loseDisk(cluster, "n3");

      let storming = true;
      const write = async () => {
        while (storming || round < ROUNDS) await writer.round(round++);
      };
      const storm = killStorm(cluster, { seed: 2, kills: KILLS }).finally(() => (storming = false));
      const [fell] = await Promise.all([storm, write()]);
      await writer.end(LAST_KEY);
      tell({ fell, written: writer.written });
      expect(writer.failures).toEqual([]);

      const followed = await following;
      await compactAll(cluster);
      await expectMap(cluster, writer);
      expect(followed.faults).toEqual([]);
      expect(mapDifferences(followed.state, writer.state)).toEqual([]);
      await quiet(cluster);
      await expectEqualLogs(cluster, 0);
    });
  });
}
