import { LogIndex, type NodeId } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { FrameBlock } from "../../../common/frame.ts";
import { DEFAULT_LOG, isDefaultLog, type LogId, type LogRef } from "../../../common/log-id.ts";
import type { PartitionName } from "../../../common/partition-name.ts";
import type { TraceEvent } from "../../../common/trace.ts";
import type { Configuration, Effect, RaftStatus } from "../../../raft/index.ts";
import type { LogApi } from "../../../node/node-api.ts";
import { join, LOGS_DIRECTORY, namedLogPath } from "../../../storage/disk/layout.ts";
import type { SimHost } from "./host.ts";

export const DATA_DIRECTORY = "data";
/** The directory that holds one subdirectory for each named log. */
export const LOGS_PATH = join(DATA_DIRECTORY, LOGS_DIRECTORY);

/** An observer of one log. It must not change anything. */
export interface LogWatcher {
  traced?(event: TraceEvent, host: SimHost): void;
  /** Called after each step of a node's Raft core. */
  stepped?(host: SimHost, effects: readonly Effect[], after: RaftStatus): void;
  /** Called when a leader has created entries. Their bytes may change after the call. */
  created?(frames: FrameBlock): void;
}

/** One log of a simulated cluster, as its events and the steps of its cores show it. */
export class SimLog implements LogRef {
  readonly id: LogId;
  /** An extension of the topic changes the name of partition 0. */
  name: PartitionName;
  /** The path of the log's directory on each host. */
  readonly directory: string;
  readonly watchers: LogWatcher[];
  /** The nodes that have ever won an election. */
  readonly leaders = new Set<NodeId>();
  /** The time at which the first node deleted the log. */
  deletedMs: number | undefined;
  #founders: readonly NodeId[] = [];
  #configuration: Configuration = { index: LogIndex(0), membership: { voters: [] } };

  constructor({ id, name }: LogRef, watchers: LogWatcher[] = []) {
    this.id = id;
    this.name = name;
    this.directory = id === DEFAULT_LOG.id ? DATA_DIRECTORY : namedLogPath(DATA_DIRECTORY, id);
    this.watchers = watchers;
  }

  get founders(): readonly NodeId[] {
    return this.#founders;
  }

  /** The newest configuration that any node knows to be committed. */
  get configuration(): Configuration {
    return this.#configuration;
  }

  /**
   * Records the founding voters. Only the first call counts, because a node that begins with other
   * voters is wrong.
   */
  foundedBy(voters: readonly NodeId[]): void {
    if (this.#founders.length > 0) return;
    this.#founders = voters;
    this.#configuration = { index: LogIndex(0), membership: { voters } };
  }

  /** Returns this log in the host's process, or undefined if it is not open there. */
  on({ node }: SimHost): LogApi | undefined {
    return node?.find(this.id);
  }

  /** Returns true if the host's trace says that it leads this log. */
  isLedBy(host: SimHost): boolean {
    return host.leads.has(this.id);
  }

  /**
   * Returns the files of this log on the host's disk. The node's own files count as files of the
   * default log.
   */
  filesOn({ disk }: SimHost): readonly string[] {
    return disk.files().filter((path) => this.owns(path));
  }

  owns(path: string): boolean {
    if (isDefaultLog(this)) return !path.startsWith(`${LOGS_PATH}/`);
    return path.startsWith(`${this.directory}/`);
  }

  traced(event: TraceEvent, host: SimHost): void {
    if (event.event === "election.won") {
      host.leads.add(this.id);
      this.leaders.add(host.nodeId);
    } else if (event.event === "leader.steppedDown") host.leads.delete(this.id);
    else if (event.event === "log.created") {
      this.foundedBy(String(event.facts["founders"]).split(", "));
    } else if (event.event === "log.deleted") this.deletedMs ??= event.time;
    for (const watcher of this.watchers) watcher.traced?.(event, host);
  }

  /**
   * Asks the host's node whether the log is deleted. A node that deletes a log during its start
   * traces no event.
   */
  noteIfDeleted(host: SimHost, timeMs: number): void {
    if (this.on(host) !== undefined) return;
    try {
      host.node?.logById(this.id);
    } catch (thrown) {
      if (LogError.from(thrown).code === "LOG_NOT_FOUND") this.deletedMs ??= timeMs;
    }
  }

  follow({ commitIndex, configuration }: RaftStatus): void {
    const { index } = configuration;
    if (index <= commitIndex && index > this.#configuration.index) {
      this.#configuration = configuration;
    }
  }
}
