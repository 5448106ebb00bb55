import type { NodeId } from "../../common/brand.ts";
import {
  MAX_APPEND_ENTRIES_BYTES,
  MAX_INFLIGHT_BYTES,
  MAX_INFLIGHT_MESSAGES,
  MAX_NAMED_LOG_FILES,
  MAX_UNCOMMITTED_BYTES,
} from "../../common/limits.ts";
import { NODE_LIMITS, type NodeLimits } from "../../common/node-limits.ts";
import { type Random, randomInteger } from "../../common/platform.ts";
import type { NodeOptions } from "../../replica/log-context.ts";
import { DEFAULT_LOG_SETTINGS, type LogSettings } from "../../statemachine/settings.ts";
import type { CodecName } from "../../storage/compression/codecs.ts";
import { DATA_DIRECTORY } from "./cluster/sim-log.ts";
import { type NetworkLimits, REAL_NETWORK } from "./network/limits.ts";
import type { SetupKind } from "./setup/kinds.ts";
import type { NodeDependencies } from "../../node/node-dependencies.ts";

/**
 * The size and features of a simulated cluster. The default limits are so small that short runs
 * reach them, so a simulation for users starts from `REAL_LIMITS`.
 */
export interface SimulationOptions {
  readonly nodes: number;
  /** The names of the nodes. The default is `n1`, `n2` and so on. */
  readonly nodeIds?: readonly NodeId[];
  /**
   * The number of nodes that found the cluster. The others join when they are added. By default all
   * nodes are founders.
   */
  readonly founders?: number;
  /** What is to happen before the faults. With `grown`, only the first node is a founder. */
  readonly setup?: readonly SetupKind[];
  readonly segmentBytes: number;
  readonly maxInflightMessages: number;
  readonly maxAppendEntriesBytes: number;
  readonly maxUncommittedBytes: number;
  /** The default is 1 MiB. */
  readonly maxInflightBytes?: number;
  /** The default is so low that files are closed and reopened all the time. */
  readonly namedLogFiles?: number;
  /** The default is `SMALL_NETWORK`. */
  readonly network?: NetworkLimits;
  /**
   * The disk space that a node reserves beyond the space for uncommitted entries. The default is
   * 64 KiB.
   */
  readonly spareBytes?: number;
  /**
   * The default is 100. As in a real configuration, it may be at most half of the shortest election
   * timeout.
   */
  readonly heartbeatIntervalMs?: number;
  /** The size of each journal: a multiple of 8 KiB, and at least 64 KiB. The default is 1 MiB. */
  readonly journalBytes?: number;
  /** The speed of the scrubbers. If omitted, they do not run. */
  readonly scrubBytesPerSecond?: number;
  readonly cleanerThreads?: number;
  readonly cleanerBytesPerSecond?: number | undefined;
  readonly followerLiveMs?: number;
  /** Settings of the log that differ from the defaults. */
  readonly settings?: Partial<LogSettings>;
  /** If true, segments are deleted and compacted, and an operator runs admin commands. */
  readonly maintenance?: boolean | undefined;
  /** The number of different keys. If omitted, records have no keys. */
  readonly keys?: number | undefined;
  /** If set, the log has `key.index` all the time, or a program switches it on and off. */
  readonly keyIndex?: "always" | "switched" | undefined;
  /** If true, nodes compress cold files. */
  readonly compression?: boolean | undefined;
  /** The codec for that. The default is deflate, because a browser has no other. */
  readonly codec?: CodecName | undefined;
  readonly indexSizeMaxBytes?: number;
  readonly retentionCheckIntervalMs?: number;
  /** If true, nodes encrypt records. */
  readonly encryption?: boolean | undefined;
  /** If true, nodes share a remote store and move old segments there. */
  readonly remoteStorage?: boolean | undefined;
  /** If true, the only writer is an operator who switches between compaction and remote storage. */
  readonly switchesPolicy?: boolean | undefined;
  /** If true, the clients include named producers and consumer groups. */
  readonly names?: boolean | undefined;
  /** If true, the default log has as few clients as a named log. */
  readonly fewClients?: boolean | undefined;
  /** If true, named logs are created, used and deleted. */
  readonly logs?: boolean | undefined;
  /** If true, the clients include the workers and the operator of a queue. */
  readonly queues?: boolean | undefined;
  /** If true, nodes have the Kafka port, and the clients include Kafka clients. */
  readonly kafka?: boolean | undefined;
  /** If true, the named logs are the partitions of one Kafka topic. It needs `logs` and `kafka`. */
  readonly partitions?: boolean | undefined;
  /** If true, the named logs are the partitions of one compacted topic. It needs `logs`. */
  readonly keyedTopic?: boolean | undefined;
  /** If true, a client has many appends with conditions in flight through one producer. */
  readonly conditions?: boolean | undefined;
  /**
   * Small resource limits for the nodes. If omitted, the nodes use the production limits, which no
   * simulation reaches.
   */
  readonly limits?: DrawnLimits | undefined;
  /** A test may replace what a node gets from the simulation. */
  readonly deps?: (nodeId: NodeId, deps: NodeDependencies) => NodeDependencies;
}

/** A node's fixed limits, plus the two memory limits that its configuration sets. */
interface DrawnLimits extends NodeLimits {
  readonly inflightBytes: number;
  readonly remoteCacheBytes: number;
}

/** The limits of a real node with the default configuration. */
export const REAL_LIMITS = {
  maxInflightMessages: MAX_INFLIGHT_MESSAGES,
  maxInflightBytes: MAX_INFLIGHT_BYTES,
  maxAppendEntriesBytes: MAX_APPEND_ENTRIES_BYTES,
  maxUncommittedBytes: MAX_UNCOMMITTED_BYTES,
  namedLogFiles: MAX_NAMED_LOG_FILES,
  network: REAL_NETWORK,
} as const satisfies Partial<SimulationOptions>;

const ELECTION_TIMEOUT_MS_MIN = 500;
export const ELECTION_TIMEOUT_MS_MAX = 1000;
export const HEARTBEAT_INTERVAL_MS = 100;

/** With these limits, a node replays a few entries in as many pieces as a long log would need. */
const SMALL_PIECES = { unappliedBytes: 1024, replayBytes: 256 } as const;

const RESERVE_BYTES = 8192;
/** Blocks are small, so that a segment has several of them. */
const COMPRESSION_BLOCK_BYTES = 512;

/**
 * This is longer than any simulation, so no tombstone gets this old unless clocks are wrong by
 * days.
 */
export const TOMBSTONES_STAY_MS = 86_400_000;

/**
 * Returns the free space below which a disk counts as low. All accepted, uncommitted entries still
 * fit into it.
 */
export function lowBytes({ maxUncommittedBytes, spareBytes }: SimulationOptions): number {
  return 2 * maxUncommittedBytes + (spareBytes ?? 64 << 10);
}

/** The journal is much smaller than a real one, so that it wraps in every run. */
export function journalBytes(options: SimulationOptions): number {
  return options.journalBytes ?? 1 << 20;
}

function chooser(random: Random) {
  return <T>(...values: readonly [T, ...T[]]): T =>
    values[randomInteger(random, 0, values.length - 1)] ?? values[0];
}

/** Draws the sizes of a simulation, so that each seed reaches different limits. */
export function drawSimulationOptions(random: Random, nodes: number): SimulationOptions {
  const oneOf = chooser(random);
  return {
    nodes,
    segmentBytes: oneOf(2048, 8192, 32_768),
    maxInflightMessages: oneOf(2, 4, 16),
    maxAppendEntriesBytes: oneOf(512, 2048, 16_384),
    maxUncommittedBytes: oneOf(2048, 8192, 1 << 20),
    scrubBytesPerSecond: oneOf(2048, 16_384),
    heartbeatIntervalMs: oneOf(HEARTBEAT_INTERVAL_MS, 150, 200),
    journalBytes: oneOf(64 << 10, 256 << 10, 1 << 20),
  };
}

/**
 * Chooses random resource limits that are so small that a few records reach them. A limit that is
 * added to `NodeLimits` must be added here too, which the return type enforces.
 */
export function drawLimits(random: Random): DrawnLimits {
  const oneOf = chooser(random);
  const streamPendingBytes = oneOf(256, 512, 2048);
  return {
    pendingBytes: oneOf(2, 2, 6) * streamPendingBytes,
    streamPendingBytes,
    unsentBytes: oneOf(256, 2048, 16_384),
    // Simulated readers hold too few bytes to be counted.
    readerBytes: NODE_LIMITS.readerBytes,
    reads: NODE_LIMITS.reads,
    outcomeBytes: oneOf(256, 1024, 8192),
    roundBytes: oneOf(512, 2048, 16_384),
    jobRecordBytes: oneOf(2048, 8192, 65_536),
    // A queue that is alone reaches this only with the larger values above.
    queueRecordBytes: 16_384,
    // This limit is not drawn at random. A small value would have no effect, because a node always
    // allows each queue 1024 unfinished jobs, whatever the limit is.
    openJobs: 1_000_000,
    unappliedBytes: oneOf(256, 4096, 65_536),
    // Only the setup `long-replay` makes this limit small.
    replayBytes: NODE_LIMITS.replayBytes,
    elections: oneOf(1, 3),
    snapshotsToPeer: oneOf(1, 2),
    syncs: oneOf(1, 2, 4),
    readFiles: oneOf(1, 2, 8),
    cachedFrameBytes: oneOf(16_384, 65_536, 1 << 20),
    decryptedBytes: 4096,
    cachedIndexBytes: oneOf(1024, 65_536),
    cachedKeyBytes: oneOf(4096, 16_384),
    orderedKeyBytes: oneOf(1024, 65_536),
    recentPairs: oneOf(16, 128, 1024),
    keyReads: oneOf(1, 2),
    kafkaMemoryBytes: oneOf(16_384, 1 << 20),
    kafkaOpenRequests: oneOf(1, 2, 8),
    kafkaReadAheadBytes: oneOf(64, 1024),
    kafkaReads: oneOf(1, 2),
    kafkaLookups: oneOf(1, 2),
    inflightBytes: oneOf(16_384, 65_536),
    remoteCacheBytes: oneOf(4096, 1 << 20),
  };
}

/**
 * Draws the settings of log maintenance. Half of the simulations have no maintenance, unless
 * `always` or `compacted` is set.
 */
export function drawMaintenance(
  random: Random,
  sizes: SimulationOptions,
  { always, compacted }: { readonly always: boolean; readonly compacted: boolean },
): SimulationOptions {
  const oneOf = chooser(random);
  if (random.next() >= 0.5 && !always && !compacted) return sizes;

  const segmentBytes = oneOf(2048, 4096, 8192);
  const cleanupPolicy = compacted
    ? oneOf("compact", "compact,delete")
    : oneOf("delete", "delete", "delete", "compact", "compact,delete");
  const bytes = oneOf(undefined, segmentBytes, 3 * segmentBytes, 6 * segmentBytes);
  const ms = oneOf(undefined, undefined, 2000, 6000);
  const deletes = cleanupPolicy !== "compact";
  const compacts = cleanupPolicy !== "delete";

  const settings = {
    cleanupPolicy,
    retentionBytes: deletes ? bytes : undefined,
    retentionMs: deletes ? ms : undefined,
    segmentMs: oneOf(undefined, undefined, 1500),
    snapshotMaxRecordBytes: oneOf(1024, 4096, 16_384),
    snapshotMaxIntervalMs: oneOf(1000, 5000, 60_000),
    minCleanableDirtyRatio: oneOf(0, 0.2, 0.5),
    deleteRetentionMs: oneOf(0, 1000, 5000, TOMBSTONES_STAY_MS),
    minCompactionLagMs: oneOf(0, 0, 1000),
    compactionStrategy: oneOf("key", "key", "merge", "time-window", "tiered"),
  } as const satisfies Partial<LogSettings>;

  return {
    ...sizes,
    maintenance: true,
    segmentBytes,
    settings,
    keys: compacts ? oneOf(3, 8, 30) : undefined,
  };
}

/** Gives a third of the compacted logs a `max.compaction.lag.ms`. */
export function drawMaxLag(random: Random, options: SimulationOptions): SimulationOptions {
  const { cleanupPolicy = "delete", minCompactionLagMs = 0 } = options.settings ?? {};
  if (cleanupPolicy === "delete" || random.next() >= 1 / 3) return options;
  const maxCompactionLagMs = minCompactionLagMs + chooser(random)(10_000, 16_000);
  return { ...options, settings: { ...options.settings, maxCompactionLagMs } };
}

/** Draws small values of `segment.records` and `compaction.window.ms`. */
export function drawShortSegments(
  random: Random,
): Readonly<Record<"segmentRecords" | "compactionWindowMs", number>> {
  const oneOf = chooser(random);
  return { segmentRecords: oneOf(1, 5, 20), compactionWindowMs: oneOf(1, 500, 3000) };
}

/** Draws a run with a compacted topic, whose tombstones are dropped soon. */
export function drawKeyedTopic(
  random: Random,
  { settings }: SimulationOptions,
): Partial<SimulationOptions> {
  const policy = { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 } as const;
  const limits = { retentionBytes: undefined, retentionMs: undefined };
  const times = { deleteRetentionMs: chooser(random)(0, 500), snapshotMaxIntervalMs: 1000 };
  const all = { ...settings, ...policy, ...limits, ...times, segmentMs: 1000 };
  return { keyedTopic: true, logs: true, settings: all };
}

/** Draws a compacted log that can change to remote storage, often during a slow compaction. */
export function drawPolicySwitches(random: Random): Partial<SimulationOptions> {
  return {
    switchesPolicy: true,
    maintenance: true,
    remoteStorage: true,
    segmentBytes: 1024,
    keys: 3,
    cleanerBytesPerSecond: chooser(random)(undefined, 4000, 16_000),
    settings: { cleanupPolicy: "compact", deleteRetentionMs: 0, localRetentionBytes: 1 },
  };
}

/** Draws the settings of logs whose old part is in the remote store. */
export function drawRemoteStorage(random: Random, sizes: SimulationOptions): SimulationOptions {
  const oneOf = chooser(random);
  const segmentBytes = oneOf(1024, 2048, 4096);
  const settings = {
    cleanupPolicy: "delete",
    retentionBytes: oneOf(undefined, 10 * segmentBytes, 30 * segmentBytes),
    segmentMs: oneOf(undefined, undefined, 1500),
    remoteStorageEnable: true,
    localRetentionBytes: oneOf(1, segmentBytes, 3 * segmentBytes),
    localRetentionMs: oneOf(undefined, 3000),
  } as const satisfies Partial<LogSettings>;
  return { ...sizes, maintenance: true, remoteStorage: true, segmentBytes, settings };
}

/** Adds keys and `key.index` to a log, unless it is compacted. */
export function drawKeyIndex(random: Random, options: SimulationOptions): SimulationOptions {
  if (options.keys !== undefined) return options;
  const oneOf = chooser(random);
  const keyIndex = oneOf("always", "always", "switched");
  const settings = { ...options.settings, keyIndex: keyIndex === "always" };
  return { ...options, keyIndex, keys: oneOf(4, 16, 64), settings };
}

/**
 * Returns the options of a simulated node.
 * @param join The members through which the node joins the cluster. Undefined for a founder.
 */
export function nodeOptions(
  nodeId: NodeId,
  founders: readonly NodeId[],
  join: readonly NodeId[] | undefined,
  options: SimulationOptions,
): NodeOptions {
  const { segmentBytes, maxInflightMessages, maxAppendEntriesBytes, maxUncommittedBytes } = options;
  return {
    nodeId,
    dataDirectory: DATA_DIRECTORY,
    voters: join === undefined ? founders : [],
    // The simulated network delivers by name.
    voterAddresses: founders.includes(nodeId)
      ? new Map(founders.map((name) => [name, name]))
      : undefined,
    peerAddress: nodeId,
    join,
    clientAddresses: new Map([...founders, nodeId].map((name) => [name, name])),
    electionTimeoutMsMin: ELECTION_TIMEOUT_MS_MIN,
    electionTimeoutMsMax: ELECTION_TIMEOUT_MS_MAX,
    heartbeatIntervalMs: options.heartbeatIntervalMs ?? HEARTBEAT_INTERVAL_MS,
    maxInflightMessages,
    maxAppendEntriesBytes,
    maxUncommittedBytes,
    limits: {
      ...(options.limits ?? NODE_LIMITS),
      ...(options.setup?.includes("long-replay") === true && SMALL_PIECES),
    },
    maxInflightBytes: options.limits?.inflightBytes ?? options.maxInflightBytes ?? 1 << 20,
    remoteCacheBytes: options.limits?.remoteCacheBytes,
    scrubBytesPerSecond: options.scrubBytesPerSecond,
    // A run waits for whole rounds, and its tiny segments would count as many files.
    scrubsContinuously: true,
    cleanerThreads: options.cleanerThreads,
    cleanerBytesPerSecond: options.cleanerBytesPerSecond,
    indexSizeMaxBytes: options.indexSizeMaxBytes,
    retentionCheckIntervalMs: options.retentionCheckIntervalMs,
    followerLiveMs: options.followerLiveMs,
    namedLogFiles: options.namedLogFiles ?? 3,
    journalBytes: journalBytes(options),
    compressionType: options.compression === true ? (options.codec ?? "deflate") : "none",
    compressionBlockBytes: COMPRESSION_BLOCK_BYTES,
    space: { lowBytes: lowBytes(options), reserveBytes: RESERVE_BYTES },
    settings: { ...DEFAULT_LOG_SETTINGS, ...options.settings, segmentBytes },
  };
}

/** The options of a run. The same options always give the same trace. */
export interface RunOptions {
  readonly seed: number;
  /** The number of voters, usually 3 or 5. */
  readonly nodes: number;
  /** The simulated time during which faults are injected. */
  readonly faultsMs: number;
  /** The name of a mix in `FAULT_MIXES`, or fault kinds separated by commas. */
  readonly faults: string;
  /**
   * The setup, as in `--past`: `none`, `drawn`, `always`, or kinds separated by commas. If omitted,
   * it is `none`.
   */
  readonly past?: string;
  /** The numbers of the injections that are left out. */
  readonly skip: readonly number[];
}

/** The default of `--past`. */
export const DEFAULT_SETUP = "drawn";

export const MAX_NODES = 7;

export const DEFAULT_RUN: Omit<RunOptions, "seed"> = {
  nodes: 3,
  faultsMs: 22_000,
  faults: "default",
  skip: [],
};

/** Options that a test sets instead of the drawn ones. */
export type OptionOverrides = Partial<SimulationOptions>;

/** Returns the command line that repeats the run. */
export function replayLine({
  seed,
  nodes,
  faultsMs,
  faults,
  past = "none",
  skip,
}: RunOptions): string {
  const parts = [`balsa sim run --seed ${seed}`];
  if (nodes !== DEFAULT_RUN.nodes) parts.push(`--nodes ${nodes}`);
  if (faultsMs !== DEFAULT_RUN.faultsMs) parts.push(`--duration ${faultsMs}ms`);
  if (faults !== DEFAULT_RUN.faults) parts.push(`--faults ${faults}`);
  if (past !== DEFAULT_SETUP) parts.push(`--past ${past}`);
  if (skip.length > 0) parts.push(`--skip ${skipText(skip)}`);
  return parts.join(" ");
}

/** Writes numbers as ranges: `1-7,9`. */
export function skipText(skip: readonly number[]): string {
  const ranges: { first: number; last: number }[] = [];
  for (const number of [...skip].sort((a, b) => a - b)) {
    const range = ranges.at(-1);
    if (range !== undefined && number <= range.last + 1) range.last = number;
    else ranges.push({ first: number, last: number });
  }
  return ranges.map(({ first, last }) => (first === last ? first : `${first}-${last}`)).join(",");
}

/** The limit allows every number of up to six digits once. */
const MAX_SKIPPED = 1_000_000;

/** @throws Error when `text` is not made of numbers and ranges. */
export function parseSkip(text: string): readonly number[] {
  if (text === "") return [];
  let count = 0;
  return text.split(",").flatMap((part) => {
    const [, first, last = first] = /^(\d{1,6})(?:-(\d{1,6}))?$/.exec(part.trim()) ?? [];
    const length = Number(last) - Number(first) + 1;
    if (!(length > 0)) throw new Error(`"${part}" is neither a number nor a range like 3-7`);
    count += length;
    if (count > MAX_SKIPPED) throw new Error(`the ranges have more than ${MAX_SKIPPED} numbers`);
    return Array.from({ length }, (_, i) => Number(first) + i);
  });
}
