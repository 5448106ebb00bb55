import { type LogIndex, type NodeId, Offset, Term } from "../../common/brand.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import type { Membership } from "../../common/membership.ts";
import type { EntryId } from "../../raft/types.ts";
import { type FileSystem, withFile } from "../../storage/disk/file-system.ts";
import { join, LOG_DIRECTORY } from "../../storage/disk/layout.ts";
import { scanIndexEntries } from "../../storage/log/index-scan.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import { type SnapshotFile, snapshotFiles } from "../../storage/recovery/list.ts";
import type { DiskIdentity, FaultyEntry } from "../../storage/types.ts";
import { factOf } from "./identities.ts";
import {
  type LogPlace,
  type OpenedLog,
  openOnOverlay,
  type RescuePorts,
  stateAtEnd,
} from "./opened-log.ts";

/** What the log in a directory holds, as the next start of its node would find it. */
export interface SurvivingLog {
  readonly last: EntryId;
  /** Offset after its last record. */
  readonly nextOffset: Offset;
  /** Entries up to here are known to be committed; later ones may be. */
  readonly committed: LogIndex;
  /** When its newest record was appended; absent: it has none. */
  readonly newestRecordMs: number | undefined;
  readonly corrupt: readonly FaultyEntry[];
  /** Corrupt files of the compacted log. */
  readonly corruptFiles: readonly string[];
  readonly currentTerm: Term;
  readonly members: Membership;
}

/** A data directory that is left of a cluster, or the directory of a named log in it. */
export interface Survivor {
  readonly path: string;
  readonly nodeId: NodeId;
  /** Absent: no node could start with it, for the reason in `note`. */
  readonly log: SurvivingLog | undefined;
  readonly note: string | undefined;
}

export type UsableSurvivor = Survivor & { readonly log: SurvivingLog };

/** A survivor, and what it takes to open its log. */
export interface Trial {
  readonly survivor: Survivor;
  readonly place: LogPlace;
  /** Of the data directory; absent: its default log cannot be used. */
  readonly disk?: Pick<DiskIdentity, "diskId" | "forgot" | "retired"> | undefined;
}

/** A start that leaves the disk as it is. A named log gets the trial of its `root`. */
export async function tryStart(ports: RescuePorts, place: LogPlace, root?: Trial): Promise<Trial> {
  const { path, identity } = place;
  const { nodeId, retired } = identity;
  let opened: OpenedLog | undefined;
  try {
    opened = await openOnOverlay(ports, place);
    const log = await describe(opened.ports.fileSystem, path, opened);
    const disk = root === undefined ? { ...opened.data.identity.current, retired } : root.disk;
    const unsure = identity.log !== undefined && !opened.data.hardState.trusted;
    const note = noteOn(disk, log, place) ?? (unsure ? "its hard state was lost" : undefined);
    return { survivor: { path, nodeId, log, note }, place, disk };
  } catch (thrown) {
    const isCorrupt = thrown instanceof LogError || thrown instanceof FatalError;
    if (!isCorrupt || (thrown instanceof FatalError && thrown.kind !== "corruption")) throw thrown;
    return { survivor: { path, nodeId, log: undefined, note: thrown.message }, place };
  } finally {
    await opened?.data.close();
  }
}

/** Why the disk does not count in this log. One that forgot does once the log names its new id. */
function noteOn(
  disk: Trial["disk"],
  { members }: SurvivingLog,
  { identity }: LogPlace,
): string | undefined {
  if (disk === undefined) return "its default log cannot be used";
  if (disk.retired !== undefined) return factOf(disk.retired);
  const known = [...(members.nodes ?? []), ...identity.cluster.voters].find(
    ({ diskId, nodeId }) => nodeId === identity.nodeId && diskId !== undefined,
  );
  if (known?.diskId === disk.diskId) return undefined;
  return disk.forgot ?? (known && "the log knows this node on another disk");
}

const SCRUB_BYTES = 16 << 20;

async function describe(
  fileSystem: FileSystem,
  path: string,
  { data, log }: OpenedLog,
): Promise<SurvivingLog> {
  // Sealed segments are not read at a start.
  for (let isRead = false; !isRead; ) isRead = (await log.scrub(SCRUB_BYTES)).roundEnded;
  const { last, nextOffset } = log.tail;
  const { committed, state } = await stateAtEnd({ data, log });
  const voters = data.identity.current.cluster?.voters ?? [];
  const compacted = await snapshotFiles(fileSystem, path, true);
  const isCorrupt = ({ damage, kind }: SnapshotFile) =>
    damage !== undefined && kind !== "checkpoint";
  return {
    last,
    nextOffset,
    committed: Math.max(committed, await knownCommit(fileSystem, path, log)) as LogIndex,
    newestRecordMs: await newestRecordMs(log),
    corrupt: log.faulty,
    corruptFiles: compacted.filter(isCorrupt).map((file) => file.path),
    currentTerm: Term(Math.max(data.hardState.current.currentTerm, last.term)),
    members: state.configuration?.membership ?? { voters: voters.map(({ nodeId }) => nodeId) },
  };
}

async function newestRecordMs(log: WriteAheadLog): Promise<number | undefined> {
  const { nextOffset } = log.tail;
  if (nextOffset <= log.logStartOffset) return undefined;
  return (await log.locate(Offset(nextOffset - 1))).timestamp;
}

/** The highest commit index that an index entry contains. Sealed segments are committed, too. */
async function knownCommit(
  fileSystem: FileSystem,
  path: string,
  log: WriteAheadLog,
): Promise<number> {
  let known = 0;
  for (const { file, lastIndex, state } of log.segments()) {
    if (state === "sealed") known = lastIndex;
    if (state === "sealed") continue;
    const index = join(join(path, LOG_DIRECTORY), file.replace(/log$/, "index"));
    const entries = await withFile(fileSystem, index, "read", (opened) =>
      scanIndexEntries(index, opened, undefined),
    );
    known = Math.max(known, entries.knownCommit);
  }
  return known;
}

/** By the rule of an election (section 5.4.1); positive: `one` is better. */
export function compare(one: SurvivingLog, other: SurvivingLog): number {
  const byEnd = one.last.term - other.last.term || one.last.index - other.last.index;
  return byEnd || countCorrupt(other) - countCorrupt(one);
}

function countCorrupt({ corrupt, corruptFiles }: SurvivingLog): number {
  return corrupt.length + corruptFiles.length;
}

export function isUsable(survivor: Survivor): survivor is UsableSurvivor {
  return survivor.log !== undefined;
}

export function whyBetter({ log }: UsableSurvivor, next: UsableSurvivor | undefined): string {
  if (next === undefined) return "the only usable one";
  const [ours, theirs] = [log.last, next.log.last];
  if (ours.term !== theirs.term)
    return `it ends in term ${ours.term}, that of ${next.path} in term ${theirs.term}`;
  if (ours.index !== theirs.index)
    return `it ends with entry ${ours.index}, that of ${next.path} with entry ${theirs.index}`;
  const isCleaner = countCorrupt(log) < countCorrupt(next.log);
  return `that of ${next.path} has the same entries${isCleaner ? ", and more corruption" : ""}`;
}
