import { setTimeout as sleep } from "node:timers/promises";
import { partitionHandle } from "../client/topics/partition-handle.ts";
import type { Client, Log } from "../client/index.ts";
import { LogError } from "../common/errors.ts";
import { withLogFlag } from "../common/log-hints.ts";
import { cipherOf, isDefaultLog, type LogId, type LogRef } from "../common/log-id.ts";
import { coversLog, withSiblings } from "../common/partition-name.ts";
import { type BackupSource, type BackupSources, isFaultOfLog } from "../storage/backup/copy-log.ts";
import type { LogToCopy } from "../backups/create-backup.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type { RequestOf, ResponseOf } from "../wire/call-network.ts";
import type { NodeConnections } from "../wire/grpc/calls.ts";
import type { WireNodeStatus } from "../wire/messages/log-messages.ts";
import { allSegments } from "../wire/answers/segment-pages.ts";
import { confirmUnlisted } from "../wire/answers/unlisted-node.ts";
import { callNode } from "./connection/call-node.ts";
import { type ClusterArguments, leaderOf } from "./connection/cluster-client.ts";
import { askEveryLog } from "./connection/cluster-logs.ts";
import { resolveEndpoints } from "./connection/endpoints.ts";
import { invalidValue } from "./failure.ts";

const POLL_MS = 100;

/** The clients and arguments with which a backup reads the cluster. */
export interface BackupAccess {
  readonly client: Client;
  readonly connections: NodeConnections;
  readonly args: ClusterArguments;
  /** The node to copy. If undefined, a follower is chosen. */
  readonly wanted: string | undefined;
}

/**
 * Returns the time on the clock that stamps the default log. Returns undefined if no leader tells
 * it, because a backup without this time is better than none.
 */
async function askClusterTime({ args }: BackupAccess): Promise<number | undefined> {
  const { connection, endpoints, timeout } = args;
  const request = { consistency: "CONSISTENCY_LOCAL", withTime: true } as const;
  try {
    const leader = leaderOf(await connection.askStatus(await resolveEndpoints(endpoints), timeout));
    if (leader === undefined) return undefined;
    const caller = await connection.access();
    return (await callNode(leader.clientAddress, "Offsets", request, timeout, caller)).nowMs;
  } catch (thrown) {
    if (thrown instanceof LogError) return undefined;
    throw thrown;
  }
}

/**
 * Returns all logs of the cluster, and the time on its clock just before they were listed.
 * @param notes receives a sentence if no majority can confirm that these are all
 * @throws LogError PERMISSION_DENIED when the caller does not see all
 */
export async function logsToCopy(
  access: BackupAccess,
  notes: string[],
): Promise<{ readonly logs: readonly LogToCopy[]; readonly clusterTime: number | undefined }> {
  const { args, client } = access;
  const isStopped = await isDefaultLogStopped(client);
  const clusterTime = isStopped ? undefined : await askClusterTime(access);
  const logs = await askEveryLog(args, isStopped ? "local" : "linearizable");
  if (isStopped) {
    notes.push("the default log is corrupt, so one node lists the logs: it may not know them all");
  }

  const all: LogToCopy[] = [];
  for (const listed of logs) {
    const logRef = { id: listed.id, name: listed.name, ...cipherOf(listed) };
    const handle = partitionHandle(client, logRef.name, logRef.id);
    // A local call resolves the name without the default log. The copy reports any failure.
    if (isStopped) await handle.admin.status().catch(() => undefined);

    const sources = () => rolledSources(access, logRef, handle);
    const refersTo = logs.length === 1 ? [] : await referencesOf(handle, logs);
    all.push({ logRef, refersTo, sources });
  }

  return { logs: all, clusterTime };
}

/** Ends the active segment of a log, and returns the nodes that have sealed it. */
export async function rolledSources(
  access: BackupAccess,
  logRef: LogRef,
  handle: Log = partitionHandle(access.client, logRef.name, logRef.id),
): Promise<BackupSources> {
  const { firstIndex } = await handle.admin.roll({ withoutRecords: true });
  return findSources(access, logRef, firstIndex);
}

/** Whether corruption has stopped the default log. It uses a call that waits out an election. */
async function isDefaultLogStopped(client: Client): Promise<boolean> {
  try {
    await client.offsets();
    return false;
  } catch (thrown) {
    if (LogError.from(thrown).code === "CORRUPT") return true;
    throw thrown;
  }
}

/**
 * Returns the ids of the logs that this log's groups and queues read, and of those that get its
 * dead letters. Returns none if the log does not answer.
 */
export async function referencesOf(log: Log, logs: readonly LogRef[]): Promise<readonly LogId[]> {
  try {
    // This call waits out an election, which the next ones do not.
    await log.offsets();
    const [{ groups, kafkaGroups }, queues] = await Promise.all([
      log.admin.names(),
      log.admin.queues(),
    ]);
    const read = [...new Set([...groups, ...kafkaGroups, ...queues].map(({ source }) => source))];
    const isRead = ({ name }: LogRef) => read.some((source) => source && coversLog(source, name));
    const sources = logs.filter(isRead).map(({ id }) => id);
    // A partition may get its first letter during the backup.
    const letterLogs = queues.flatMap(({ deadLetterLogIds }) => deadLetterLogIds);
    return [...sources, ...withSiblings(letterLogs, logs)];
  } catch (thrown) {
    // The attempt to copy the log will report such a fault.
    if (isFaultOfLog(thrown) || LogError.from(thrown).code === "LOG_NOT_FOUND") return [];
    throw thrown;
  }
}

/**
 * Waits until a node has sealed every segment before entry `firstIndex`. Followers are preferred,
 * so that the leader has its disk to itself.
 */
export async function findSources(
  { args, connections, wanted }: BackupAccess,
  logRef: LogRef,
  firstIndex: number,
): Promise<BackupSources> {
  const { endpoints, timeout } = args;
  const deadlineMs = Date.now() + timeout;
  const sourceOf = (node: WireNodeStatus) =>
    new NodeFiles(node, firstIndex, logRef.id, connections, args);

  do {
    const all = await args.connection.askFullStatus(
      await resolveEndpoints(endpoints),
      timeout,
      logRef.id,
    );

    const names = all.map(({ nodeId }) => nodeId);
    if (wanted !== undefined && !names.includes(wanted)) {
      confirmUnlisted(all, wanted);
      throw invalidValue("--from-node", `there is no node ${wanted}`, `nodes: ${names.join(", ")}`);
    }

    const leader = leaderOf(all);
    // A node of another cluster may run at the address of a member.
    const ofCluster = all.filter(({ clusterId }) => clusterId === leader?.clusterId);
    // A second leader may run on an old copy, and have other records.
    const members = ofCluster.filter((node) => node === leader || node.role !== "leader");
    const chosen = candidatesOf(members, wanted).find(({ segments }) =>
      hasSealed(segments, firstIndex),
    );
    if (leader !== undefined && chosen !== undefined) {
      const others = members.filter((member) => member !== chosen);
      return [sourceOf(chosen), ...others.map(sourceOf)];
    }

    await sleep(POLL_MS);
  } while (Date.now() < deadlineMs);

  const who = wanted === undefined ? "no follower has" : `${wanted} has not`;
  const { name } = logRef;
  throw new LogError(
    "TIMEOUT",
    `${who} sealed the log ${name} before entry ${firstIndex} in time`,
    {
      hint: withLogFlag("`balsa status` shows how far each node is", name),
    },
  );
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
  readonly rolledAt: number;
  readonly #address: string;
  readonly #logId: LogId;
  readonly #connections: NodeConnections;
  readonly #args: ClusterArguments;

  constructor(
    { nodeId, clientAddress }: WireNodeStatus,
    rolledAt: number,
    logId: LogId,
    connections: NodeConnections,
    args: ClusterArguments,
  ) {
    this.nodeId = nodeId;
    this.rolledAt = rolledAt;
    this.#address = clientAddress;
    this.#logId = logId;
    this.#connections = connections;
    this.#args = args;
  }

  async logStartOffset(): Promise<number> {
    return (await this.#call("Segments", { maxSegments: 1 })).logStartOffset;
  }

  async hasStateMachine(): Promise<boolean> {
    if (!isDefaultLog({ id: this.#logId })) return false;
    return (await this.#call("Segments", { maxSegments: 1 })).hasStateMachine === true;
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
    const { connection, timeout } = this.#args;
    const access = { ...(await connection.access(this.#logId)), shared: this.#connections };
    return callNode(this.#address, name, request, timeout, access);
  }
}
