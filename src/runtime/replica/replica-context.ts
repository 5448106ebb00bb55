import type { FrameBlock } from "../../common/frame.ts";
import type { Proposal } from "../../raft/events.ts";
import type { RaftEvent, RaftStatus } from "../../raft/index.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import type { CompactedLog } from "../../storage/compaction/index.ts";
import type { LogDirectory } from "../../storage/log-directory.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { RemoteLog } from "../../storage/remote/remote-log.ts";
import type { StampInput } from "../../storage/types.ts";
import type { AppendSpan } from "../../wire/tracing.ts";
import type { NodeContext } from "../context.ts";
import type { PeerValidation } from "../peers/peer-validation.ts";
import type { Expectation, Settle } from "./appends/append-api.ts";
import type { Leadership } from "./leadership.ts";
import type { LogTime } from "./log-time.ts";
import type { Unrepaired } from "./unrepaired.ts";

/**
 * What all parts of a replica work with: the node's context, the consensus core, the log, and the
 * state that its committed entries make. Made once, when the log is recovered.
 */
export interface ReplicaContext extends NodeContext {
  readonly core: Core;
  readonly validation: PeerValidation;
  readonly time: LogTime;
  readonly leader: Leadership;
  readonly directory: LogDirectory;
  readonly log: WriteAheadLog;
  readonly compacted: CompactedLog;
  readonly remote: RemoteLog;
  readonly state: LogState;
  readonly unrepaired: Unrepaired;
}

/** The consensus core, as the other parts of its replica use it. */
export interface Core {
  /** Steps `event` after those that were posted before, and then carries out its effects. */
  post(event: RaftEvent, payload?: EventPayload): void;
  status(): RaftStatus;
}

/** What belongs to an event and stays outside the core. */
export interface EventPayload {
  /** The frames of an AppendEntries message. */
  readonly frames?: FrameBlock | undefined;
  /** The proposed entries. */
  readonly group?: readonly ProposedEntry[];
  /** Called with the reason when the core refuses the message. */
  readonly refused?: (reason: string) => void;
}

/** An entry on its way into the log. The core reads only `bytes` and `makesRoom`. */
export interface ProposedEntry extends Proposal, StampInput {
  /** Called once, with the outcome; absent for entries that nobody waits for. */
  readonly settle: Settle | undefined;
  readonly expect?: Expectation | undefined;
  readonly span?: AppendSpan | undefined;
}
