import type { NodeId } from "../common/brand.ts";
import { Allowance, Budget } from "../common/budget.ts";
import { MAX_LOGS, MAX_NAMED_LOG_FILES } from "../common/limits.ts";
import type { LogId } from "../common/log-id.ts";
import type { Clock, Scheduler } from "../common/ports.ts";
import { Semaphore } from "../common/semaphore.ts";
import { StorageBudgets } from "../storage/budgets.ts";
import type { FileSystem } from "../storage/disk/file-system.ts";
import { type SharedDisk, sharedDisk } from "../storage/disk/shared-disk.ts";
import { DEFAULT_REMOTE_CACHE_BYTES } from "../storage/remote/block-cache.ts";
import { InflightWindows } from "./inflight-windows.ts";
import { type KeyBudgets, keyBudgets } from "./replica/reads/key-budgets.ts";
import { Scrubber } from "./scrubber.ts";
import { SharedTick } from "./shared-tick.ts";

/** Elections that a node begins at once. With more, their syncs would only wait for each other. */
const MAX_ELECTIONS = 3;
/** Snapshots on their way to one node. Two, so that small logs pass beside a large one. */
const MAX_SNAPSHOTS_TO_PEER = 2;

/** The options of a node that hold for all its logs together. */
export interface BudgetOptions {
  readonly heartbeatIntervalMs: number;
  readonly maxInflightBytes: number;
  readonly maxUncommittedBytes: number;
  /** How fast the scrubber reads sealed segments. Absent: it does not run. */
  readonly scrubBytesPerSecond?: number | undefined;
  /** Space for what readers fetch from the remote store. Absent: the default. */
  readonly remoteCacheBytes?: number | undefined;
  /** Files that all named logs together keep open to write. Absent: the most. */
  readonly namedLogFiles?: number | undefined;
}

interface BudgetPorts {
  readonly clock: Clock;
  readonly fileSystem: FileSystem;
  readonly scheduler: Scheduler;
}

/**
 * What all logs of a node share, so that more logs take no more of it (docs/internals/budgets.md).
 */
export class NodeBudgets {
  readonly storage: StorageBudgets;
  /** The disk as named logs use it. The default log, which all others depend on, never waits. */
  readonly sharedDisk: SharedDisk;
  /** Of named logs. */
  readonly elections = new Semaphore(MAX_ELECTIONS);
  /** Of named logs to their preferred leaders. */
  readonly handOvers = new Semaphore(1);
  readonly keys: KeyBudgets = keyBudgets();
  readonly remoteCache: Budget;
  readonly inflight: InflightWindows;
  readonly tick: SharedTick;
  /** Absent: nothing is scrubbed. */
  readonly scrubber: Scrubber | undefined;
  /** One log at a time compacts or compresses, at the full rate of the node. */
  readonly cleaning = new Semaphore(1);
  readonly #snapshots = new Map<NodeId, Semaphore>();
  readonly #maxUncommittedBytes: number;
  /** What each log has received since the disk is nearly full; absent: it is not. */
  #whileLow: Allowance<LogId> | undefined;

  constructor(options: BudgetOptions, ports: BudgetPorts) {
    const { clock, fileSystem, scheduler } = ports;
    const { namedLogFiles = MAX_NAMED_LOG_FILES, scrubBytesPerSecond } = options;
    this.storage = new StorageBudgets(fileSystem);
    this.sharedDisk = sharedDisk(fileSystem, namedLogFiles);
    this.remoteCache = new Budget(options.remoteCacheBytes ?? DEFAULT_REMOTE_CACHE_BYTES);
    this.tick = new SharedTick(clock, scheduler, options.heartbeatIntervalMs);
    this.inflight = new InflightWindows(clock, options.maxInflightBytes);
    this.scrubber =
      scrubBytesPerSecond === undefined ? undefined : new Scrubber(scheduler, scrubBytesPerSecond);
    this.#maxUncommittedBytes = options.maxUncommittedBytes;
  }

  /** A transfer needs a permit. */
  snapshotsTo(peer: NodeId): Semaphore {
    const permits = this.#snapshots.get(peer) ?? new Semaphore(MAX_SNAPSHOTS_TO_PEER);
    this.#snapshots.set(peer, permits);
    return permits;
  }

  diskSpaceChanged(low: boolean): void {
    const limit = this.#maxUncommittedBytes;
    this.#whileLow = low ? new Allowance(limit, limit / (10 * MAX_LOGS)) : undefined;
  }

  /**
   * Whether a log may store these bytes of its leader; then they are counted. The leader of each
   * log may send a nearly full disk as much as may be uncommitted, but that fits only once.
   */
  mayReceive(logId: LogId, bytes: number): boolean {
    if (this.#whileLow === undefined) return true;
    if (bytes > this.#whileLow.room(logId)) return false;
    this.#whileLow.add(logId, bytes);
    return true;
  }
}
