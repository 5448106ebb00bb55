import type { NodeId } from "../common/brand.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { DiskSwitches } from "./disk-switch.ts";
import type { PeerNetwork } from "./peer-network.ts";

/** A process that ended although the driver did not end it. */
export interface UnexpectedExit {
  readonly nodeId: NodeId;
  /** On the driver's clock. */
  readonly atMs: number;
  /** Exit code and last line of output. */
  readonly how: string;
}

export interface ChaosNode {
  readonly nodeId: NodeId;
  /** The address for clients. */
  readonly client: string;
}

/** A cluster of real processes that a chaos run may break; perhaps its links and disks, too. */
export interface ChaosCluster {
  readonly nodes: readonly ChaosNode[];
  readonly links: PeerNetwork | undefined;
  readonly disks: DiskSwitches | undefined;
  /** The current leader, as far as it is known. */
  leader(): Promise<NodeId | undefined>;
  /** SIGKILL; resolves when the process has ended. */
  kill(nodeId: NodeId): Promise<void>;
  /** Does nothing if the node runs. */
  start(nodeId: NodeId): Promise<void>;
  /** Shuts the node down and starts it again. */
  restart(nodeId: NodeId): Promise<void>;
  pause(nodeId: NodeId): Promise<void>;
  resume(nodeId: NodeId): Promise<void>;
  /** The nodes' trace events since the run began, with times on the driver's clock. */
  trace(): Promise<readonly TraceEvent[]>;
  unexpectedExits(): readonly UnexpectedExit[];
}

/** The driver's monotonic clock, in milliseconds: the clock of every time in a history. */
export function driverMs(): number {
  return performance.now();
}
