import type { PlainReplicaApi } from "../replica/replica-api.ts";
import type { PositionsApi } from "./groups/positions-api.ts";
import type { SourceLogs } from "./holds/source-logs.ts";
import type { KeyRoutingApi, KeysApi } from "./keys/keys-api.ts";
import type { MaintenanceApi } from "./maintenance/maintenance-api.ts";
import type { QueuesApi } from "./queues/queues-api.ts";
import type { DueWork } from "./short-runs/due-work.ts";
import type { StateLag } from "./state-machine/embedded-state.ts";

/** One log with all its features, as the service sees it. Promises reject with LogError only. */
export interface ReplicaApi extends PlainReplicaApi {
  /** Undefined unless a program builds its state from this log. */
  readonly stateLag?: StateLag | undefined;
  /** The operations on named producers and consumer groups. */
  readonly positions: PositionsApi;
  readonly queues: QueuesApi;
  readonly keys: KeysApi;
  readonly keyRouting: KeyRoutingApi;
  /** The operations on segments and snapshots. */
  readonly maintenance: MaintenanceApi;
  readonly dueWork: DueWork;
  readonly sources: Pick<SourceLogs, "need">;
}
