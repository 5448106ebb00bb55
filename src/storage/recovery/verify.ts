import { FatalError } from "../../common/errors.ts";
import { isLogId } from "../../common/log-id.ts";
import { isCompactedName, manifestIndex } from "../compaction/manifest.ts";
import { type FileSystem, ioError, isAbsent } from "../disk/file-system.ts";
import { exists } from "../disk/files.ts";
import { HARD_STATE_FORMAT, type StoredHardState } from "../disk/hard-state.ts";
import { IDENTITY_FORMAT, initialChain } from "../disk/identity.ts";
import { KNOWN_DISKS_FORMAT, WITHOUT_KNOWN_DISKS } from "../disk/known-disks.ts";
import {
  directoryOf,
  join,
  JOURNAL_FILE,
  LOG_DIRECTORY,
  nameOf,
  pairOf,
  SNAPSHOT_DIRECTORY,
} from "../disk/layout.ts";
import { LOG_LIST_FORMAT } from "../disk/log-list.ts";
import { inspectPair, readRecordFile, type RecordPair, winnerOf } from "../disk/paired-record.ts";
import type { SegmentStart } from "../log/index-entry.ts";
import { logOrigin, startBehind } from "../log/log-tail.ts";
import { parseSegmentFileName } from "../log/segment-files.ts";
import { isUnfinishedCheckpoint, parseCheckpointName } from "../snapshots/checkpoint-file.ts";
import type { HardStateRecord, DiskIdentity } from "../types.ts";
import { dumpFrames } from "./dump.ts";
import { checkCompacted } from "./compacted-file-scan.ts";
import { checkCompactedLog, checkManifest } from "./compacted-scan.ts";
import {
  inNamedLog,
  losesEntries,
  noCounts,
  unfinishedReset,
  unusableJournal,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";
import { checkJournalFile, Journals } from "./journal-scan.ts";
import { LogCheck } from "./log-check.ts";
import { checkCheckpoints, checkFile, checkPair } from "./records-scan.ts";

export {
  type FindingKind,
  isCorruption,
  noCounts,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";
import { storedLogs, WITHOUT_LOG_LIST } from "./stored-logs.ts";

/** Runs {@link verifyPath} on `path` and, if it is a data directory, on all its named logs. */
export async function* verifyDataDirectory(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts = noCounts(),
): AsyncIterable<VerifyFinding> {
  const journals = new Journals(fileSystem);
  yield* verifyPath(fileSystem, path, counts, journals);
  for (const log of (await storedLogs(fileSystem, path)).ready) {
    yield* verifyPath(fileSystem, log.path, counts, journals);
  }
}

/**
 * Checks the directory of one log, its `log/`, or one of their files. The check covers every
 * checksum, the chain from the first entry to the last, index entries against frames, footers byte
 * by byte, the hard state and the identity, checkpoints, the compacted log with its manifest, and
 * the list of the other logs.
 *
 * It takes no lock and changes nothing, so it may read the directory of a running node. `counts`
 * grows while the caller reads the findings. A clean directory yields no findings.
 * @throws FatalError("io") if the path cannot be read, FatalError("config") if no node wrote it
 */
export async function* verifyPath(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
  journals = new Journals(fileSystem),
): AsyncIterable<VerifyFinding> {
  const isNamed = isLogId(nameOf(path));
  for await (const finding of findings(fileSystem, path, counts, journals)) {
    counts.findings++;
    yield isNamed ? inNamedLog(finding) : finding;
  }
}

async function* findings(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
  journals: Journals,
): AsyncIterable<VerifyFinding> {
  const name = nameOf(path);
  if (isRecordFile(name)) {
    counts.files++;
    if (pairOf(IDENTITY_FORMAT.name).includes(name)) {
      return yield* checkFile(await readRecordFile(fileSystem, path, IDENTITY_FORMAT), path);
    }
    if (pairOf(HARD_STATE_FORMAT.name).includes(name)) {
      return yield* checkFile(await readRecordFile(fileSystem, path, HARD_STATE_FORMAT), path);
    }
    if (pairOf(LOG_LIST_FORMAT.name).includes(name)) {
      return yield* checkFile(await readRecordFile(fileSystem, path, LOG_LIST_FORMAT), path);
    }
    return yield* checkFile(await readRecordFile(fileSystem, path, KNOWN_DISKS_FORMAT), path);
  }

  const isSegment = parseSegmentFileName(name) !== undefined;
  if (isSegment || isSnapshotFile(name) || name === JOURNAL_FILE) {
    if (!(await exists(fileSystem, path))) throw ioError("verify", path, "ENOENT");
    if (name === JOURNAL_FILE) {
      counts.files++;
      return yield* await checkJournalFile(fileSystem, path);
    }
    return yield* isSegment
      ? checkOneSegment(fileSystem, path, counts)
      : checkSnapshotFile(fileSystem, path, counts);
  }

  const names = await fileSystem.list(path);
  if (names === undefined) throw ioError("verify", path, "ENOENT");
  if (names.includes(LOG_DIRECTORY) || names.some(isRecordFile)) {
    return yield* checkDirectory(fileSystem, path, names, counts, journals);
  }

  if (!names.some((file) => parseSegmentFileName(file) !== undefined)) {
    throw new FatalError(
      "config",
      `${path} holds neither a data directory nor segments; name data/n1, or a .log file in it`,
    );
  }
  return yield* new LogCheck(fileSystem, path, counts).run(names);
}

function isRecordFile(name: string): boolean {
  return [IDENTITY_FORMAT, HARD_STATE_FORMAT, KNOWN_DISKS_FORMAT, LOG_LIST_FORMAT].some((format) =>
    pairOf(format.name).includes(name),
  );
}

function isSnapshotFile(name: string): boolean {
  if (parseCheckpointName(name) !== undefined || isUnfinishedCheckpoint(name)) return true;
  return isCompactedName(name) || manifestIndex(name) !== undefined;
}

/** Checks one segment. `path` may be either of its two files. */
async function* checkOneSegment(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
): AsyncIterable<VerifyFinding> {
  const directory = directoryOf(path);
  const stem = parseSegmentFileName(nameOf(path))?.stem;
  const names = (await fileSystem.list(directory)) ?? [];
  const pair = names.filter((name) => parseSegmentFileName(name)?.stem === stem);
  yield* new LogCheck(fileSystem, directory, counts).run(pair);
}

/** Checks a checkpoint, a manifest with its files, or one compacted file against its own footer. */
async function* checkSnapshotFile(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
): AsyncIterable<VerifyFinding> {
  const [directory, name] = [directoryOf(path), nameOf(path)];
  const index = manifestIndex(name);
  if (index !== undefined) yield* checkManifest(fileSystem, directory, index, counts);
  else if (isCompactedName(name)) yield* await checkCompacted(fileSystem, path, counts);
  else yield* checkCheckpoints(fileSystem, directory, [name], counts);
}

async function* checkDirectory(
  fileSystem: FileSystem,
  path: string,
  names: readonly string[],
  counts: VerifyCounts,
  journals: Journals,
): AsyncIterable<VerifyFinding> {
  const journal = await journals.check(path);
  const hardStateNow = () => inspectPair(fileSystem, path, HARD_STATE_FORMAT, names);
  const identity = await inspectPair(fileSystem, path, IDENTITY_FORMAT, names);
  const seen = await readConsistentListing(fileSystem, path, hardStateNow);
  const { hardState, segments, snapshots } = seen;

  yield* checkRecord(identity, "it is unknown which node this disk belongs to", counts);
  yield* checkRecord(hardState, "the node cannot know whether it voted", counts);
  const disks = await inspectPair(fileSystem, path, KNOWN_DISKS_FORMAT, names);
  if (disks.files.some((file) => file.kind !== "absent")) {
    yield* checkRecord(disks, WITHOUT_KNOWN_DISKS, counts);
  }

  const logs = await storedLogs(fileSystem, path);
  if (logs.list !== undefined) yield* checkRecord(logs.list, WITHOUT_LOG_LIST, counts);
  yield* logs.findings;

  if (journal !== undefined && names.includes(JOURNAL_FILE)) counts.files++;
  yield* journal ?? [];

  const folder = join(path, SNAPSHOT_DIRECTORY);
  const manifest = manifestOf(hardState);
  const firstIndex = manifest && (manifest.firstSegment?.firstIndex ?? 1);
  const starts = yield* checkCheckpoints(fileSystem, folder, snapshots, counts, firstIndex);
  const manifestNow = async () => manifestOf(await hardStateNow());
  const compactedTo = async () => (await manifestNow())?.compactedTo;
  yield* checkCompactedLog(fileSystem, folder, snapshots, compactedTo, counts);

  const directory = join(path, LOG_DIRECTORY);
  if (manifest?.reset !== undefined) {
    return yield unfinishedReset(directory, manifest.reset.last.index);
  }
  const facts = { origin: originOf(identity), starts, ...manifest, manifestNow };
  yield* new LogCheck(fileSystem, directory, counts, facts).run(segments);
  if (journal !== undefined && segments.length > 0 && !journal.some(losesEntries)) {
    yield* await checkJournaled(fileSystem, path, counts, journals);
  }
}

/**
 * Counts the entries that only the journal has. In the journal of an earlier release, only they
 * show whether a corrupt group is in no segment, which makes the start fail.
 */
async function checkJournaled(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
  journals: Journals,
): Promise<readonly VerifyFinding[]> {
  const look = async () => {
    const left = await journals.leftOf(path);
    if (left === undefined || left.groups.length === 0) return undefined;

    let [last, frames] = [0, 0];
    for await (const { file, header } of dumpFrames(fileSystem, path, Infinity, journals)) {
      last = header?.index ?? last;
      if (file === left.file) frames++;
    }

    const fault = left.faultAt(last);
    return { frames, finding: fault && unusableJournal({ file: left.file, ...fault }) };
  };

  // A running node may delete a segment, or fill and empty the journal, while they are read.
  const tryLook = () =>
    look().catch((thrown: unknown) => {
      if (!isAbsent(thrown)) throw thrown;
    });

  const first = await tryLook();
  counts.journaledFrames += first?.frames ?? 0;
  const finding = first?.finding && (await tryLook())?.finding;
  return finding === undefined ? [] : [finding];
}

function checkRecord<T>(
  pair: RecordPair<T>,
  lost: string,
  counts: VerifyCounts,
): readonly VerifyFinding[] {
  counts.files += pair.files.filter((file) => file.kind !== "absent").length;
  return checkPair(pair, lost);
}

interface Seen {
  readonly hardState: RecordPair<StoredHardState>;
  readonly segments: readonly string[];
  readonly snapshots: readonly string[];
}

/** A running node changes its hard state a few times a second at most. */
const MAX_LOOKS = 10;

/**
 * Reads the hard state and the names in `log/` and `snapshots/`. It retries if the hard state
 * changes meanwhile, so that all of them describe the same moment.
 */
async function readConsistentListing(
  fileSystem: FileSystem,
  path: string,
  hardStateNow: () => Promise<RecordPair<StoredHardState>>,
): Promise<Seen> {
  for (let tries = 0; ; tries++) {
    const before = await hardStateNow();
    const segments = (await fileSystem.list(join(path, LOG_DIRECTORY))) ?? [];
    const snapshots = (await fileSystem.list(join(path, SNAPSHOT_DIRECTORY))) ?? [];
    const hardState = await hardStateNow();
    const calm = winnerOf(before)?.generation === winnerOf(hardState)?.generation;
    if (calm || tries === MAX_LOOKS) return { hardState, segments, snapshots };
  }
}

function manifestOf(pair: RecordPair<StoredHardState>): HardStateRecord | undefined {
  return winnerOf(pair)?.value.record;
}

function originOf(identity: RecordPair<DiskIdentity>): SegmentStart | undefined {
  const cluster = winnerOf(identity)?.value.cluster;
  return cluster && startBehind(logOrigin(initialChain(cluster)));
}
