/** What the Kafka clients of one log saw, besides their appends and the records they got. */
export interface KafkaRecord {
  readonly jumps: Jump[];
  /** The offsets of the records that the members of the group have finished. */
  readonly handled: number[];
  /** The commits, without those that were refused. */
  readonly commits: GroupCommit[];
  readonly positions: GroupPosition[];
  /** The members that the coordinator rejected as unknown long before their session timeout. */
  readonly earlyDismissals: { readonly client: string; readonly timeMs: number }[];
  /**
   * The cases in which retention deleted records that a `StoppedGroup` had not read, each with the
   * first lost offset.
   */
  readonly unreadTrims: {
    readonly log: string;
    readonly offset: number;
    readonly timeMs: number;
  }[];
  /** What new clients have left undone after the faults, if anything. */
  unfinished?: string;
}

/** An answer of `OFFSET_OUT_OF_RANGE`, which makes a consumer jump to the start or the end. */
export interface Jump {
  readonly client: string;
  readonly timeMs: number;
  readonly offset: number;
}

/** The time for which a member had the partition. It began within these two moments. */
export interface GroupTurn {
  readonly client: string;
  readonly joiningMs: number;
  readonly assignedMs: number;
}

export interface GroupCommit {
  readonly turn: GroupTurn;
  readonly position: number;
  readonly metadata?: string;
  readonly invokedMs: number;
  /** Undefined if the outcome is unknown. Such a commit may take effect at any later time. */
  acknowledgedMs: number | undefined;
}

/** The committed position of the group, as a coordinator has reported it. */
export interface GroupPosition {
  readonly client: string;
  /** Undefined if the coordinator knew no commit. */
  readonly position: number | undefined;
  /** True if the partition may be newer than the group, so that 0 may stand for no commit. */
  readonly mayBeginAtZero?: boolean;
  readonly metadata?: string;
  readonly invokedMs: number;
  readonly settledMs: number;
}

export function emptyKafkaRecord(): KafkaRecord {
  return {
    jumps: [],
    handled: [],
    commits: [],
    positions: [],
    earlyDismissals: [],
    unreadTrims: [],
  };
}
