import type { NodeApi } from "../runtime/node-api.ts";

/**
 * Returns the highest cluster version that this node knows of. It does not rely on the log's status
 * alone, because the status shows the version on disk, which is written only after the upgrade
 * entry is applied.
 */
export function knownClusterVersion({ defaultLog }: NodeApi): number {
  const applied = defaultLog.recoveredReplica?.clusterVersion() ?? 0;
  return Math.max(applied, defaultLog.status().clusterVersion);
}
