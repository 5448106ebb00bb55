import { setTimeout as sleep } from "node:timers/promises";
import { Scope } from "../client/scope.ts";
import { systemScheduler } from "../common/system-ports.ts";
import type { BackupSource } from "../storage/backup/create-backup.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type { Channel } from "../wire/call-port.ts";
import type { NodeConnections } from "../wire/calls.ts";
import type { WireNodeStatus } from "../wire/log-messages.ts";
import { askStatus, type ClusterArguments, leaderOf, resolveEndpoints } from "./cluster-client.ts";
import { EXIT, Failure, invalidValue } from "./failure.ts";

const POLL_MS = 100;

interface Sources {
  readonly leader: WireNodeStatus;
  /** The node to copy, then those that stand in where its copy of a file is corrupt. */
  readonly sources: readonly [BackupSource, ...BackupSource[]];
}

/**
 * Waits until a node has sealed every segment before entry `firstIndex`. Followers are preferred,
 * so that the leader has its disk to itself.
 * @param wanted the only node that may be copied; absent: any
 */
export async function findSources(
  connections: NodeConnections,
  { endpoints, timeout }: ClusterArguments,
  wanted: string | undefined,
  firstIndex: number,
): Promise<Sources> {
  const deadlineMs = Date.now() + timeout;
  const sourceOf = ({ nodeId, clientAddress }: WireNodeStatus) =>
    new NodeFiles(nodeId, connections.channel(clientAddress), () =>
      new Scope().limit(systemScheduler, timeout, () => connections.sinceCongested(clientAddress)),
    );
  do {
    const all = await askStatus(resolveEndpoints(endpoints), timeout);
    const names = all.map(({ nodeId }) => nodeId);
    if (wanted !== undefined && !names.includes(wanted))
      throw invalidValue("--from-node", `there is no node ${wanted}`, `nodes: ${names.join(", ")}`);
    const leader = leaderOf(all);
    // A node of another cluster may run at the address of a member.
    const members = all.filter(({ clusterId }) => clusterId === leader?.clusterId);
    const chosen = candidatesOf(members, wanted).find(({ segments }) =>
      hasSealed(segments, firstIndex),
    );
    if (leader !== undefined && chosen !== undefined) {
      const others = members.filter((member) => member !== chosen);
      return { leader, sources: [sourceOf(chosen), ...others.map(sourceOf)] };
    }
    await sleep(POLL_MS);
  } while (Date.now() < deadlineMs);
  const who = wanted ?? "no follower";
  const message = `${who} has not sealed the log before entry ${firstIndex} in time`;
  throw new Failure(EXIT.timeout, "TIMEOUT", message, "`balsa status` shows how far each node is");
}

function candidatesOf(
  members: readonly WireNodeStatus[],
  wanted: string | undefined,
): readonly WireNodeStatus[] {
  if (wanted !== undefined) return members.filter(({ nodeId }) => nodeId === wanted);
  const followers = members.filter(({ role }) => role !== "leader");
  return followers.length > 0 ? followers : members;
}

function hasSealed(segments: WireNodeStatus["segments"], firstIndex: number): boolean {
  const unsealed = segments.find(({ state }) => state !== "sealed");
  return unsealed !== undefined && unsealed.firstIndex >= firstIndex;
}

/** Reads the files of a running node through its client port. */
class NodeFiles implements BackupSource {
  readonly nodeId: string;
  readonly #connection: Channel;
  /** Begins the time of one call. */
  readonly #limit: () => Scope;

  constructor(nodeId: string, connection: Channel, limit: () => Scope) {
    this.nodeId = nodeId;
    this.#connection = connection;
    this.#limit = limit;
  }

  async segments(): ReturnType<BackupSource["segments"]> {
    using scope = this.#limit();
    const { segments } = await this.#connection.unary("Segments", {}, scope.signal);
    return segments.filter(({ state }) => state !== "compacted") as unknown as SegmentStatus[];
  }

  async read(
    ...[file, position]: Parameters<BackupSource["read"]>
  ): ReturnType<BackupSource["read"]> {
    const request = { index: 0, sha256: "", ...file, position };
    using scope = this.#limit();
    const answer = await this.#connection.unary("ReadFile", request, scope.signal);
    const { totalBytes, content: bytes } = answer;
    return totalBytes === undefined ? undefined : { totalBytes, bytes };
  }
}
