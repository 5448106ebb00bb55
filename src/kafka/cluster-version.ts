import type { NodeApi } from "../runtime/node-api.ts";

/**
 * Returns the highest cluster version that this node knows of. The log's status alone can be out of
 * date, because it shows the version on disk, which is written after the upgrade entry is applied.
 */
export function knownClusterVersion({ defaultLog }: NodeApi): number {
  const applied = defaultLog.recoveredReplica?.clusterVersion() ?? 0;
  return Math.max(applied, defaultLog.status().clusterVersion);
}
