import type { NodeApi } from "../runtime/node-api.ts";

/**
 * Returns the version to which the cluster has been upgraded, as far as this node knows. The log's
 * status shows the version that is saved on disk, which lags behind the applied upgrade entry, so
 * the higher of the two is used.
 */
export function knownClusterVersion({ defaultLog }: NodeApi): number {
  const applied = defaultLog.recoveredReplica?.clusterVersion() ?? 0;
  return Math.max(applied, defaultLog.status().clusterVersion);
}
