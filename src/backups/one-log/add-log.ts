// This file adds a log from a backup to a running cluster, as a whole or not at all
// (docs/internals/logs.md#a-log-that-begins-with-files).
import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { atMember, callMember } from "../../client/admin/member-calls.ts";
import { askNode } from "../../client/connection/ask-node.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, type LogId, type LogRef } from "../../common/log-id.ts";
import { partitionName, partitionsOf, type TopicName } from "../../common/partition-name.ts";
import type { BackupPlace } from "../../storage/backup/restore-log.ts";
import type { Channel } from "../../wire/call-network.ts";
import type {
  PublishLogResponse,
  WireEncryptedName,
  WireIncomingLog,
} from "../../wire/messages/admin-messages.ts";
import type { LogExtent } from "../offline-entries.ts";
import { readerWarnings, settingsWarnings } from "../restore/added-entries.ts";
import { firstOffsetOf } from "../restore/best-copy.ts";
import type { PlannedLog, RestorePlan } from "../restore/restore-plan.ts";
import { inherit } from "./inheritance.ts";
import { type Reader, runningReaders, type StoredReader, storedReaders } from "./readers.ts";
import { retentionLosses } from "./retention-loss.ts";
import {
  askAbout,
  type ClusterNode,
  passing,
  retryStep,
  type TargetCluster,
} from "./target-cluster.ts";
import { FileSender, type Upload } from "./send-files.ts";
import { encodeOutline, planUpload } from "./upload.ts";

/** What the command is doing. The bytes are those of the step. */
export interface Progress {
  readonly step: "fetching" | "verifying" | "sending" | "publishing";
  readonly doneBytes?: number;
  readonly totalBytes?: number;
}

/** What a restore of one log and a copy have in common. */
export interface AddOptions {
  readonly cluster: TargetCluster;
  /** The name of the new log. */
  readonly name: TopicName;
  /** If true, retention is turned off in the new log. */
  readonly keepAll?: boolean | undefined;
  /** If true, the new log has none of the groups and queues that the original stores. */
  readonly withoutReaders?: boolean | undefined;
  /** If true, retention may delete records of the new log at once. */
  readonly acceptLoss?: boolean | undefined;
  /** If true, everything is checked and nothing is sent. */
  readonly dryRun?: boolean | undefined;
  /** The current time, which decides which records retention will delete. */
  readonly wallMs: number;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** The log that is added, as its backup has it. */
export interface Original extends BackupPlace {
  readonly partitions: RestorePlan["logs"];
  /** Stands for the log's contents and its new name. */
  readonly token: string;
  /** Whether a reader that the log stores goes on reading this other log. */
  readonly keepsReaderOf: (source: LogId) => boolean;
  /** For each partition, the offset before which the original itself has deleted its records. */
  readonly goneTo?: readonly number[];
  /** Logs that the backup knows, and the cluster may lack. */
  readonly otherLogs: readonly LogRef[];
  /** The Kafka groups in the backup. If omitted, those of the running cluster are taken. */
  readonly kafkaGroups?: readonly StoredReader[];
}

/** A group or a queue that the original stores, or that reads it. */
export interface ListedReader extends Omit<Reader, "sourceId"> {
  /**
   * `kept` is stored in the new log. `dropped` was stored in the original, and is not in the new
   * log. `behind` is stored in a running log, and reads the original.
   */
  readonly state: "kept" | "dropped" | "behind";
  /** The name of the log that it reads, or is to read. */
  readonly source: string;
  /** Its position, if that lies outside of the new log. `offset` is then the nearest one inside. */
  readonly formerOffset?: number;
}

export interface AddedPartition extends Pick<PlannedLog, "name" | "missing"> {
  readonly firstOffset: number;
  readonly nextOffset: number;
}

export interface AddedLog {
  /** `unchanged` means that an earlier run of the same command has added the log. */
  readonly outcome: "added" | "unchanged" | "planned";
  /** The id of partition 0. Undefined if the log does not exist. */
  readonly id: LogId | undefined;
  readonly partitions: readonly AddedPartition[];
  readonly readers: readonly ListedReader[];
  /** Warnings for the operator, one sentence each. */
  readonly notes: readonly string[];
}

/** Returns the logs of the cluster, the default log first. */
export async function runningLogs(cluster: TargetCluster): Promise<readonly LogExtent[]> {
  const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: true } as const;
  const { logs } = listedLogs(await askAbout(cluster, DEFAULT_LOG, "ListLogs", request));
  return logs.map(({ id, name, status, unconfirmed }) => ({
    id,
    name,
    firstOffset: status?.logStartOffset ?? 0,
    // An end that is too low would stop the readers of this log.
    nextOffset: status === null || unconfirmed === true ? Infinity : status.highWatermark,
  }));
}

/**
 * Lets the leader check the log, and then every member that answers.
 * @returns the voters, and the id of the log if the same token has created it
 */
export async function checkLog(
  cluster: TargetCluster,
  log: WireIncomingLog,
): Promise<{ readonly id: LogId | undefined; readonly voters: readonly string[] }> {
  const answer = await checkAtLeader(cluster, log);
  const id = answer.id || undefined;
  if (id === undefined && log.partitions.length > 0) {
    const check = ({ clientAddress }: ClusterNode) =>
      askNode(cluster, clientAddress, "ReceiveLog", { log, onlyChecks: true }).catch(passing);
    await Promise.all(cluster.nodes.map(check));
  }
  return { id, voters: answer.voters.toSorted() };
}

function checkAtLeader(
  { client }: TargetCluster,
  log: WireIncomingLog,
  encryptedNames: readonly WireEncryptedName[] = [],
): Promise<PublishLogResponse> {
  return callMember(client, "PublishLog", { log, onlyChecks: true, encryptedNames }, {});
}

export async function addLog(options: AddOptions, original: Original): Promise<AddedLog> {
  const { cluster, dryRun = false, keepAll = false, name, wallMs, withoutReaders } = options;
  const { goneTo = [], partitions, token } = original;
  const { id: earlier, voters } = await checkLog(cluster, encodeOutline({ name, token }));
  const running = await runningLogs(cluster);

  const plan = renamed(partitions, name);
  const keepsReaderOf = (source: LogId | undefined): boolean => {
    if (withoutReaders === true) return false;
    if (source === undefined || plan.logs.some(({ id }) => id === source)) return true;
    return original.keepsReaderOf(source) && running.some(({ id }) => id === source);
  };
  const own = plan.logs.flatMap((log) => storedReaders(log.state, log));
  const changes = plan.logs.map((log) => inherit({ ...log, keepsReaderOf }));

  const upload = planUpload(plan, changes, { name, token, keepAll, voters, running });
  await checkLog(cluster, upload.log);

  const losses = keepAll || earlier !== undefined ? [] : retentionLosses(plan, wallMs, goneTo);
  if (losses.length > 0 && options.acceptLoss !== true) throw refusedLoss(losses);
  const notes = [...losses, ...settingsWarnings(plan), ...readerWarnings(plan, running)];

  const known = [...plan.logs, ...running, ...original.otherLogs];
  const inside = (await withNames(cluster, upload.log, own)).map(
    ({ sourceId, ...reader }): ListedReader => {
      const state = keepsReaderOf(sourceId) ? "kept" : "dropped";
      return {
        ...reader,
        state,
        source: known.find(({ id }) => id === sourceId)?.name ?? sourceId,
      };
    },
  );
  const behind = await readersBehind(cluster, original, plan, upload.log, running, notes);

  const readers = [...inside, ...behind];
  const planned = plan.logs.map(extentOf);
  if (earlier !== undefined) {
    // The readers that the new log has kept may have moved or been deleted since.
    const left = readers.filter(({ state }) => state !== "kept");
    const present = await presentPartitions(cluster, name, planned);
    return { outcome: "unchanged", id: earlier, partitions: present, readers: left, notes };
  }

  const id = dryRun ? undefined : await publish(options, original, upload, notes);
  return { outcome: dryRun ? "planned" : "added", id, partitions: planned, readers, notes };
}

/** Returns the partitions of a log as they are now, with what its plan says is missing. */
export async function presentPartitions(
  cluster: TargetCluster,
  name: TopicName,
  planned: readonly AddedPartition[] = [],
): Promise<readonly AddedPartition[]> {
  const present: AddedPartition[] = [];
  for (const [at, log] of partitionsOf(await runningLogs(cluster), name).entries()) {
    const missing = planned[at]?.missing ?? [];
    present.push({ name: log.name, ...(await offsetsOf(cluster, log)), missing });
  }
  return present;
}

export async function offsetsOf(
  cluster: TargetCluster,
  log: LogRef,
): Promise<Pick<AddedPartition, "firstOffset" | "nextOffset">> {
  const request = { consistency: "CONSISTENCY_LINEARIZABLE" } as const;
  const { highWatermark, logStartOffset } = await askAbout(cluster, log, "Offsets", request);
  return { firstOffset: logStartOffset, nextOffset: highWatermark };
}

function refusedLoss([first = "", ...others]: readonly string[]): LogError {
  const more =
    others.length === 0 ? "" : `, and records of ${others.length} more of its partitions`;
  return new LogError("INVALID_ARGUMENT", `${first}${more}, so nothing was changed`, {
    hint: "--keep-all keeps them by turning retention off there; --accept-loss lets it delete them",
  });
}

/** A partition under its new name. */
interface NewPartition extends PlannedLog {
  /** The leader chooses the real id. Until then, this one differs from that of every log. */
  readonly id: `new ${number}`;
  readonly formerName: string;
}

function renamed([first, ...others]: RestorePlan["logs"], name: TopicName) {
  const rename = (log: PlannedLog, at: number): NewPartition => {
    const { cipherId = log.id, name: formerName } = log;
    const own = partitionName(name, at, others.length + 1);
    return { ...log, id: `new ${at}`, name: own, formerName, cipherId };
  };
  const logs = [rename(first, 0), ...others.map((log, at) => rename(log, at + 1))] as const;
  return { logs, leftOut: [] } satisfies RestorePlan;
}

function extentOf(log: PlannedLog): AddedPartition {
  const { contents, missing, name } = log;
  return { name, firstOffset: firstOffsetOf(log), nextOffset: contents.end.offset, missing };
}

/** Returns the readers of the original that other logs store, as they would read the new log. */
async function readersBehind(
  cluster: TargetCluster,
  { kafkaGroups, partitions }: Original,
  plan: RestorePlan,
  log: WireIncomingLog,
  running: readonly LogRef[],
  notes: string[],
): Promise<readonly ListedReader[]> {
  const ids = partitions.map(({ id }) => id);
  const others = running.filter((one) => !ids.includes(one.id) && !one.id.endsWith(log.token));
  const found = await runningReaders(cluster, others, ids, notes);
  const readers = [
    ...found.filter(({ kind }) => kind !== "kafkaGroup" || kafkaGroups === undefined),
    ...(await withNames(cluster, log, kafkaGroups ?? [])),
  ];

  return readers.flatMap(({ sourceId, ...reader }): ListedReader | [] => {
    const partition = plan.logs[ids.indexOf(sourceId)];
    if (partition === undefined) return [];
    const { firstOffset, name: source, nextOffset } = extentOf(partition);
    const offset = Math.max(firstOffset, Math.min(reader.offset, nextOffset));
    const former = offset !== reader.offset && { formerOffset: reader.offset };
    return { ...reader, state: "behind", source, offset, ...former };
  });
}

/** Only the nodes have the keys, so their leader decrypts the names. */
async function withNames(
  cluster: TargetCluster,
  log: WireIncomingLog,
  readers: readonly StoredReader[],
): Promise<readonly Reader[]> {
  const encryptedNames = readers.flatMap(({ name }) => (typeof name === "string" ? [] : name));
  const { names } =
    encryptedNames.length > 0 ? await checkAtLeader(cluster, log, encryptedNames) : { names: [] };

  return readers.map(({ name, ...reader }) => ({
    ...reader,
    name: typeof name === "string" ? name : (names[encryptedNames.indexOf(name)] ?? ""),
  }));
}

/** Sends the files, and creates the log. Returns the id of partition 0. */
async function publish(
  { cluster, onProgress }: AddOptions,
  place: BackupPlace,
  upload: Upload,
  notes: string[],
): Promise<LogId> {
  const sender = new FileSender(cluster, place, upload, (doneBytes, totalBytes) =>
    onProgress?.({ step: "sending", doneBytes, totalBytes }),
  );
  const request = { log: upload.log, onlyChecks: false, encryptedNames: [] };
  await sender.send();

  // The client finds the leader, but must not repeat the call: the leader needs the files first,
  // and may be a node that was away.
  const askOnce = (channel: Channel, signal: AbortSignal) =>
    channel.unary("PublishLog", request, signal).catch((thrown: unknown) => LogError.from(thrown));
  let attempts = 0;
  const attempt = async (): Promise<PublishLogResponse> => {
    if (attempts++ > 0) await sender.send();
    onProgress?.({ step: "publishing" });
    const answer = await atMember(cluster.client, {}, askOnce);
    if (answer instanceof LogError) throw answer;
    return answer;
  };
  const { id } = await retryStep(cluster, attempt).catch((thrown: unknown) => {
    const { code, message } = passing(thrown);
    const hint = "the log is there whole or not at all: repeat the command";
    throw new LogError(code, message, { outcome: "unknown", hint, cause: thrown });
  });

  for (const nodeId of sender.absent.keys()) {
    notes.push(`${nodeId} has not answered, and gets the log from the others when it is back`);
  }
  return id;
}
