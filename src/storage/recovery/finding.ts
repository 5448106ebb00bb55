import type { LogIndex, Term } from "../../common/brand.ts";
import type { HeadFault } from "../compression/compressed-file.ts";
import type { FileSystem } from "../disk/file-system.ts";

/**
 * - `damaged`: bytes are not what was written, and they were durable once.
 * - `absent`: a file that must exist does not.
 * - `torn`: a write was interrupted, or is under way. Nothing that was acknowledged is lost; the
 *   next start repairs it.
 * - `foreign`: Balsa did not write it, or another version did.
 */
export type FindingKind = "damaged" | "absent" | "torn" | "foreign";

/** One thing that `verify` found wrong. */
export interface VerifyFinding {
  readonly kind: FindingKind;
  readonly file: string;
  /** First byte concerned; absent where the whole file is. */
  readonly byte: number | undefined;
  readonly index: LogIndex | undefined;
  /** What was seen. */
  readonly what: string;
  /** What it means for the node. */
  readonly means: string;
  /** What to do. */
  readonly next: string;
}

/** Whether the exit code must report it: a torn end or a foreign file is no corruption. */
export function isCorruption(finding: VerifyFinding): boolean {
  return finding.kind === "damaged" || finding.kind === "absent";
}

/** What was checked so far; grows while findings are read. */
export interface VerifyCounts {
  files: number;
  segments: number;
  sealedSegments: number;
  frames: number;
  records: number;
  /** Of the log's segments and of compacted files. */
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

/** What to do where neither this disk nor the other nodes can repair it. */
const START_EMPTY =
  "stop the node, keep this directory, start it with an empty one: the others bring it up to date";
const AT_START = "nothing: the next start repairs it";
const REWRITTEN =
  "nothing: the node writes it again from the frames; offline: balsa repair --apply";
const FROM_PEERS = "start the node (or leave it running): it gets the entry back from the others";
const FILE_FROM_PEERS =
  "start the node: it gets the file back from the others; without others: keep this directory, " +
  "start the node with an empty one";
const OBJECT_AGAIN =
  "see if the nodes use this location, and if this one has run lately; then put the object back " +
  "from a copy (more in docs/guide/retention.md)";
const NOTHING_LOST = "nothing is lost: the entries themselves are in the .log file";

/** Where something was seen, and what. */
export interface Seen {
  readonly file: string;
  readonly byte?: number | undefined;
  readonly index?: LogIndex | undefined;
  readonly what: string;
}

function finding(
  kind: FindingKind,
  { file, byte, index, what }: Seen,
  means: string,
  next: string,
): VerifyFinding {
  return { kind, file, byte, index, what, means, next };
}

/** A frame that was durable once and is corrupt; the node knows which entry it was. */
export function corruptFrames(seen: Seen, proof: string): VerifyFinding {
  const means = `${proof}, so this is not a torn end: the node will not serve the entry`;
  return finding("damaged", seen, means, FROM_PEERS);
}

/** A frame that was durable once, of an unknown entry. */
export function lostEntry(seen: Seen, proof: string): VerifyFinding {
  const means = `${proof}; its index entry is corrupt too: the node halts when it reads the entry`;
  return finding("damaged", seen, means, START_EMPTY);
}

export function corruptFooter(seen: Seen): VerifyFinding {
  const means =
    "the entries before it are intact, but the file differs from that of the other nodes";
  return finding("damaged", seen, means, REWRITTEN);
}

/** Index entries that were durable once; the frames say the same. */
export function corruptIndexEntries(seen: Seen): VerifyFinding {
  return finding("damaged", seen, NOTHING_LOST, REWRITTEN);
}

export function corruptIndexHeader(seen: Seen): VerifyFinding {
  const means = "no index entry in it can be trusted; the entries themselves are in the .log file";
  return finding("damaged", seen, means, REWRITTEN);
}

export function discontinuity(seen: Seen): VerifyFinding {
  return finding("damaged", seen, "the two segments are not parts of one history", START_EMPTY);
}

export function absentFile(file: string, what: string): VerifyFinding {
  const means = "entries that the log must have are missing";
  return finding("absent", { file, what }, means, `put the file back, or ${START_EMPTY}`);
}

export function absentIndexEntries(file: string): VerifyFinding {
  const what = "absent; its .log file is there";
  return finding("absent", { file, what }, NOTHING_LOST, REWRITTEN);
}

export function tornEnd(seen: Seen): VerifyFinding {
  const means = "a write was cut short, or is under way; nothing that was acknowledged is lost";
  return finding("torn", seen, means, AT_START);
}

/** `what`: why a start halts at the journal. */
export function unusableJournal(seen: Seen): VerifyFinding {
  const means = "entries that were acknowledged may be in it only: the node does not start";
  return finding(seen.byte === undefined ? "absent" : "damaged", seen, means, START_EMPTY);
}

/** Corruption looks like a write that was cut short: both leave the other copy. */
export function brokenJournalCopy(file: string, byte: number): VerifyFinding {
  const what = "one of the two copies of a group of entries is not intact";
  const means = "the other copy is, so nothing is lost";
  return finding("torn", { file, byte, what }, means, AT_START);
}

/** Frames whose index entries were not written yet. */
export function unwrittenIndexEntries(seen: Seen): VerifyFinding {
  const means = "the node stopped before it wrote the index entries, or is writing them";
  return finding("torn", seen, means, AT_START);
}

export function leftover(file: string): VerifyFinding {
  const what = "an empty segment that the hard state does not name";
  return finding("torn", { file, what }, "a roll or a cut was interrupted", AT_START);
}

/** Older than the oldest segment that the hard state names. */
export function droppedSegment(file: string): VerifyFinding {
  const what = "a segment before the start of the log";
  const means = "the log begins after it; its removal was interrupted";
  return finding("torn", { file, what }, means, AT_START);
}

/** The files in `log/` count for nothing. */
export function unfinishedReset(directory: string, index: LogIndex): VerifyFinding {
  const what = `being reset to start after entry ${index}`;
  const means = "a snapshot is being installed, or was";
  return finding("torn", { file: directory, what }, means, AT_START);
}

/** One file of a pair. `lost`: what it means for the node when the other one is no better. */
export function unusableRecord(
  kind: "absent" | "damaged",
  seen: Seen,
  lost: string | undefined,
): VerifyFinding {
  if (lost !== undefined) return finding(kind, seen, lost, "put a copy of it back");
  const means = "the other file is intact, and nothing that was acknowledged is lost";
  return finding(kind, seen, means, "nothing: the next start repairs it");
}

/** One file of a pair that is intact, yet not from the same time as the other. */
export function oldRecord(file: string, what: string): VerifyFinding {
  const means = "the files are never written so: one of them is an old copy";
  const next = "nothing: the next start repairs it; find out who put it there";
  return finding("damaged", { file, byte: 16, what }, means, next);
}

/** The next step for a corrupt checkpoint, by what the node can start from instead. */
const WITHOUT_CHECKPOINT = {
  another: "nothing: the node starts from another one, and rewrites this one when it can",
  log: "nothing: the node starts from the first entry, and rewrites this one when it can",
  none:
    "without an intact checkpoint, the node starts only if it can fetch one: keep the other " +
    "nodes running, or copy this file from the same folder of one of them",
} as const;

export function corruptCheckpoint(
  seen: Seen,
  startsFrom: keyof typeof WITHOUT_CHECKPOINT,
): VerifyFinding {
  const means = "the node neither starts from it nor sends it to others; no entry is affected";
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

export function otherVersion(seen: Seen): VerifyFinding {
  const next = "verify with the version that wrote it";
  return finding("foreign", seen, "this program cannot read it", next);
}

export function foreignFile(file: string): VerifyFinding {
  const means = "the node refuses to start beside it";
  return finding("foreign", { file, what: "not a file of this log" }, means, "move it away");
}

export function absentLog(file: string): VerifyFinding {
  const what = "absent or empty; the list of logs names it";
  const means = "the node has lost a log: after its next start it votes in none";
  const next = "start the node, which gets the log back, and run `balsa members replace` for it";
  return finding("absent", { file, what }, means, next);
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

/** The directory of a log that is not the one which its place says. */
export function misplacedDirectory(file: string, what: string): VerifyFinding {
  const next = "move it out of the data directory, and put the right one back if there is one";
  return finding("damaged", { file, what: `it ${what}` }, "the node does not start", next);
}

export function corruptManifest(seen: Seen): VerifyFinding {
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

export function corruptCompacted(seen: Seen): VerifyFinding {
  const means = "it is never served; the other nodes have the newest record of each key";
  return finding("damaged", seen, means, FILE_FROM_PEERS);
}

/** A file with a compaction's name that no manifest in force names. */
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

export function strangeSnapshot(file: string): VerifyFinding {
  const what = "not a checkpoint, a manifest or a compacted file";
  return finding("foreign", { file, what }, "the node ignores it", "move it away");
}

/** `isHere`: the directory has the segment, too. */
export function unusableObject(
  kind: "absent" | "damaged",
  seen: Seen,
  isHere: boolean,
): VerifyFinding {
  const means = isHere
    ? "nothing is lost: this directory has the same segment"
    : "only nodes that still have the segment can serve its records";
  return finding(kind, seen, means, OBJECT_AGAIN);
}

/** Records that are neither on the disk nor in the remote store. */
export function missingRecords(file: string, what: string): VerifyFinding {
  const next = "verify the other nodes; if they lack them, too, restore a backup";
  return finding("absent", { file, what }, "this node cannot serve them", next);
}

const OTHER_HEAD = "nothing is lost: the other head of the compressed file is intact";

/** One of the two heads of a compressed file. */
export function corruptHead(file: string, { byte, what }: HeadFault): VerifyFinding {
  const next = "nothing: the node writes a segment again; offline: balsa repair --apply";
  return finding("damaged", { file, byte, what }, OTHER_HEAD, next);
}

export function isCorruptHead({ means }: VerifyFinding): boolean {
  return means === OTHER_HEAD;
}

/**
 * What can repair a finding:
 * - `mend`: this repair, from other files on the disk.
 * - `start`: the next start of the node; nothing is lost meanwhile.
 * - `peers`: the other nodes, from which the node fetches the entry or file.
 * - `stuck`: nothing; the node does not start, or not as a voter.
 * - `unused`: it needs no repair; the node leaves it alone.
 */
export type RepairKind = "mend" | "start" | "peers" | "stuck" | "unused";

/** One thing that is wrong, and what can repair it. */
export interface RepairFinding {
  readonly kind: RepairKind;
  readonly file: string;
  /** First byte concerned; absent where the whole file is. */
  readonly byte: number | undefined;
  readonly index: LogIndex | undefined;
  readonly term: Term | undefined;
  readonly what: string;
}

/** An offline repair: what it works on, and what it has found. */
export class OfflineRepair {
  readonly fileSystem: FileSystem;
  /** False: nothing is written. */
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
