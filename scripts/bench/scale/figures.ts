import type { Memory } from "./process-figures.ts";

/** The figures of one reader at one follower. */
export interface TailFigures {
  readonly gigabytes: number;
  readonly coldMbPerSecond: number;
  /** CPU seconds that each GB cost the follower and the reader. */
  readonly nodeCpuSeconds: number;
  readonly readerCpuSeconds: number;
  /** The reader's rate while `batches` runs. `liveLag` is its lag in records at the end. */
  readonly liveMbPerSecond: number;
  readonly liveLag: number;
  /**
   * The rates for the same records from the page cache: as raw frames, and decoded by the client.
   */
  readonly readers: readonly {
    readonly rawMbPerSecond: number;
    readonly decodedMbPerSecond: number;
  }[];
}

/** The median figures of the restarts of a killed follower, with a cold page cache. */
export interface RestartFigures {
  readonly gigabytes: number;
  readonly segments: number;
  /** The time from the start of the process to its first answer to a reader. */
  readonly servingMs: number;
  readonly cpuMs: number;
  /** The data that the process read until then, including its own program. */
  readonly readMib: number;
  readonly memory: Memory;
}

/** Highest RSS in MiB of a node under one load. */
export interface MemoryFigures {
  readonly gigabytes: number;
  /** The name of the load. */
  readonly name: string;
  readonly leaderPeakMib: number;
  readonly followersPeakMib: readonly number[];
}

/** The figures of a follower that was wiped and catches up. */
export interface CatchUpFigures {
  readonly gigabytes: number;
  /** The time from the start of the follower until it has synced what the leader had then. */
  readonly seconds: number;
  readonly mbPerSecond: number;
  /** CPU seconds for each GB. */
  readonly leaderCpuSeconds: number;
  readonly followerCpuSeconds: number;
  readonly leaderPeakMib: number;
  readonly followerPeakMib: number;
}

/** The number of disk reads for each lookup. */
export interface LookupFigures {
  readonly gigabytes: number;
  readonly by: "offset" | "time";
  readonly lookups: number;
  readonly mostReads: number;
  readonly meanReads: number;
  /** The share of lookups that needed at most two reads. */
  readonly withinTwo: number;
  readonly p50Ms: number;
  readonly mostMs: number;
}

export interface ScaleFigures {
  readonly tails: readonly TailFigures[];
  readonly restarts: readonly RestartFigures[];
  readonly memory: readonly MemoryFigures[];
  readonly catchUps: readonly CatchUpFigures[];
  readonly lookups: readonly LookupFigures[];
}
