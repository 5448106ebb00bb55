import type { FrameBlock } from "../common/frame.ts";
import type { Proposal, RaftEvent, RaftStatus } from "../raft/index.ts";
import type { LogState } from "../statemachine/log-state.ts";
import type { CompactedLog } from "../storage/compaction/index.ts";
import type { LogDirectory } from "../storage/log-directory.ts";
import type { WriteAheadLog } from "../storage/log/write-ahead-log.ts";
import type { RemoteLog } from "../storage/remote/remote-log.ts";
import type { StampInput } from "../storage/types.ts";
import type { AppendSpan } from "../wire/tracing.ts";
import type { Expectation, AppendCallback } from "./appends/append-api.ts";
import type { LogTime } from "./guards/log-time.ts";
import type { Leadership } from "./leadership.ts";
import type { LogContext } from "./log-context.ts";
import type { EntryProgress } from "./observers/entry-progress.ts";
import type { PeerValidation } from "./peers/peer-validation.ts";
import type { UnrepairedCorruption } from "./repair/unrepaired.ts";
import type { Quiescence } from "./quiescence.ts";

/**
 * The objects that all parts of a replica share: the node's context, the consensus core, the log,
 * and the state that follows from its committed entries. It is created once, when the log is
 * recovered.
 */
export interface ReplicaContext extends LogContext {
  readonly core: Core;
  readonly validation: PeerValidation;
  readonly time: LogTime;
  readonly leader: Leadership;
  readonly directory: LogDirectory;
  readonly log: WriteAheadLog;
  /**
   * Before its segments, a log may go on in compacted files or in remote storage. Only features put
   * records there, but every replica must read, repair and transfer them.
   */
  readonly compacted: CompactedLog;
  readonly remote: RemoteLog;
  readonly state: LogState;
  readonly replay: Replay;
  readonly unrepaired: UnrepairedCorruption;
  readonly progress: EntryProgress;
}

/**
 * Tells whether the applied state may still be an old one. After a start, a replica applies its own
 * log again, and then what it has missed. On the way it passes through members, keys and settings
 * that later entries replace. Nothing may be deleted, demanded or forgotten because of those.
 */
export interface Replay {
  /**
   * True once the replica has applied an entry of its leader's term, and all that a leader first
   * reported as committed. It then stays true.
   */
  isOver: boolean;
}

/** The consensus core, as the other parts of its replica use it. */
export interface Core {
  /**
   * Gives `event` to the core, which may process it only after this call has returned. A caller
   * that needs the result passes a callback in `payload`.
   */
  post(event: RaftEvent, payload?: EventPayload): void;
  status(): RaftStatus;
  readonly quiescence: Quiescence;
  /** Whether this node leads, and would reject the proposal for lack of disk space. */
  lacksSpaceFor(proposal: Proposal): boolean;
}

/** The data that belongs to an event but is not passed to the core. */
export interface EventPayload {
  /** The frames of an AppendEntries message. */
  readonly frames?: FrameBlock | undefined;
  /** The proposed entries. */
  readonly group?: readonly ProposedEntry[];
  /** Called with the reason when the core refuses the message. */
  readonly refused?: (reason: string) => void;
  /** Called when the core has processed the event, and its effects have been carried out. */
  readonly processed?: () => void;
}

/** An entry that is being proposed. The Raft core reads only the fields of `Proposal`. */
export interface ProposedEntry extends Proposal, StampInput {
  /** Called once with the outcome. Undefined for entries that nobody waits for. */
  readonly settle: AppendCallback | undefined;
  readonly expect?: Expectation | undefined;
  readonly rights?: readonly string[] | undefined;
  readonly span?: AppendSpan | undefined;
  readonly onStamp?: ((timestamp: number) => void) | undefined;
}
