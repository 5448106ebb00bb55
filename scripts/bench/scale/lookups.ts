import type { Offset } from "#dist/common/brand.js";
import { randomInteger, seededRandom } from "#dist/common/ports.js";
import { withOverrides } from "#dist/storage/disk/file-system.js";
import { openDataDirectory } from "#dist/storage/data-directory.js";
import type { WriteAheadLog } from "#dist/storage/log/write-ahead-log.js";
import type { LogListener, SegmentStatus } from "#dist/storage/types.js";
import { nodeFileSystem } from "#dist/storage/node-file-system.js";
import type { StoppedNode } from "./log-adoption.ts";

/**
 * Finds records by offset and by time in the log of a stopped node, and counts the reads of the
 * disk at the FileSystem port. Nothing is cached: one lookup in a segment, then the log is opened
 * again. usage: lookups JSON
 */
export interface LookupTask extends StoppedNode {
  /** The number of lookups of each kind. */
  readonly count: number;
}

/** Reads of the disk that each lookup took, and how long in milliseconds. */
export interface Lookups {
  readonly reads: readonly number[];
  readonly ms: readonly number[];
}

export interface LookupResult {
  readonly byOffset: Lookups;
  readonly byTime: Lookups;
}

let reads = 0;

/** The machine's file system, wrapped to count reads. */
const fileSystem = withOverrides(nodeFileSystem, {
  async open(path, mode) {
    const file = await nodeFileSystem.open(path, mode);
    const read = file.read.bind(file);
    file.read = (into, position) => {
      reads++;
      return read(into, position);
    };
    return file;
  },
});
const listener: LogListener = {
  persisted: () => undefined,
  failed: (error) => {
    throw error;
  },
  corruptionFound: () => undefined,
  segmentRebuilt: () => undefined,
  segmentRolled: () => undefined,
  segmentSealed: () => undefined,
};

type Look = (log: WriteAheadLog, segment: SegmentStatus) => Promise<unknown>;

async function measure(task: LookupTask, look: Look): Promise<Lookups> {
  const found: { reads: number[]; ms: number[] } = { reads: [], ms: [] };
  const random = seededRandom(2);
  while (found.reads.length < task.count) {
    const { dataDirectory, nodeId } = task;
    const data = await openDataDirectory(fileSystem, dataDirectory, { nodeId, random });
    const log = await data.openLog(listener);
    for (const segment of log.segments().filter(({ state }) => state === "sealed")) {
      const before = reads;
      const startedMs = performance.now();
      await look(log, segment);
      found.ms.push(performance.now() - startedMs);
      found.reads.push(reads - before);
    }
    await data.close();
  }
  return found;
}

const task = JSON.parse(process.argv[2] ?? "{}") as LookupTask;
const random = seededRandom(3);
const result: LookupResult = {
  byOffset: await measure(task, (log, { baseOffset, nextOffset }) =>
    log.locate(randomInteger(random, baseOffset, nextOffset - 1) as Offset),
  ),
  byTime: await measure(task, (log, { firstTimestamp, lastTimestamp }) =>
    log.locateTime(randomInteger(random, firstTimestamp, lastTimestamp)),
  ),
};
console.log(JSON.stringify(result));
