import type { LogIndex } from "../../common/brand.ts";
import {
  decodeManifest,
  isCompactionName,
  isFetchedName,
  type Manifest,
  manifestName,
  newestManifest,
} from "../compaction/manifest.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { readWhole, unlessDeleted } from "../disk/files.ts";
import { join, nameOf } from "../disk/layout.ts";
import { isUnfinishedCheckpoint, parseCheckpointName } from "../snapshots/checkpoint-file.ts";
import { isOfIncoming } from "../snapshots/incoming-snapshot.ts";
import { checkCompacted } from "./compacted-file-scan.ts";
import {
  addCounts,
  absentCompacted,
  absentManifest,
  corruptManifest,
  leftCompacted,
  noCounts,
  otherVersion,
  stagedSnapshot,
  unknownSnapshotFile,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";

/** The result of one scan of the compacted log. */
interface Look {
  /** The last entry that the manifest covers, or 0 if the log is not compacted. */
  readonly index: LogIndex;
  readonly findings: VerifyFinding[];
  readonly counts: VerifyCounts;
  /** The names of the manifest and of the files that it lists. */
  readonly needed: Set<string>;
  /** The contents of the manifest file. Empty if there is no manifest. */
  manifestBytes: Uint8Array;
}

/**
 * The most scans of one compacted log. A running node sometimes replaces its compacted log, but
 * more slowly than a scan reads it.
 */
const MAX_LOOKS = 10;

/**
 * Checks the current manifest and every byte of the files that it lists. It also reports the other
 * files among `names`. Files of active or interrupted work do not count as corruption.
 * @param compactedTo Reads `compactedTo` from the hard state. 0 means that there is no compacted
 *   log. Undefined means that the value is unknown, so the newest manifest counts as current.
 */
export async function* checkCompactedLog(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  compactedTo: () => Promise<LogIndex | undefined>,
  counts: VerifyCounts,
): AsyncIterable<VerifyFinding> {
  let look = await lookAt(fileSystem, directory, names, await compactedTo());
  for (let looks = 1; looks < MAX_LOOKS && look.findings.length > 0; looks++) {
    const before = look;
    const namesNow = (await fileSystem.list(directory)) ?? [];
    look = await lookAt(fileSystem, directory, namesNow, await compactedTo());
    const sameBytes = Buffer.compare(look.manifestBytes, before.manifestBytes) === 0;
    if (look.index === before.index && sameBytes) break;
  }

  addCounts(counts, look.counts);
  yield* look.findings;

  const there = (await fileSystem.list(directory)) ?? [];
  const others = names.filter((name) => !look.needed.has(name) && there.includes(name));
  for (const name of others) {
    const file = join(directory, name);
    if (isCompactionName(name)) yield leftCompacted(file);
    else if (!isKnown(name)) yield unknownSnapshotFile(file);
  }

  const staged = others.filter(isStaged);
  if (staged[0] !== undefined) yield stagedSnapshot(join(directory, staged[0]), staged);
}

/**
 * Checks the manifest of entry `index` and the files that it lists, whether it is current or not.
 */
export async function* checkManifest(
  fileSystem: FileSystem,
  directory: string,
  index: LogIndex,
  counts: VerifyCounts,
): AsyncIterable<VerifyFinding> {
  const look = await lookAt(fileSystem, directory, [], index);
  addCounts(counts, look.counts);
  yield* look.findings;
}

function isKnown(name: string): boolean {
  return parseCheckpointName(name) !== undefined || isUnfinishedCheckpoint(name) || isStaged(name);
}

function isStaged(name: string): boolean {
  return isOfIncoming(name) || isFetchedName(name);
}

async function lookAt(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  compactedTo: LogIndex | undefined,
): Promise<Look> {
  const index = compactedTo ?? newestManifest(names) ?? (0 as LogIndex);
  const look: Look = {
    index,
    findings: [],
    counts: noCounts(),
    needed: new Set(),
    manifestBytes: new Uint8Array(0),
  };
  const { findings, counts, needed } = look;
  if (index === 0) return look;

  const path = join(directory, manifestName(index));
  needed.add(nameOf(path));
  const bytes = await unlessDeleted(fileSystem, path, () => readWhole(fileSystem, path));
  const manifest = bytes && manifestIn(path, bytes, index, findings);
  // The manifest lists the compacted files that are in use. Without it, any of them may be in use,
  // so all count as needed.
  if (manifest === undefined) for (const name of names.filter(isCompactionName)) needed.add(name);
  if (bytes === undefined) {
    findings.push(absentManifest(path, index));
    return look;
  }

  look.manifestBytes = bytes;
  counts.files++;
  counts.manifests++;
  counts.bytes += bytes.length;

  for (const listed of manifest?.files ?? []) {
    const file = join(directory, listed.name);
    needed.add(listed.name);
    const found = await unlessDeleted(fileSystem, file, () =>
      checkCompacted(fileSystem, file, counts, listed),
    );
    findings.push(...(found ?? [absentCompacted(file, nameOf(path))]));
  }
  return look;
}

function manifestIn(
  file: string,
  bytes: Uint8Array,
  index: LogIndex,
  findings: VerifyFinding[],
): Manifest | undefined {
  const found = decodeManifest(bytes);
  if (found === "version") {
    findings.push(otherVersion({ file, byte: 8, what: "a manifest of another version" }));
    return undefined;
  }

  const fault = found === "corrupt" ? faultIn(bytes) : faultOf(found, index);
  if (fault !== undefined) findings.push(corruptManifest({ file, ...fault }));
  return found === "corrupt" ? undefined : found;
}

interface Fault {
  readonly byte: number;
  readonly what: string;
}

const SUM_BYTES = 32;
const BODY_AT = 16;

function faultIn(bytes: Uint8Array): Fault {
  if (bytes.length < BODY_AT + SUM_BYTES) {
    return { byte: bytes.length, what: "the file ends before its header and its checksum do" };
  }
  if (Buffer.from(bytes.subarray(0, 8)).toString("latin1") !== "BALSAMFT") {
    return { byte: 0, what: "it does not begin with BALSAMFT" };
  }
  return { byte: bytes.length - SUM_BYTES, what: "its SHA-256 does not match its bytes" };
}

/**
 * Returns how the numbers of an intact manifest contradict each other, or undefined if they agree.
 */
function faultOf(manifest: Manifest, index: LogIndex): Fault | undefined {
  if (manifest.index !== index) {
    return { byte: BODY_AT, what: `it is the manifest of entry ${manifest.index}` };
  }

  let end = 0;
  for (const { name, baseOffset, nextOffset } of manifest.files) {
    if (baseOffset < end || nextOffset < baseOffset) {
      return { byte: BODY_AT, what: `${name} overlaps the file before` };
    }
    end = nextOffset;
  }

  if (end <= manifest.nextOffset) return undefined;
  return { byte: BODY_AT, what: `its files end after its own offset ${manifest.nextOffset}` };
}
