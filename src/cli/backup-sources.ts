import { setTimeout as sleep } from "node:timers/promises";
import { Scope } from "../client/scope.ts";
import { LogError } from "../common/errors.ts";
import { systemScheduler } from "../common/system-ports.ts";
import type { BackupSource } from "../storage/backup/create-backup.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type { RequestOf, ResponseOf } from "../wire/call-port.ts";
import type { NodeConnections } from "../wire/calls.ts";
import type { WireNodeStatus } from "../wire/log-messages.ts";
import { allSegments } from "../wire/segment-pages.ts";
import {
  askFullStatus,
  type ClusterArguments,
  explainAdvertised,
  leaderOf,
} from "./cluster-client.ts";
import { resolveEndpoints } from "./endpoints.ts";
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
    new NodeFiles(nodeId, clientAddress, connections, timeout);
  do {
    const all = await askFullStatus(resolveEndpoints(endpoints), timeout);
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
  readonly #address: string;
  readonly #connections: NodeConnections;
  readonly #timeoutMs: number;

  constructor(nodeId: string, address: string, connections: NodeConnections, timeoutMs: number) {
    this.nodeId = nodeId;
    this.#address = address;
    this.#connections = connections;
    this.#timeoutMs = timeoutMs;
  }

  async segments(): ReturnType<BackupSource["segments"]> {
    const { segments } = await allSegments((page) => this.#call("Segments", page));
    return segments.filter(({ state }) => state !== "compacted") as unknown as SegmentStatus[];
  }

  async read(
    ...[file, position]: Parameters<BackupSource["read"]>
  ): ReturnType<BackupSource["read"]> {
    const request = { index: 0, sha256: "", ...file, position };
    const { totalBytes, content: bytes } = await this.#call("ReadFile", request);
    return totalBytes === undefined ? undefined : { totalBytes, bytes };
  }

  async #call<Name extends "Segments" | "ReadFile">(
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResponseOf<Name>> {
    const sinceCongested = () => this.#connections.sinceCongested(this.#address);
    using scope = new Scope().limit(systemScheduler, this.#timeoutMs, sinceCongested);
    try {
      return await this.#connections.channel(this.#address).unary(name, request, scope.signal);
    } catch (thrown) {
      throw explainAdvertised(this.#address, LogError.from(thrown));
    }
  }
}
