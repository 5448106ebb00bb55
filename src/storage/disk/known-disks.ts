import { LogIndex, type NodeId, Term } from "../../common/brand.ts";
import { FIRST_CLUSTER_VERSION } from "../../common/cluster-version.ts";
import type { DiskProgress } from "../../common/disk-mark.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../../common/json-fields.ts";
import type { Conflict, DiskIdentity, KnownDisks } from "../types.ts";
import type { FileSystem } from "./file-system.ts";
import { KNOWN_DISKS_FILE } from "./layout.ts";
import { PairedRecord, type RecordFormat, type RecordPair, winnerOf } from "./paired-record.ts";

/**
 * The format of the disk marks. The body is `{clusterVersion, marks: [{nodeId, diskId, term,
 * incarnation, forgot?}], before: [{nodeId, term, incarnation}], beforeUnknown?: {term,
 * incarnation}, compared?: [nodeId], conflict?: {leader, index, lastTerm}}`. Earlier releases drop
 * the last three.
 */
export const KNOWN_DISKS_FORMAT: RecordFormat<KnownDisks> = {
  name: KNOWN_DISKS_FILE,
  magic: "BALSA-KD",
  version: 1,
  // This size leaves room for more voters than a cluster should have.
  fileBytes: 4096,
  encode: ({ marks, before, ...plain }) => ({
    ...plain,
    marks: [...marks].map(([nodeId, mark]) => ({ nodeId, ...mark })),
    before: [...before].map(([nodeId, progress]) => ({ nodeId, ...progress })),
  }),
  decode({ clusterVersion, marks, before, beforeUnknown, compared, conflict }) {
    if (!isCount(clusterVersion)) return undefined;

    const known = byNode(marks, (fields) => {
      const { diskId, forgot } = fields;
      const progress = progressOf(fields);
      if (progress === undefined || !isText(diskId)) return undefined;
      return { ...progress, diskId, forgot: isText(forgot) ? forgot : undefined };
    });
    const held = byNode(before, progressOf);
    if (known === undefined || held === undefined) return undefined;

    return {
      clusterVersion,
      marks: known,
      before: held,
      beforeUnknown: isPlainObject(beforeUnknown) ? progressOf(beforeUnknown) : undefined,
      compared: Array.isArray(compared) ? compared.filter(isText) : undefined,
      conflict: isPlainObject(conflict) ? conflictOf(conflict) : undefined,
    };
  },
};

/** The text that tells the user what happens if neither file is valid. */
export const WITHOUT_KNOWN_DISKS = "the node asks the other voters again what their disks hold";

function progressOf({ term, incarnation }: JsonFields): DiskProgress | undefined {
  if (!isCount(term) || !isCount(incarnation)) return undefined;
  return { term: Term(term), incarnation };
}

function conflictOf({ leader, index, lastTerm }: JsonFields): Conflict | undefined {
  if (!isText(leader) || !isCount(index) || !isCount(lastTerm)) return undefined;
  return { leader, index: LogIndex(index), lastTerm: Term(lastTerm) };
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
    if (value === undefined || !isPlainObject(fields) || !isText(fields["nodeId"])) {
      return undefined;
    }
    found.set(fields["nodeId"], value);
  }
  return found;
}

/**
 * Returns the record for a new start. For each other node, known or not, it stores `held` as this
 * disk's state before the start, unless it has an older state that is still to be compared.
 * @param held The term and incarnation on this disk, before the increase.
 */
export function startedWith(
  found: KnownDisks | undefined,
  { nodeId, cluster }: DiskIdentity,
  held: DiskProgress,
): KnownDisks {
  const { marks, before, beforeUnknown, compared = [], conflict } = found ?? NOTHING_KNOWN;
  const founders = cluster?.voters.map((voter) => voter.nodeId) ?? [];
  const others = new Set([...founders, ...marks.keys(), ...before.keys(), ...compared]);
  others.delete(nodeId);

  return {
    clusterVersion: Math.max(
      cluster?.initialVersion ?? FIRST_CLUSTER_VERSION,
      found?.clusterVersion ?? 0,
    ),
    marks,
    before: new Map([...others].map((other) => [other, before.get(other) ?? held])),
    beforeUnknown: beforeUnknown ?? held,
    conflict,
  };
}

/**
 * Opens `disks.0` and `disks.1`, and records the start in them before the incarnation is increased.
 * @param notes Receives one sentence for each problem that was found.
 */
export async function openKnownDisks(
  fileSystem: FileSystem,
  pair: RecordPair<KnownDisks>,
  identity: DiskIdentity,
  held: DiskProgress,
  notes: string[],
): Promise<PairedRecord<KnownDisks>> {
  const found = winnerOf(pair)?.value;
  const opened = startedWith(found, identity, held);
  if (found === undefined && pair.files.some(({ kind }) => kind === "corrupt")) {
    notes.push(
      `neither ${pair.paths[0]} nor ${pair.paths[1]} holds a valid record: what this node ` +
        "knew of the other voters' disks is gone, and it asks them again",
    );
  }

  const record = await PairedRecord.open(fileSystem, pair, opened);
  const isUnchanged = found?.beforeUnknown !== undefined && isSame(found.before, opened.before);
  if (found !== undefined && !isUnchanged) await record.save(opened);
  return record;
}

const NOTHING_KNOWN: Omit<KnownDisks, "clusterVersion"> = { marks: new Map(), before: new Map() };

function isSame(one: KnownDisks["before"], other: KnownDisks["before"]): boolean {
  return one.size === other.size && [...other.keys()].every((nodeId) => one.has(nodeId));
}
