import { type NodeId, Term } from "../../common/brand.ts";
import { FIRST_CLUSTER_VERSION } from "../../common/cluster-version.ts";
import type { DiskProgress } from "../../common/disk-mark.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../../common/json-fields.ts";
import type { DiskIdentity, KnownDisks } from "../types.ts";
import type { FileSystem } from "./file-system.ts";
import { KNOWN_DISKS_FILE } from "./layout.ts";
import { PairedRecord, type RecordFormat, type RecordPair, winnerOf } from "./paired-record.ts";

/**
 * The format of the disk marks. The body is `{clusterVersion, marks: [{nodeId, diskId, term,
 * incarnation, forgot?}], before: [{nodeId, term, incarnation}]}`.
 */
export const KNOWN_DISKS_FORMAT: RecordFormat<KnownDisks> = {
  name: KNOWN_DISKS_FILE,
  magic: "BALSA-KD",
  version: 1,
  // This size leaves room for more voters than a cluster should have.
  fileBytes: 4096,
  encode: ({ clusterVersion, marks, before }) => ({
    clusterVersion,
    marks: [...marks].map(([nodeId, mark]) => ({ nodeId, ...mark })),
    before: [...before].map(([nodeId, progress]) => ({ nodeId, ...progress })),
  }),
  decode({ clusterVersion, marks, before }) {
    if (!isCount(clusterVersion)) return undefined;
    const known = byNode(marks, (fields) => {
      const { diskId, forgot } = fields;
      const progress = progressOf(fields);
      if (progress === undefined || !isText(diskId)) return undefined;
      return { ...progress, diskId, forgot: isText(forgot) ? forgot : undefined };
    });
    const held = byNode(before, progressOf);
    return known && held && { clusterVersion, marks: known, before: held };
  },
};

/** The text that tells the user what happens if neither file is valid. */
export const WITHOUT_KNOWN_DISKS = "the node asks the other voters again what their disks hold";

function progressOf({ term, incarnation }: JsonFields): DiskProgress | undefined {
  if (!isCount(term) || !isCount(incarnation)) return undefined;
  return { term: Term(term), incarnation };
}

/** Converts a list to a map by node id. Returns undefined if any item is invalid. */
function byNode<T>(
  list: unknown,
  read: (fields: JsonFields) => T | undefined,
): ReadonlyMap<NodeId, T> | undefined {
  if (!Array.isArray(list)) return undefined;
  const found = new Map<NodeId, T>();
  for (const fields of list as readonly unknown[]) {
    const value = isPlainObject(fields) ? read(fields) : undefined;
    if (value === undefined || !isPlainObject(fields) || !isText(fields["nodeId"]))
      return undefined;
    found.set(fields["nodeId"], value);
  }
  return found;
}

/**
 * Opens `disks.0` and `disks.1`, before the incarnation is increased for this start. For each other
 * voter, the record stores `held` as this disk's state before the start, unless it already has an
 * older state that is still to be compared with that voter.
 * @param held The term and incarnation on this disk, before the increase.
 * @param notes Receives one sentence for each problem that was found.
 */
export async function openKnownDisks(
  fileSystem: FileSystem,
  pair: RecordPair<KnownDisks>,
  { nodeId, cluster }: DiskIdentity,
  held: DiskProgress,
  notes: string[],
): Promise<PairedRecord<KnownDisks>> {
  const found = winnerOf(pair)?.value;
  const { marks, before } = found ?? NOTHING_KNOWN;
  const founders = cluster?.voters.map((voter) => voter.nodeId) ?? [];
  const others = new Set([...founders, ...marks.keys(), ...before.keys()]);
  others.delete(nodeId);
  const opened: KnownDisks = {
    clusterVersion: Math.max(
      cluster?.initialVersion ?? FIRST_CLUSTER_VERSION,
      found?.clusterVersion ?? 0,
    ),
    marks,
    before: new Map([...others].map((other) => [other, before.get(other) ?? held])),
  };
  if (found === undefined && pair.files.some(({ kind }) => kind === "corrupt"))
    notes.push(
      `neither ${pair.paths[0]} nor ${pair.paths[1]} holds a valid record: what this node ` +
        "knew of the other voters' disks is gone, and it asks them again",
    );
  const record = await PairedRecord.open(fileSystem, pair, opened);
  if (found !== undefined && !isSame(before, opened.before)) await record.save(opened);
  return record;
}

const NOTHING_KNOWN: Pick<KnownDisks, "marks" | "before"> = { marks: new Map(), before: new Map() };

function isSame(one: KnownDisks["before"], other: KnownDisks["before"]): boolean {
  return one.size === other.size && [...other.keys()].every((nodeId) => one.has(nodeId));
}
