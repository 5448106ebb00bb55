import { SINCE_VERSION } from "../common/cluster-version.ts";
import type { NamedLog } from "../common/log-id.ts";
import { partitionOf } from "../common/partition-name.ts";
import { findLog, type LogDescriptor } from "../statemachine/catalogue.ts";
import type { LogState } from "../statemachine/log-state.ts";

/**
 * Returns the field that says which Kafka groups are older than a restored or rescued partition. If
 * the default log ends before the partition was added, all its groups are older.
 */
export function additionOf(
  { id, name }: NamedLog,
  { catalogue, positions }: LogState,
  clusterVersion: number,
): Pick<LogDescriptor, "addedAtEpoch"> {
  const listed = findLog(catalogue.logs, id);
  if (listed !== undefined) return { addedAtEpoch: listed.addedAtEpoch };

  const mayBeAdded = partitionOf(name).partition > 0;
  const isDated = mayBeAdded && clusterVersion >= SINCE_VERSION.addedPartitions;
  return isDated ? { addedAtEpoch: positions.lastEpoch } : {};
}
