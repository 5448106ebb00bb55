import { SINCE_VERSION } from "../common/cluster-version.ts";
import type { Api } from "./protocol/api.ts";

interface Announced {
  readonly key: number;
  readonly min: number;
  readonly max: number;
}

/**
 * The newest version of each Kafka request that older Balsa nodes (cluster version 8) can serve.
 */
const EARLY_VERSIONS: Readonly<Record<string, number>> = {
  ApiVersions: 2,
  Metadata: 8,
  SaslHandshake: 1,
  SaslAuthenticate: 1,
  Produce: 8,
  InitProducerId: 1,
  Fetch: 10,
  ListOffsets: 3,
  FindCoordinator: 2,
  JoinGroup: 3,
  SyncGroup: 2,
  Heartbeat: 2,
  LeaveGroup: 2,
  OffsetCommit: 5,
  OffsetFetch: 4,
  ListGroups: 2,
  DescribeGroups: 2,
  DeleteGroups: 1,
  CreateTopics: 4,
  DeleteTopics: 3,
  DescribeConfigs: 2,
};

/**
 * A client that sends this version of ApiVersions, or a later one, asks every broker separately
 * which versions it supports.
 */
export const ASKS_EACH_BROKER = 3;

/**
 * Returns the request versions to announce to a client. kafkajs asks only one broker, and applies
 * the answer to all brokers. So while older nodes may be in the cluster, a client like kafkajs gets
 * only the versions that the older nodes serve too.
 * @param askedIn the version of the client's ApiVersions request
 */
export function announcedVersions(
  apis: readonly Api[],
  clusterVersion: number,
  askedIn: number,
): Announced[] {
  const isLimited = askedIn < ASKS_EACH_BROKER && clusterVersion < SINCE_VERSION.kafkaMembers;
  return apis.map(({ key, name, versions: [min, max] }) => {
    return { key, min, max: isLimited ? (EARLY_VERSIONS[name] ?? max) : max };
  });
}
