import type { LogIndex, Offset } from "../../common/brand.ts";
import type { RaftStatus } from "../../raft/status.ts";
import type { LogTerms } from "../../raft/types.ts";
import type { FilePiece, FileWanted } from "../../transport/peer-transport.ts";
import type { AppendApi, CursorsApi } from "./appends/append-api.ts";
import type { MaintenanceApi } from "./maintenance/maintenance-api.ts";
import type { MembersApi, TransferApi } from "./members/members-api.ts";
import type { KeyIndexApi, ReadApi } from "./reads/read-api.ts";

/** One replicated log as the service sees it. All promises reject with LogError only. */
export interface ReplicaApi {
  readonly proposals: AppendApi;
  /** Named producers and consumer groups. */
  readonly cursors: CursorsApi;
  readonly reader: ReadApi;
  readonly keyIndex: KeyIndexApi;
  /** Settings, segments and snapshots. */
  readonly maintenance: MaintenanceApi;
  readonly members: MembersApi;
  readonly transfer: TransferApi;
  readonly fileServer: FileServerApi;
  /** The terms of the whole log. */
  terms(): LogTerms;
}

/** Serves the files of a log for backups. */
export interface FileServerApi {
  /** Bytes of a file from `position` on; absent: this node has no such file that is intact. */
  read(file: ImmutableFile, position: number): Promise<FilePiece | undefined>;
}

/** A file that does not change any more. A sealed segment is named by its first entry. */
export type ImmutableFile = FileWanted | { readonly kind: "segment"; readonly index: LogIndex };

/** The status of one replica and, if it leads, of the others. */
export interface LogStatus {
  /** Absent before the log is recovered. */
  readonly raft: RaftStatus | undefined;
  /** Corruption that the other nodes could not repair. */
  readonly corruption?: CorruptionStatus | undefined;
  readonly voter: boolean;
  readonly logStartOffset: Offset;
  readonly highWatermark: Offset;
  readonly nextOffset: Offset;
}

/** Corruption for which a node has asked all others in vain. */
export interface CorruptionStatus {
  /** The place and the cause, one line. */
  readonly what: string;
  /** What the operator can do, one line. */
  readonly fix: string;
  /** Waiting does not help: every node has answered. */
  readonly isLost: boolean;
  /** The node can commit nothing. Otherwise only reads of that place fail. */
  readonly stopsLog: boolean;
}
