import type { LogIndex, Offset, Term } from "../../../common/brand.ts";
import type { LogError } from "../../../common/errors.ts";
import type { ProducerStamp } from "../../../common/frame.ts";
import type { Cursor, CursorKind, SourceId } from "../../../statemachine/cursors.ts";
import type { AppendSpan } from "../../../wire/tracing.ts";

/** Takes appends on the leader. */
export interface AppendApi {
  /** Calls `settle` exactly once: acknowledged, refused (`failed`), or `unknown`. */
  append(batch: AppendBatch, settle: Settle): void;
  /** Fences earlier epochs of this producer on this leader. Refused off the leader. */
  openProducer(id: number, epoch: number): ProducerOpened;
}

/** One batch to append. The payload is an encoded RecordBatch; the count was checked against it. */
export interface AppendBatch {
  readonly payload: Uint8Array;
  readonly recordCount: number;
  readonly producer: ProducerStamp | undefined;
  /** The append is refused unless this is true of all that is before it in the log. */
  readonly expect?: Expectation | undefined;
  /** Absent unless it is traced. */
  readonly span?: AppendSpan | undefined;
}

/** What must be true of the log before an append. */
export interface Expectation {
  /** The offset that its first record will get. */
  readonly nextOffset?: Offset | undefined;
  /**
   * The newest record of the key that its first record has. `null`: there is none, or it deletes
   * the key.
   */
  readonly lastKeyOffset?: Offset | null | undefined;
}

/** Receives the outcome of an append. */
export type Settle = (result: AppendAck | LogError) => void;

/** On disk, synced, on a majority. */
export interface AppendAck {
  /** Offset of the batch's first record. */
  readonly offset: Offset;
  readonly term: Term;
  /** 0: the append is a repetition, and its first copy is too old for the log to know its place. */
  readonly index: LogIndex;
  /** The named producer had already appended it. The other fields are those of the first copy. */
  readonly duplicate?: true;
}

/** Answer to a producer that opens a stream: what it sent before can only be below `barrier`. */
export interface ProducerOpened {
  readonly term: Term;
  /** Offset after the last record stamped so far: earlier epochs stamp nothing at or past it. */
  readonly barrier: Offset;
}

/** Named producers and groups. Only the leader changes them. */
export interface CursorsApi {
  /**
   * Opens a name, and makes it if it is new.
   * @throws LogError BACKPRESSURE when the log has too many names, PRODUCER_FENCED when another
   *   program has taken the name, INVALID_ARGUMENT when the group has another source
   */
  open(kind: CursorKind, name: string, opening?: CursorOpening): Promise<CursorOpened>;
  /**
   * Moves the position of a group, back only if that is wanted. Refused as `PRODUCER_FENCED` for an
   * epoch that is fenced.
   */
  move(id: number, epoch: number, next: Offset, mayGoBack?: boolean): Promise<void>;
  /** Sets the position of a group; its members have to join again. */
  seek(group: string, next: Offset, source?: SourceId): Promise<void>;
  /** Deletes a name. Its appends are refused from now on. */
  forget(kind: CursorKind, name: string): Promise<void>;
  /** @throws LogError off the leader */
  join(group: string, member: GroupMember): GroupPlace;
  /** Those that this node has applied. */
  all(): readonly CursorStatus[];
  find(kind: CursorKind, name: string): CursorStatus | undefined;
}

/** A named producer or group that was opened: all earlier epochs are fenced. */
export interface CursorOpened extends ProducerOpened {
  readonly id: number;
  readonly epoch: number;
  /** As `Cursor.next`. */
  readonly next: number;
}

/** A named producer or group, with its name in plain text if this node has the key. */
export interface CursorStatus extends Omit<Cursor, "encrypted" | "hash" | "holder" | "name"> {
  readonly name: string | undefined;
}

/** Who opens a name, and where it continues: default where it was, or at 0 if it is new. */
export interface CursorOpening {
  /** A random number of the program. */
  readonly holder?: number | undefined;
  /** The program has had the name before: it must not take it from one that has it now. */
  readonly resumes?: boolean | undefined;
  /** If it is new. */
  readonly first?: number | undefined;
  /** In any case. */
  readonly next?: number | undefined;
  /** What a group reads; absent: this log. */
  readonly source?: SourceId | undefined;
}

/** A program that wants to read for a group. One member of each group is active. */
export interface GroupMember {
  /** Without a sign of life for so long, another member may take its place. */
  readonly leaseMs: number;
  /**
   * The epoch in which it was active until its leader was lost; 0: none. It goes on, or ends with
   * `PRODUCER_FENCED` if another one has been active since.
   */
  readonly epoch: number;
  /** Where a new group begins. */
  readonly first: Offset;
  /** What it reads; absent: this log. */
  readonly source?: SourceId | undefined;
  /** It is the active member from now on. */
  activated(opened: CursorOpened): void;
  /** It is no member any more. `PRODUCER_FENCED`: another one has taken its place. */
  ended(reason: LogError): void;
}

/** What a member does with its place in the group. */
export interface GroupPlace {
  /** The member lives. */
  heard(): void;
  leave(): void;
}
