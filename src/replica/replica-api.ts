import type { LogIndex, NodeId, Offset } from "../common/brand.ts";
import type { LogError } from "../common/errors.ts";
import type { BatchRun } from "../common/scene/scene.ts";
import type { LogTerms, RaftStatus } from "../raft/index.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { FilePiece, FileWanted } from "../transport/peer-transport.ts";
import type { AppendApi, CheckedBatch } from "./appends/append-api.ts";
import type { MembersApi, TransferApi } from "./members/members-api.ts";
import type { ReadApi } from "./reads/read-api.ts";

/** One plain replicated log as the service sees it. All promises reject with LogError only. */
export interface PlainReplicaApi {
  readonly proposals: AppendApi;
  readonly reader: ReadApi;
  readonly settings: SettingsApi;
  readonly members: MembersApi;
  readonly transfer: TransferApi;
  readonly fitness: FitnessApi;
  readonly fileServer: FileServerApi;
  /** Returns the error with which a feature would refuse this batch. `proposals` asks it too. */
  checkAppend(batch: CheckedBatch): LogError | undefined;
  /** Returns the terms of all entries in the log. */
  terms(): LogTerms;
  /** Returns the record offsets of the newest entries from index `from` on, for the web page. */
  newestBatches(from?: number): readonly BatchRun[];
  /** Returns the cluster version of this log, according to the applied entries. */
  clusterVersion(): number;
}

/** The settings of a log, which are replicated as entries of that log. */
export interface SettingsApi {
  /** Returns the applied settings, or undefined until the first leader has appended them. */
  current(): LogSettings | undefined;
  /** On the leader, changes some settings. Returns all settings once the change is applied. */
  change(changes: Partial<LogSettings>): Promise<LogSettings>;
  /** Throws if these changes are not allowed, according to the state that this node has applied. */
  check(changes: Partial<LogSettings>): void;
}

export interface FitnessApi {
  /** Whether this node has just found its network link saturated, and so tries to step down. */
  readonly isLinkSaturated: boolean;
}

/** Serves the files of a log for backups. */
export interface FileServerApi {
  /**
   * Reads a piece of a file from `position` on. Undefined if this node has no intact copy of it.
   */
  read(file: ImmutableFile, position: number): Promise<FilePiece | undefined>;
}

/** A file that does not change any more. A sealed segment is named by its first entry. */
export type ImmutableFile = FileWanted | { readonly kind: "segment"; readonly index: LogIndex };

/** The status of one replica and, if it leads, of the others. */
export interface LogStatus {
  /** Undefined until the log is recovered. */
  readonly raft: RaftStatus | undefined;
  /** Corruption that the other nodes could not repair. */
  readonly corruption?: CorruptionStatus | undefined;
  readonly voter: boolean;
  readonly logStartOffset: Offset;
  readonly highWatermark: Offset;
  readonly nextOffset: Offset;
}

/** Corruption for which no other node has supplied an intact copy. */
export interface CorruptionStatus {
  /** One line with the place and the cause. */
  readonly what: string;
  /** One line that says what the operator can do. */
  readonly fix: string;
  /** True if every node has answered, so that waiting does not help. */
  readonly isLost: boolean;
  /** True if the node can commit nothing. Otherwise only reads of the corrupt data fail. */
  readonly stopsLog: boolean;
}

/** The progress of a snapshot or a file that this node sends or receives. */
export interface RunningTransfer {
  readonly peer: NodeId;
  readonly direction: "sending" | "receiving";
  readonly bytes: number;
  readonly totalBytes: number;
}
