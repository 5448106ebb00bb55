import { LogError } from "../../common/errors.ts";
import type { WireNodeStatus } from "../messages/log-messages.ts";

/**
 * Checks whether it is pointless to wait for one of these nodes to serve their log.
 * @throws LogError CORRUPT if corruption has stopped the log, and no node can repair it
 */
export function throwIfLost(nodes: readonly WireNodeStatus[]): void {
  for (const { corruption } of nodes)
    if (corruption?.stopsLog === true && corruption.isLost)
      throw new LogError("CORRUPT", corruption.what, { hint: corruption.fix });
}
