import type { NodeApi } from "../runtime/node-api.ts";

/**
 * Returns the version to which the cluster has been upgraded, as far as this node knows. That is
 * the higher of two versions: the one that the default log has applied, and the one that is saved
 * on disk. The saved one, which the log's status shows, lags behind after an upgrade.
 */
export function knownClusterVersion({ defaultLog }: NodeApi): number {
  const applied = defaultLog.recoveredReplica?.clusterVersion() ?? 0;
  return Math.max(applied, defaultLog.status().clusterVersion);
}
