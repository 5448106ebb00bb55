// This file adds a log from a backup to a running cluster, as a whole or not at all
// (docs/internals/logs.md#a-log-that-begins-with-files).
import { LogError } from "../../common/errors.ts";
import type { LogId, LogRef } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { LogState } from "../../statemachine/log-state.ts";
import type { BackupPlace } from "../../storage/backup/restore-log.ts";
import type { WireIncomingLog } from "../../wire/messages/admin-messages.ts";
import type { NewLog } from "../offline-entries.ts";
import { readerWarnings, retentionWarnings, settingsWarnings } from "../restore/added-entries.ts";
import { firstOffsetOf } from "../restore/best-copy.ts";
import type { PlannedLog, RestorePlan } from "../restore/restore-plan.ts";
import { type Reader, runningReaders, type StoredReader, storedReaders } from "./readers.ts";
import { passing, type RunningCluster } from "./running-cluster.ts";
import { FileSender, type Shipment } from "./send-files.ts";
import { shipmentOf } from "./shipment.ts";

/** What the command is doing. The bytes are those of the step. */
export interface Progress {
  readonly step: "fetching" | "verifying" | "sending" | "publishing";
  readonly doneBytes?: number;
  readonly totalBytes?: number;
}

/** What a restore of one log and a copy have in common. */
export interface AddOptions {
  readonly cluster: RunningCluster;
  /** The name of the new log. */
  readonly name: string;
  /** If true, retention is turned off in the new log. */
  readonly keepAll?: boolean | undefined;
  /** If true, everything is checked and nothing is sent. */
  readonly dryRun?: boolean | undefined;
  /** The current time, which is used to warn about records that retention will delete. */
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
  /** Logs that the backup knows, and the cluster may lack. */
  readonly otherLogs: readonly LogRef[];
  /** The Kafka groups in the backup. If omitted, those of the running cluster are taken. */
  readonly kafkaGroups?: readonly StoredReader[];
}

/** A group or a queue that stores its position in one log, and reads another. */
export interface ListedReader extends Omit<Reader, "sourceId"> {
  /**
   * `kept` is stored in the new log, and reads a running log. `dropped` was stored in the original,
   * and is not in the new log. `behind` is stored in a running log, and reads the original.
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

/** Returns the logs of the cluster, the default log first. Their states are left empty. */
export async function runningLogs(cluster: RunningCluster): Promise<readonly NewLog[]> {
  const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: true } as const;
  const { logs } = await cluster.ask("ListLogs", request);
  return logs.map(({ id, name, status, unconfirmed }) => ({
    id,
    name,
    state: new LogState(),
    firstOffset: status?.logStartOffset ?? 0,
    // An end that is too low would stop the readers of this log.
    nextOffset: status === null || unconfirmed === true ? Infinity : status.highWatermark,
  }));
}

/** Returns a description that has only the name, for the checks that need no more. */
export function outlineOf(name: string, token = "0".repeat(16)): WireIncomingLog {
  return { name, token, clusterVersion: 0, voters: [], keyIds: [], partitions: [] };
}

/**
 * Lets the leader check the log, and then every member that answers.
 * @returns the voters, and the id of the log if the same token has created it
 */
export async function checkLog(
  cluster: RunningCluster,
  log: WireIncomingLog,
): Promise<{ readonly id: LogId | undefined; readonly voters: readonly string[] }> {
  const request = { log, onlyChecks: true };
  const { id, voters } = await cluster.ask("PublishLog", { ...request, encryptedNames: [] });
  if (id === "" && log.partitions.length > 0) {
    const { nodes } = cluster.ports;
    await Promise.all(
      nodes.map((node) => cluster.call(node, "ReceiveLog", request).catch(passing)),
    );
  }
  return { id: id || undefined, voters: voters.toSorted() };
}

export async function addLog(options: AddOptions, original: Original): Promise<AddedLog> {
  const { cluster, dryRun = false, keepAll = false, name, wallMs } = options;
  const { keepsReaderOf, partitions, token } = original;
  const { id: earlier, voters } = await checkLog(cluster, outlineOf(name, token));
  const running = await runningLogs(cluster);

  const plan = renamed(partitions, name);
  const isKept = ({ sourceId }: Pick<Reader, "sourceId">): boolean =>
    keepsReaderOf(sourceId) && running.some(({ id }) => id === sourceId);
  const own = plan.logs.map((log) => storedReaders(log.state, log));
  const removals = own.map((readers) => readers.flatMap((one) => (isKept(one) ? [] : one.removal)));
  for (const [at, { state }] of plan.logs.entries()) {
    for (const removal of removals[at] ?? []) {
      if (removal.control === "forget") state.cursors.apply(removal, 0);
      else state.queues.apply(removal, 0);
    }
  }

  const shipment = shipmentOf(plan, removals, { name, token, keepAll, voters, running });
  await checkLog(cluster, shipment.log);

  const notes = [
    ...(keepAll ? [] : retentionWarnings(plan, wallMs, "at once; --keep-all keeps them")),
    ...settingsWarnings(plan),
    ...readerWarnings(plan, running),
  ];
  const nameOf = (source: LogId): string =>
    [...running, ...original.otherLogs].find(({ id }) => id === source)?.name ?? source;
  const inside = (await withNames(cluster, shipment.log, own.flat())).map(
    ({ sourceId, ...reader }): ListedReader => {
      const state = isKept({ sourceId }) ? "kept" : "dropped";
      return { ...reader, state, source: nameOf(sourceId) };
    },
  );
  const behind = await readersBehind(cluster, original, plan, shipment.log, running, notes);

  const isSent = earlier === undefined && !dryRun;
  const id = isSent ? await publish(options, original, shipment, notes) : earlier;
  return {
    outcome: earlier === undefined ? (dryRun ? "planned" : "added") : "unchanged",
    id,
    partitions: plan.logs.map(extentOf),
    readers: [...inside, ...behind],
    notes,
  };
}

/** Gives the partitions their new names, and ids that no running log has. */
function renamed(partitions: RestorePlan["logs"], name: string): RestorePlan {
  const logs = partitions.map((log, at) => {
    const { cipherId = log.id } = log;
    return { ...log, id: `new ${at}`, name: partitionName(name, at), cipherId };
  });
  return { logs: logs as [PlannedLog, ...PlannedLog[]], leftOut: [] };
}

function extentOf(log: PlannedLog): AddedPartition {
  const { contents, missing, name } = log;
  return { name, firstOffset: firstOffsetOf(log), nextOffset: contents.end.offset, missing };
}

/** Returns the readers of the original that other logs store, as they would read the new log. */
async function readersBehind(
  cluster: RunningCluster,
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
  cluster: RunningCluster,
  log: WireIncomingLog,
  readers: readonly StoredReader[],
): Promise<readonly Reader[]> {
  const encryptedNames = readers.flatMap(({ name }) => (typeof name === "string" ? [] : name));
  const request = { log, onlyChecks: true, encryptedNames };
  const { names } =
    encryptedNames.length > 0 ? await cluster.ask("PublishLog", request) : { names: [] };

  return readers.map(({ name, removal: _, ...reader }) => ({
    ...reader,
    name: typeof name === "string" ? name : (names[encryptedNames.indexOf(name)] ?? ""),
  }));
}

/** Sends the files, and creates the log. Returns the id of partition 0. */
async function publish(
  { cluster, onProgress }: AddOptions,
  place: BackupPlace,
  shipment: Shipment,
  notes: string[],
): Promise<LogId> {
  const sender = new FileSender(cluster, place, shipment, (doneBytes, totalBytes) =>
    onProgress?.({ step: "sending", doneBytes, totalBytes }),
  );
  const request = { log: shipment.log, onlyChecks: false, encryptedNames: [] };
  await sender.send();

  let attempts = 0;
  const { id } = await cluster
    .insist(async () => {
      // The leader needs the files, and may be a node that was away.
      if (attempts++ > 0) await sender.send();
      onProgress?.({ step: "publishing" });
      return cluster.askOnce("PublishLog", request);
    })
    .catch((thrown: unknown) => {
      const { code, message } = passing(thrown);
      const hint = "the log is there whole or not at all: repeat the command";
      throw new LogError(code, message, { outcome: "unknown", hint, cause: thrown });
    });

  for (const nodeId of sender.absent.keys()) {
    notes.push(`${nodeId} has not answered, and gets the log from the others when it is back`);
  }
  return id;
}
