import type { NodeId } from "../common/brand.ts";
import {
  type CatalogueIds,
  cipherOf,
  isLogId,
  type LogId,
  type NamedLog,
  sequenceOf,
} from "../common/log-id.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../common/json-fields.ts";
import { coversLog } from "../common/partition-name.ts";
import {
  isStoredLogName,
  type StoredName,
  storedName,
  withPartitionNames,
} from "../common/stored-name.ts";
import { byCreation, logsOfTopic } from "../common/topics.ts";
import { type LogSettings, settingsFields, settingsOf } from "./settings.ts";

/**
 * Everything that a node needs to start its replica of a named log, no matter how late the node
 * joins.
 */
export interface LogDescriptor extends NamedLog {
  /** The initial voters of the log. Later members and settings are stored in the log itself. */
  readonly voters: readonly { readonly nodeId: NodeId; readonly diskId: string }[];
  /** The voters that should lead the log, the most preferred one first. */
  readonly preferred: readonly NodeId[];
  readonly settings: LogSettings;
  /** The cluster version at which the log begins. */
  readonly clusterVersion: number;
  /** The initial value of the log's running hash over its entries, before entry 1 is added. */
  readonly firstChain: number;
  /** Set for a log that begins with the files of a backup. */
  readonly origin?: FilesOrigin | undefined;
  /**
   * Set for a partition that was added to its topic. It is the last epoch that the default log had
   * given to a position by then, and so tells which Kafka groups are older than the partition.
   */
  readonly addedAtEpoch?: number | undefined;
}

interface FilesOrigin {
  /** Names the directory in which a node has received the files. */
  readonly key: string;
  /** The last entry in the files. A replica that lacks it must not lead. */
  readonly lastIndex: number;
}

/** The list of the named logs of a cluster. It is part of the state of the default log. */
export interface Catalogue {
  /** The highest sequence number that any log has had. */
  readonly created: number;
  /** The existing logs, in the order of their sequence numbers. */
  readonly logs: readonly LogDescriptor[];
  /** Deleted logs that may still have objects in the remote store. Undefined if there are none. */
  readonly erasing?: readonly LogId[] | undefined;
  /**
   * The recently deleted Kafka topics. Undefined until a topic is deleted at cluster version 10 or
   * later.
   */
  readonly deletions?: Deletions | undefined;
}

/**
 * Remembers which Kafka topics were deleted. If a topic is recreated under the same name, a Kafka
 * producer may continue with its old sequence numbers. The node needs this history to recognize
 * that case.
 */
export interface Deletions {
  readonly count: number;
  /** The name hashes of the most recently deleted topics, oldest first. */
  readonly nameHashes: readonly number[];
}

export const NO_DELETIONS: Deletions = { count: 0, nameHashes: [] };
const REMEMBERED_DELETIONS = 256;

interface Deletion {
  readonly id: LogId;
  /** Set if the log may have objects in the remote store. */
  readonly erase?: true;
  /** The hash of the topic's name. If set, the catalogue remembers it in {@link Deletions}. */
  readonly nameHash?: number;
}

export type CatalogueControl =
  /**
   * Creates a log. If the id exists, the descriptor is replaced, because a rescue gives a log new
   * initial voters.
   */
  | { readonly control: "createLog"; readonly log: LogDescriptor }
  /** Deletes a log. */
  | ({ readonly control: "deleteLog" } & Deletion)
  /** Creates several partitions of a topic at once. */
  | { readonly control: "createLogs"; readonly logs: readonly LogDescriptor[] }
  /** Deletes the log with this id, and the logs that are the other partitions of its topic. */
  | ({ readonly control: "deleteTopic" } & Deletion)
  /** Records that all objects of this deleted log are gone from the remote store. */
  | { readonly control: "erasedLog"; readonly id: LogId };

/**
 * A cache of each log's position in a list of logs. It stays valid, because lists are immutable.
 */
const POSITIONS = new WeakMap<object, ReadonlyMap<LogId, number>>();

export const EMPTY_CATALOGUE: Catalogue = { created: 0, logs: [] };

/**
 * Returns whether the catalogue shows that this log was deleted. A deleted log never comes back, so
 * a node may act on `true` however old its catalogue is.
 */
export function hasDeleted({ created, logs }: CatalogueIds, id: LogId): boolean {
  return sequenceOf(id) <= created && findLog(logs, id) === undefined;
}

/**
 * Whether another log has the sequence number of this one. No deletion leads to that: the catalogue
 * comes from a history that never had the log.
 */
export function isDisplaced(catalogue: CatalogueIds, id: LogId): boolean {
  if (!hasDeleted(catalogue, id)) return false;
  return catalogue.logs.some((other) => sequenceOf(other.id) === sequenceOf(id));
}

/** Finds a log by its id. It takes constant time, so that a loop over all logs is not quadratic. */
export function findLog<Log extends Pick<NamedLog, "id">>(
  logs: readonly Log[],
  id: LogId,
): Log | undefined {
  let positions = POSITIONS.get(logs);
  if (positions === undefined) {
    positions = new Map(logs.map((log, at) => [log.id, at]));
    POSITIONS.set(logs, positions);
  }
  const at = positions.get(id);
  return at === undefined ? undefined : logs[at];
}

export function applyCatalogue(catalogue: Catalogue, control: CatalogueControl): Catalogue {
  if (control.control === "createLog") return withLogs(catalogue, [control.log]);
  if (control.control === "createLogs") return withLogs(catalogue, control.logs);

  const { erasing = [], logs } = catalogue;
  if (control.control === "erasedLog") {
    return withErasing(
      catalogue,
      erasing.filter((one) => one !== control.id),
    );
  }

  const first = findLog(logs, control.id);
  if (first === undefined) return catalogue;
  // Only the id of partition 0 stands for its topic. No release may apply an entry differently.
  const scope = storedName(first.name);
  const covered = logsOfTopic(logs, first.name).filter(({ name }) => coversLog(scope, name));
  const deleted = control.control === "deleteTopic" ? covered : [first];
  const ids = new Set(deleted.map(({ id }) => id));

  const { erase, nameHash } = control;
  const deletions =
    nameHash === undefined ? catalogue.deletions : withDeletion(nameHash, catalogue.deletions);
  return withErasing(
    { ...catalogue, deletions, logs: logs.filter(({ id }) => !ids.has(id)) },
    erase === true ? [...erasing, ...ids] : erasing,
  );
}

function withDeletion(nameHash: number, { count, nameHashes } = NO_DELETIONS): Deletions {
  return { count: count + 1, nameHashes: [...nameHashes, nameHash].slice(-REMEMBERED_DELETIONS) };
}

function withLogs(catalogue: Catalogue, logs: readonly LogDescriptor[]): Catalogue {
  const added = logs.filter(({ id }) => !hasDeleted(catalogue, id));
  if (added.length === 0) return catalogue;
  const others = catalogue.logs.filter(({ id }) => findLog(added, id) === undefined);
  return {
    ...catalogue,
    created: Math.max(catalogue.created, ...added.map(({ id }) => sequenceOf(id))),
    logs: withPartitionNames([...others, ...added]).sort(byCreation),
  };
}

function withErasing(
  { created, deletions, logs }: Catalogue,
  erasing: readonly LogId[],
): Catalogue {
  return { created, ...(deletions && { deletions }), ...(erasing.length > 0 && { erasing }), logs };
}

/**
 * Returns the JSON fields of a descriptor. The keys are sorted, as in all entries and checkpoints.
 */
export function descriptorFields(log: LogDescriptor): JsonFields {
  const { addedAtEpoch, origin } = log;
  return {
    ...(addedAtEpoch !== undefined && { addedAtEpoch }),
    ...cipherOf(log),
    clusterVersion: log.clusterVersion,
    firstChain: log.firstChain,
    id: log.id,
    name: storedName(log.name),
    ...(origin && { origin: { key: origin.key, lastIndex: origin.lastIndex } }),
    preferred: log.preferred,
    settings: settingsFields(log.settings),
    voters: log.voters.map(({ nodeId, diskId }) => ({ diskId, nodeId })),
  };
}

export function catalogueFields({ created, deletions, erasing, logs }: Catalogue): JsonFields {
  return {
    created,
    ...(deletions && { deletions }),
    ...(erasing && { erasing }),
    logs: logs.map(descriptorFields),
  };
}

export function catalogueControlOf({
  control,
  erase,
  id,
  log,
  logs,
  nameHash,
}: JsonFields): CatalogueControl | undefined {
  if ((control === "deleteLog" || control === "deleteTopic") && isLogId(id)) {
    return {
      control,
      id,
      ...(erase === true && { erase }),
      ...(isCount(nameHash) && { nameHash }),
    };
  }
  if (control === "erasedLog" && isLogId(id)) return { control, id };

  if (control === "createLogs") {
    const descriptors = descriptorsOf(logs);
    return descriptors && { control, logs: descriptors };
  }

  const [descriptor] = (control === "createLog" && descriptorsOf([log])) || [];
  return descriptor && { control: "createLog", log: descriptor };
}

export function catalogueOf(fields: JsonFields): Catalogue | undefined {
  const { created, deletions, erasing = [], logs } = fields;
  if (deletions !== undefined && !isDeletions(deletions)) return undefined;
  if (!isCount(created)) return undefined;
  if (!Array.isArray(erasing) || !erasing.every(isLogId)) return undefined;
  const read = descriptorsOf(logs);
  return read && withErasing({ created, deletions, logs: read }, erasing);
}

function isDeletions(value: unknown): value is Deletions {
  if (!isPlainObject(value)) return false;
  const { count, nameHashes } = value;
  return isCount(count) && Array.isArray(nameHashes) && nameHashes.every(isCount);
}

function descriptorsOf(value: unknown): readonly LogDescriptor[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const read = value.map(descriptorOf);
  return read.every((log) => log !== undefined) ? withPartitionNames(read) : undefined;
}

type StoredDescriptor = Omit<LogDescriptor, "name"> & { readonly name: StoredName };

function descriptorOf(value: unknown): StoredDescriptor | undefined {
  if (!isPlainObject(value)) return undefined;
  const { cipherId, clusterVersion, firstChain, id, name, origin, preferred, voters } = value;
  if (!isLogId(id) || !isStoredLogName(name)) return undefined;
  if (!isCount(clusterVersion) || !isCount(firstChain)) return undefined;
  if (!Array.isArray(preferred) || !preferred.every(isText)) return undefined;
  if (!Array.isArray(voters) || voters.length === 0 || !voters.every(isVoter)) return undefined;
  const settings = isPlainObject(value["settings"]) ? settingsOf(value["settings"]) : undefined;
  if (typeof settings !== "object") return undefined;
  if (cipherId !== undefined && !isLogId(cipherId)) return undefined;
  if (origin !== undefined && !isFilesOrigin(origin)) return undefined;
  const { addedAtEpoch } = value;
  if (addedAtEpoch !== undefined && !isCount(addedAtEpoch)) return undefined;

  const copied = { ...cipherOf({ cipherId }), ...(origin && { origin }) };
  const added = addedAtEpoch === undefined ? {} : { addedAtEpoch };
  return { id, name, voters, preferred, settings, clusterVersion, firstChain, ...copied, ...added };
}

function isFilesOrigin(value: unknown): value is FilesOrigin {
  return isPlainObject(value) && isText(value["key"]) && isCount(value["lastIndex"]);
}

function isVoter(value: unknown): value is LogDescriptor["voters"][number] {
  return isPlainObject(value) && isText(value["nodeId"]) && isText(value["diskId"]);
}
