import { crc32 } from "node:zlib";
import type { FatalError } from "../../common/errors.ts";
import { cipherOf, isLogId } from "../../common/log-id.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../../common/json-fields.ts";
import { isStoredLogName } from "../../common/stored-name.ts";
import { CorruptionError, START_EMPTY } from "./corruption.ts";
import type { ClusterIdentity, DiskIdentity, NamedIdentity, Voter } from "../types.ts";
import type { FileSystem } from "./file-system.ts";
import { IDENTITY_FILE } from "./layout.ts";
import {
  PairedRecord,
  type RecordFormat,
  type RecordPair,
  repairNotes,
  winnerOf,
} from "./paired-record.ts";

/**
 * The format of the identity. The body is `{nodeId, diskId, forgot?, retired?, cluster?:
 * {clusterId, voters: [{nodeId, diskId}], formed, initialVersion?, firstChain?}, hasLogs?, log?:
 * {id, name, preferred, settings, cipherId?, originIndex?}}`. The version of this record is the
 * version of the whole data directory.
 */
export const IDENTITY_FORMAT: RecordFormat<DiskIdentity> = {
  name: IDENTITY_FILE,
  magic: "BALSA-ID",
  version: 3,
  // An older program would overlook named logs, and then the fields of a restored or copied log.
  versionOf({ hasLogs, log }) {
    if ((log?.cipherId ?? log?.originIndex) !== undefined) return 3;
    return hasLogs === true || log !== undefined ? 2 : 1;
  },
  // This size leaves room for more voters than a cluster should have.
  fileBytes: 4096,
  encode: (identity) => ({ ...identity }),
  decode({ nodeId, diskId, cluster, hasLogs, log, ...reasons }) {
    if (!isText(nodeId) || !isText(diskId)) return undefined;

    const forgot = isText(reasons["forgot"]) ? reasons["forgot"] : undefined;
    const retired = isText(reasons["retired"]) ? reasons["retired"] : undefined;
    if (cluster === undefined) return { nodeId, diskId, cluster, forgot, retired };

    const known = isPlainObject(cluster) ? decodeCluster(cluster) : undefined;
    if (known === undefined) return undefined;

    const identity = { nodeId, diskId, cluster: known, forgot, retired };
    if (hasLogs === true) return { ...identity, hasLogs };
    if (log === undefined) return identity;
    const named = isPlainObject(log) ? decodeNamed(log) : undefined;
    return named && { ...identity, log: named };
  },
};

function decodeNamed(fields: JsonFields): NamedIdentity | undefined {
  const { cipherId, id, name, originIndex, preferred, settings } = fields;
  if (!isLogId(id) || !isStoredLogName(name) || !isPlainObject(settings)) return undefined;
  if (!Array.isArray(preferred) || !preferred.every(isText)) return undefined;
  if (cipherId !== undefined && !isLogId(cipherId)) return undefined;
  if (originIndex !== undefined && !isCount(originIndex)) return undefined;

  const copied = { ...cipherOf({ cipherId }), ...(originIndex !== undefined && { originIndex }) };
  return { id, name, preferred, settings, ...copied };
}

function decodeCluster(fields: JsonFields): ClusterIdentity | undefined {
  const { clusterId, voters, formed, initialVersion, firstChain } = fields;
  if (initialVersion !== undefined && !isCount(initialVersion)) return undefined;
  if (firstChain !== undefined && !isCount(firstChain)) return undefined;
  if (!isText(clusterId) || typeof formed !== "boolean" || !Array.isArray(voters)) return undefined;

  const known: Voter[] = [];
  for (const voter of voters as readonly unknown[]) {
    if (!isPlainObject(voter)) return undefined;
    const { nodeId, diskId } = voter;
    if (!isText(nodeId) || !isText(diskId)) return undefined;
    known.push({ nodeId, diskId });
  }

  return { clusterId, voters: known, formed, initialVersion, firstChain };
}

/**
 * Opens `identity.0` and `identity.1`.
 * @param fresh The identity to give to an empty directory. Undefined if the directory is not empty.
 * @param notes Receives one sentence for each problem that was found.
 * @throws FatalError("corruption") if neither file of a used directory is valid.
 */
export async function openIdentity(
  fileSystem: FileSystem,
  pair: RecordPair<DiskIdentity>,
  fresh: DiskIdentity | undefined,
  notes: string[],
): Promise<PairedRecord<DiskIdentity>> {
  const found = winnerOf(pair);
  const value = found?.value ?? fresh;
  if (value === undefined) throw lost(pair);

  if (found !== undefined) notes.push(...repairNotes(pair));
  else if (pair.files.some((file) => file.kind !== "absent")) {
    notes.push(`a first start in ${pair.directory} was interrupted; it starts again`);
  }
  return PairedRecord.open(fileSystem, pair, value);
}

function lost({ directory, paths, files }: RecordPair<DiskIdentity>): FatalError {
  const [first, second] = files.map((file) =>
    file.kind === "corrupt" ? `corrupt at byte ${file.byte} (${file.reason})` : file.kind,
  );
  return new CorruptionError(
    `it is unknown which node ${directory} belongs to: ` +
      `${paths[0]} is ${first}, ${paths[1]} is ${second}`,
    `put one of them back from a copy; or ${START_EMPTY}`,
  );
}

/**
 * Returns the reason why a directory with the identity `found` cannot be the log `id` of the data
 * directory `root`, or undefined if it can.
 */
export function misplacedLog(
  id: string,
  found: DiskIdentity,
  root: DiskIdentity,
): string | undefined {
  if (found.log?.id !== id) return "holds another log";
  if (found.nodeId !== root.nodeId) return `belongs to ${found.nodeId}, not ${root.nodeId}`;
  const isOurs = found.cluster?.clusterId === root.cluster?.clusterId;
  return isOurs ? undefined : "belongs to another cluster";
}

/**
 * Returns the chain value before entry 1. The value is computed from the cluster id and the voters
 * when the cluster is founded, so that the logs of two clusters never match. It stays the same if
 * the id or the voters change later.
 */
export function initialChain(cluster: ClusterIdentity): number {
  if (cluster.firstChain !== undefined) return cluster.firstChain;
  const voters = cluster.voters
    .map(({ nodeId, diskId }) => `${nodeId} ${diskId}\n`)
    .sort()
    .join("");
  return crc32(Buffer.from(`balsa log\n${cluster.clusterId}\n${voters}`));
}
