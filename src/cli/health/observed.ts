import { LogError } from "../../common/errors.ts";
import type { WireMember } from "../../wire/admin-messages.ts";
import type { WireNodeStatus } from "../../wire/log-messages.ts";
import { askStatus, clusterAccess, type ClusterArguments, leaderOf } from "../cluster-client.ts";
import { requireReachable } from "../reachability.ts";
import { resolveEndpoints } from "../endpoints.ts";

/** What the checks look at. */
export interface Observed {
  readonly nodes: readonly WireNodeStatus[];
  /** Why no majority confirms the leader; absent: it does. */
  readonly unconfirmed?: LogError | undefined;
  readonly members: readonly WireMember[];
  /** The page of each node, or why there is none. */
  readonly metrics: ReadonlyMap<string, string | LogError>;
}

/** More missing entries than a follower lacks for a moment under load. */
export const MAX_LAG_ENTRIES = 1000;

export function isDown({ role }: WireNodeStatus): boolean {
  return role === "down";
}

/** How many entries each node that answers lacks, as the leader sees it. */
export function lagsOf({ nodes }: Observed): ReadonlyMap<string, number> {
  const leader = leaderOf(nodes);
  const up = new Set(nodes.filter((node) => !isDown(node)).map(({ nodeId }) => nodeId));
  const peers = (leader?.peers ?? []).filter(({ nodeId }) => up.has(nodeId));
  return new Map(
    peers.map(({ nodeId, matchIndex }) => {
      return [nodeId, Math.max(0, (leader?.lastIndex ?? 0) - matchIndex)];
    }),
  );
}

/** The values of a metric in Prometheus' text, whatever their labels. */
export function valuesIn(page: string, name: string): readonly number[] {
  const lines = page.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "gm"));
  return [...lines].map(([, value]) => Number(value));
}

/** Asks all nodes. One that does not answer is a finding, and no error. */
export async function observe(args: ClusterArguments): Promise<Observed> {
  const endpoints = resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const nodes = await askStatus(endpoints, args.timeout);
  const { callNode } = await import("../../wire/calls.ts");
  const { adminService, logService } = await import("../../wire/protos.ts");
  const access = await clusterAccess();
  const up = nodes.filter((node) => !isDown(node));
  const leader = leaderOf(nodes);
  const asked = (leader ?? up[0])?.clientAddress ?? "";
  const pages = up.map(async ({ clientAddress, nodeId }) => {
    const method = adminService().Diagnostics;
    const page = await callNode(clientAddress, method, {}, args.timeout, access).then(
      ({ metrics }) => metrics,
      (thrown: unknown) => LogError.from(thrown),
    );
    return [nodeId, page] as const;
  });
  // Only a leader that a majority follows answers a linearizable read.
  const read = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  const confirmed = leader && callNode(asked, logService().Offsets, read, args.timeout, access);
  const unconfirmed = confirmed?.then(
    () => undefined,
    (thrown: unknown) => LogError.from(thrown),
  );
  const { members } = await callNode(asked, adminService().Members, {}, args.timeout, access);
  return {
    nodes,
    unconfirmed: await unconfirmed,
    members,
    metrics: new Map(await Promise.all(pages)),
  };
}
