import type { LogIndex, Term } from "../../common/brand.ts";
import type { HeadFault } from "../compression/compressed-file.ts";
import { RESCUE_ALONE, START_EMPTY } from "../disk/corruption.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { IDENTITY_FILE, nameOf } from "../disk/layout.ts";

/**
 * The kinds of problem that `verify` reports.
 *
 * - `damaged`: Bytes that were once durable are not what was written. This is the published name
 *   for corruption.
 * - `absent`: A file that must exist does not.
 * - `torn`: A write was interrupted or is in progress. Nothing that was acknowledged is lost, and
 *   the next start repairs it.
 * - `foreign`: Balsa did not write the file, or another version did.
 */
export type FindingKind = "damaged" | "absent" | "torn" | "foreign";

/** One problem that `verify` found. */
export interface VerifyFinding {
  readonly kind: FindingKind;
  readonly file: string;
  /** The first affected byte. Undefined if the whole file is affected. */
  readonly byte: number | undefined;
  readonly index: LogIndex | undefined;
  /** What `verify` found. */
  readonly what: string;
  /** What the problem means for the node. */
  readonly means: string;
  /** What the operator should do. */
  readonly next: string;
}

/**
 * Returns whether the exit code must report the finding. A torn write or a foreign file is not
 * corruption.
 */
export function isCorruption(finding: VerifyFinding): boolean {
  return finding.kind === "damaged" || finding.kind === "absent";
}

/** Counts what has been checked so far. The numbers grow while the caller reads the findings. */
export interface VerifyCounts {
  files: number;
  segments: number;
  sealedSegments: number;
  frames: number;
  records: number;
  /** The number of further frames that only the journal has. */
  journaledFrames: number;
  /** The number of index entries in segments and compacted files. */
  rows: number;
  checkpoints: number;
  manifests: number;
  compactedFiles: number;
  compactedFrames: number;
  compactedRecords: number;
  bytes: number;
  findings: number;
}

export function noCounts(): VerifyCounts {
  return {
    files: 0,
    segments: 0,
    sealedSegments: 0,
    frames: 0,
    records: 0,
    journaledFrames: 0,
    rows: 0,
    checkpoints: 0,
    manifests: 0,
    compactedFiles: 0,
    compactedFrames: 0,
    compactedRecords: 0,
    bytes: 0,
    findings: 0,
  };
}

export function addCounts(sum: VerifyCounts, more: VerifyCounts): void {
  for (const name of Object.keys(more) as (keyof VerifyCounts)[]) sum[name] += more[name];
}

/** The advice for a problem that neither this disk nor the other nodes can repair in place. */
const REPLACE_DISK = `stop the node; ${START_EMPTY}`;
/** The advice for a problem that makes the node close one named log, while its other logs run. */
const REPLACE_LOG =
  "the node runs without this log; start it, and `balsa check` says how to get the log back";
const FILE_BACK = `put the file back, or ${REPLACE_DISK}`;
/**
 * The advice for a lost hard state. It warns against restoring an older copy, which may lack a vote
 * or name an outdated journal.
 */
const NO_OLD_COPY =
  "put no older copy back, which could lose records; start the node, and ask `balsa check`";
const AT_START = "nothing: the next start repairs it";
const REWRITTEN =
  "nothing: the node writes it again from the frames; offline: balsa repair --apply";
const FROM_PEERS = "start the node (or leave it running): it gets the entry back from the others";
const FILE_FROM_PEERS =
  "start the node: it gets the file back from the others; without others: put its copy from a " +
  "backup back, or restore a backup, without the later records";
const NAMED_FILE_FROM_PEERS = "start the node: it gets the file from the others, or closes the log";
const NAMED_CHECKPOINT =
  "copy it from a backup, or start the node: it fetches one, or closes the log";
const FOLDER_BACK = "put the folder back, or delete the log for good, with all its partitions";
const LOG_FROM_PEERS =
  "with three or more voters: start the node, which gets the log back, and run " +
  `\`balsa members replace NODE\`; otherwise ${FOLDER_BACK}`;
const VERIFY_PEERS = "verify the other nodes; if they lack them, too, restore a backup";
export const COPY_AGAIN: string =
  "use the whole data directory that it came from, or copy it again after a clean stop; " +
  "if a start with it has cost the node its vote, run `balsa members replace NODE`";
export const FROM_BACKUP: string =
  "stop the node, and replace the file by its copy in a backup; without a copy, start the node: " +
  "its message or `balsa check` says what can be kept";
const OBJECT_AGAIN =
  "see if the nodes use this location, and if this one has run lately; then put the object back " +
  "from a copy (more in docs/reference/storage.md)";
const JOURNAL_LOST = "entries that were acknowledged may be in it only: the node does not start";
const NOTHING_LOST = "nothing is lost: the entries themselves are in the .log file";

/** The location and description of a problem. */
export interface FindingDetails {
  readonly file: string;
  readonly byte?: number | undefined;
  readonly index?: LogIndex | undefined;
  readonly what: string;
}

function finding(
  kind: FindingKind,
  { file, byte, index, what }: FindingDetails,
  means: string,
  next: string,
): VerifyFinding {
  return { kind, file, byte, index, what, means, next };
}

/**
 * Rewrites the advice in a problem report for a named log (any log but the default one). If such a
 * log is corrupt, the user need not replace the whole disk.
 */
export function inNamedLog(found: VerifyFinding): VerifyFinding {
  // If the journal is lost, the advice stays unchanged, because all logs of the node share the
  // journal.
  if (found.means === JOURNAL_LOST) return found;
  if (found.next === FILE_FROM_PEERS) return { ...found, next: NAMED_FILE_FROM_PEERS };
  if (found.next === WITHOUT_CHECKPOINT.none) return { ...found, next: NAMED_CHECKPOINT };
  return { ...found, next: withoutEmptyDisk(found.next) };
}

/** Adapts the advice in a text to a cluster of one node, which has no peer to repair from. */
export function withoutPeers(text: string): string {
  const replacements = [
    [FROM_PEERS, FROM_BACKUP],
    [FILE_FROM_PEERS, FROM_BACKUP],
    [NAMED_FILE_FROM_PEERS, FROM_BACKUP],
    [NAMED_CHECKPOINT, FROM_BACKUP],
    [WITHOUT_CHECKPOINT.none, FROM_BACKUP],
    [LOG_FROM_PEERS, FOLDER_BACK],
    [VERIFY_PEERS, "restore a backup, and lose later records"],
    [START_EMPTY, RESCUE_ALONE],
  ] as const;
  return replacements.reduce((result, [advice, alone]) => result.replace(advice, alone), text);
}

function withoutEmptyDisk(next: string): string {
  if (next === FILE_BACK) return `put the file back, or else ${REPLACE_LOG}`;
  return next === REPLACE_DISK ? REPLACE_LOG : next;
}

/** Reports a frame that was once durable and is corrupt. The node knows which entry it was. */
export function corruptFrames(seen: FindingDetails, proof: string): VerifyFinding {
  const means = `${proof}, so this is not a torn end: the node will not serve the entry`;
  return finding("damaged", seen, means, FROM_PEERS);
}

/** Reports a frame that was once durable and is corrupt, and whose entry cannot be identified. */
export function lostEntry(seen: FindingDetails, proof: string): VerifyFinding {
  const means = `${proof}; its index entry is corrupt too: the log stops when it reads the entry`;
  return finding("damaged", seen, means, REPLACE_DISK);
}

export function corruptFooter(seen: FindingDetails): VerifyFinding {
  const means = "the entries before it are intact, but the file is not as it was sealed";
  return finding("damaged", seen, means, REWRITTEN);
}

/** Reports corrupt index entries that were once durable. The frames hold the same information. */
export function corruptIndexEntries(seen: FindingDetails): VerifyFinding {
  return finding("damaged", seen, NOTHING_LOST, REWRITTEN);
}

export function corruptIndexHeader(seen: FindingDetails): VerifyFinding {
  const means = "no index entry in it can be trusted; the entries themselves are in the .log file";
  return finding("damaged", seen, means, REWRITTEN);
}

export function discontinuity(seen: FindingDetails): VerifyFinding {
  return finding("damaged", seen, "the two segments are not parts of one history", REPLACE_DISK);
}

export function absentFile(file: string, what: string): VerifyFinding {
  const means = "entries that the log must have are missing";
  return finding("absent", { file, what }, means, FILE_BACK);
}

export function absentIndexEntries(file: string): VerifyFinding {
  const what = "absent; its .log file is there";
  return finding("absent", { file, what }, NOTHING_LOST, REWRITTEN);
}

export function tornEnd(seen: FindingDetails): VerifyFinding {
  const means = "a write was cut short, or is under way; nothing that was acknowledged is lost";
  return finding("torn", seen, means, AT_START);
}

/** Reports a journal that makes the start fail. `seen.what` gives the reason. */
export function unusableJournal(seen: FindingDetails): VerifyFinding {
  return finding(seen.byte === undefined ? "absent" : "damaged", seen, JOURNAL_LOST, REPLACE_DISK);
}

/** Reports that the entries which were saved from the journal for a closed log are corrupt. */
export function unusableSavedGroups(seen: FindingDetails): VerifyFinding {
  return finding("damaged", seen, "entries that were acknowledged may be lost", REPLACE_LOG);
}

export function corruptSavedCopy(file: string): VerifyFinding {
  const what = "this copy of the entries that were saved from the journal is corrupt or unreadable";
  return finding("damaged", { file, what }, "the other is intact, so nothing is lost", AT_START);
}

/** Reports the directory of a named log that needs another journal than that of its node. */
export function detachedLog(file: string): VerifyFinding {
  const what = "copied from a node that was running or had crashed, without that node's journal";
  const means = "its newest entries may be missing, so a start closes the log or costs the vote";
  return finding("absent", { file, what }, means, COPY_AGAIN);
}

/**
 * Reports one bad copy in the journal. Corruption and a torn write look alike here, and both leave
 * the other copy intact.
 */
export function brokenJournalCopy(file: string, byte: number): VerifyFinding {
  const what = "one of the two copies of a group of entries is not intact";
  const means = "the other copy is, so nothing is lost";
  return finding("torn", { file, byte, what }, means, AT_START);
}

/**
 * Reports corruption in the journal that loses no data. Each journal slot is stored twice, and
 * every slot that is needed still has an intact copy.
 */
export function corruptJournalCopies(file: string, positions: readonly number[]): VerifyFinding {
  const what = `corrupt in ${positions.length} of its blocks, which no torn write explains`;
  const means = "every record that is needed has an intact copy, so nothing is lost";
  return finding("damaged", { file, byte: positions[0], what }, means, AT_START);
}

/** Whether a finding about a journal means that the newest entries may be missing. */
export function losesEntries(found: VerifyFinding): boolean {
  return isCorruption(found) && found.next !== AT_START;
}

/** Reports frames whose index entries have not been written yet. */
export function unwrittenIndexEntries(seen: FindingDetails): VerifyFinding {
  const means = "the node stopped before it wrote the index entries, or is writing them";
  return finding("torn", seen, means, AT_START);
}

export function leftover(file: string): VerifyFinding {
  const what = "an empty segment that the hard state does not name";
  return finding("torn", { file, what }, "a roll or a cut was interrupted", AT_START);
}

/** Reports a segment that is older than the oldest one that the hard state names. */
export function droppedSegment(file: string): VerifyFinding {
  const what = "a segment before the start of the log";
  const means = "the log begins after it; its removal was interrupted";
  return finding("torn", { file, what }, means, AT_START);
}

/** Reports an unfinished reset of the log, during which the files in `log/` are ignored. */
export function unfinishedReset(directory: string, index: LogIndex): VerifyFinding {
  const what = `being reset to start after entry ${index}`;
  const means = "a snapshot is being installed, or was";
  return finding("torn", { file: directory, what }, means, AT_START);
}

/**
 * Reports an absent or corrupt file of a pair.
 * @param lost The consequence for the node if the other file is unusable too, or else undefined.
 */
export function unusableRecord(
  kind: "absent" | "damaged",
  seen: FindingDetails,
  lost: string | undefined,
): VerifyFinding {
  const next = nameOf(seen.file).startsWith(IDENTITY_FILE) ? "put a copy of it back" : NO_OLD_COPY;
  if (lost !== undefined) return finding(kind, seen, lost, next);
  const means = "the other file is intact, and nothing that was acknowledged is lost";
  return finding(kind, seen, means, "nothing: the next start repairs it");
}

/** Reports a file of a pair that is intact but was not written at the same time as the other. */
export function oldRecord(file: string, what: string): VerifyFinding {
  const means = "a node never leaves the two files like this: one of them is an old copy";
  const next = "nothing: the next start repairs it; find out who put it there";
  return finding("damaged", { file, byte: 16, what }, means, next);
}

/** The advice for a corrupt checkpoint, depending on what the node can start from instead. */
const WITHOUT_CHECKPOINT = {
  another: "nothing: the node starts from another one, and rewrites this one when it can",
  log: "nothing: the node starts from the first entry, and rewrites this one when it can",
  none:
    "without an intact checkpoint, the node starts only if it can fetch one: keep the other " +
    "nodes running, or copy this file from the same folder of one of them, or from a backup",
} as const;

export function corruptCheckpoint(
  seen: FindingDetails,
  startsFrom: keyof typeof WITHOUT_CHECKPOINT,
): VerifyFinding {
  const means = "the node does not use it; no entry is affected";
  return finding("damaged", seen, means, WITHOUT_CHECKPOINT[startsFrom]);
}

export function tornCheckpoint(file: string): VerifyFinding {
  const means = "its writing was interrupted, or is under way";
  return finding("torn", { file, what: "a checkpoint that was not finished" }, means, AT_START);
}

export function unfinishedRepair(file: string): VerifyFinding {
  const means = "a repair was interrupted, or is under way";
  return finding("torn", { file, what: "an unfinished rewrite of a file" }, means, AT_START);
}

export function otherVersion(seen: FindingDetails): VerifyFinding {
  const next = "verify with the version that wrote it";
  return finding("foreign", seen, "this program cannot read it", next);
}

export function foreignFile(file: string): VerifyFinding {
  const means = "the node refuses to start beside it";
  return finding("foreign", { file, what: "not a file of this log" }, means, "move it away");
}

export function absentLog(file: string): VerifyFinding {
  const what = "absent or empty; the list of logs names it";
  const means = "the node has lost a log: it loses its vote in all logs, or closes this one";
  return finding("absent", { file, what }, means, LOG_FROM_PEERS);
}

export function unlistedDirectory(file: string): VerifyFinding {
  const what = "the list of logs does not name it";
  const next = "move it away, or delete it if nobody needs it";
  return finding("foreign", { file, what }, "the node keeps it, and does not use it", next);
}

export function unfinishedLog(file: string, state: "creating" | "deleting"): VerifyFinding {
  const what = `a log that is being ${state === "creating" ? "created" : "deleted"}`;
  return finding("torn", { file, what }, "that is under way, or was interrupted", AT_START);
}

/** Reports a directory that holds a different log than its location says. */
export function misplacedDirectory(file: string, what: string): VerifyFinding {
  const next = "move it out of the data directory, and put the right one back if there is one";
  return finding("damaged", { file, what: `it ${what}` }, "the node does not start", next);
}

export function corruptManifest(seen: FindingDetails): VerifyFinding {
  const means = "it is unknown which files the compacted log consists of";
  return finding("damaged", seen, means, FILE_FROM_PEERS);
}

const NOT_SERVED = "the node serves nothing of it until it is repaired";

export function absentManifest(file: string, index: LogIndex): VerifyFinding {
  const what = `absent; the hard state says that the log is compacted to entry ${index}`;
  return finding("absent", { file, what }, NOT_SERVED, FILE_FROM_PEERS);
}

export function absentCompacted(file: string, manifest: string): VerifyFinding {
  return finding(
    "absent",
    { file, what: `absent; ${manifest} names it` },
    NOT_SERVED,
    FILE_FROM_PEERS,
  );
}

export function corruptCompacted(seen: FindingDetails): VerifyFinding {
  const means = "it is never served, so this node may lack the newest record of a key";
  return finding("damaged", seen, means, FILE_FROM_PEERS);
}

/** Reports a file that is named like a compaction's output but is not in the current manifest. */
export function leftCompacted(file: string): VerifyFinding {
  const what = /\.(?:tmp|deflate)$/.test(file)
    ? "a file of a compaction that did not end"
    : "a file that the manifest in force does not name";
  const next = "nothing: the next start (or the running node) removes it";
  return finding("torn", { file, what }, "a compaction was interrupted, or is under way", next);
}

export function stagedSnapshot(file: string, names: readonly string[]): VerifyFinding {
  const what = `a snapshot on its way in: ${names.join(", ")}`;
  const next = "nothing: the node continues with it, or removes it";
  return finding("torn", { file, what }, "a transfer is under way, or was interrupted", next);
}

export function unknownSnapshotFile(file: string): VerifyFinding {
  const what = "not a checkpoint, a manifest or a compacted file";
  return finding("foreign", { file, what }, "the node ignores it", "move it away");
}

/** @param isHere True if the data directory also has the segment. */
export function unusableObject(
  kind: "absent" | "damaged",
  seen: FindingDetails,
  isHere: boolean,
): VerifyFinding {
  const means = isHere
    ? "nothing is lost: this directory has the same segment"
    : "only nodes that still have the segment can serve its records";
  return finding(kind, seen, means, OBJECT_AGAIN);
}

/** Reports records that are neither on the disk nor in remote storage. */
export function missingRecords(file: string, what: string): VerifyFinding {
  return finding("absent", { file, what }, "this node cannot serve them", VERIFY_PEERS);
}

const OTHER_HEAD = "nothing is lost: the other head of the compressed file is intact";

/** Reports corruption in one of the two heads of a compressed file. */
export function corruptHead(file: string, { byte, what }: HeadFault): VerifyFinding {
  const next = "nothing: the node writes a segment again; offline: balsa repair --apply";
  return finding("damaged", { file, byte, what }, OTHER_HEAD, next);
}

export function isCorruptHead({ means }: VerifyFinding): boolean {
  return means === OTHER_HEAD;
}

/**
 * Says what can repair a finding.
 *
 * - `mend`: The offline repair fixes it from other files on the disk.
 * - `start`: The node's next start fixes it, and nothing is lost meanwhile.
 * - `peers`: The node fetches the entry or file from the other nodes.
 * - `stuck`: Nothing can repair it. The node does not start, or not as a voter.
 * - `unused`: It needs no repair, because the node ignores it.
 */
export type RepairKind = "mend" | "start" | "peers" | "stuck" | "unused";

/** One problem, and what can repair it. */
export interface RepairFinding {
  readonly kind: RepairKind;
  readonly file: string;
  /** The first affected byte. Undefined if the whole file is affected. */
  readonly byte: number | undefined;
  readonly index: LogIndex | undefined;
  readonly term: Term | undefined;
  readonly what: string;
}

/** The state of an offline repair, with its file system and its findings so far. */
export class OfflineRepair {
  readonly fileSystem: FileSystem;
  /** If false, the repair only reports and writes nothing. */
  readonly apply: boolean;
  readonly found: RepairFinding[] = [];

  constructor(fileSystem: FileSystem, apply: boolean) {
    this.fileSystem = fileSystem;
    this.apply = apply;
  }

  report(
    kind: RepairKind,
    file: string,
    what: string,
    { byte, index, term }: Partial<Pick<RepairFinding, "byte" | "index" | "term">> = {},
  ): void {
    this.found.push({ kind, file, byte, index, term, what });
  }
}
