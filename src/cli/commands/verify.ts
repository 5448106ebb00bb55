import { sizeText } from "../../common/text/event-text.ts";
import { LogError } from "../../common/errors.ts";
import { systemScheduler } from "../../common/system-platform.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { openRemoteStore } from "../../storage/system/remote-store.ts";
import { holdsSnapshots, summarizeSegments } from "../../storage/recovery/dump.ts";
import { unfinishedLog, withoutPeers } from "../../storage/recovery/finding.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import {
  findGap,
  onlyRemote,
  type RemoteReferences,
  RemoteScan,
} from "../../storage/recovery/remote-scan.ts";
import { startOf } from "../../storage/recovery/segment-scan.ts";
import { isDeletedSince, storedIdentity } from "../../storage/recovery/stored-logs.ts";
import {
  isCorruption,
  noCounts,
  type VerifyCounts,
  type VerifyFinding,
  verifyPath,
} from "../../storage/recovery/verify.ts";
import { withDeadlines } from "../../storage/remote/remote-store.ts";
import { defineCommand } from "../command.ts";
import { messageAbout } from "../../common/log-hints.ts";
import { parsePath, parseStoreLocation } from "../../common/text/quantity.ts";
import { type LogPlace, logsIn, onlyLogFlag } from "../directories/directory-logs.ts";
import { isOnlyMember, stateIn } from "../directories/directory-state.ts";
import { corruptionFound } from "../failure.ts";
import { pluralize } from "../output/numbers.ts";
import { printConclusion, printVerdicts } from "../output/output.ts";
import { say } from "../output/terminal.ts";

export const verify = defineCommand({
  details:
    "Checks every checksum, chain, index entry and footer of all logs in data directories,\n" +
    "or of single .log files, without a running node and without the lock.\n" +
    "Exit code 8 when anything is corrupt; the message names file and byte.\n\n" +
    "The older part of the log may be in the remote storage. It is read, too, if you say where\n" +
    "that is: every byte of every object that the log names.\n\n" +
    "The kinds of findings are these, of which the first two give exit code 8:\n\n" +
    "  damaged  bytes have changed after they were synced to the disk\n" +
    "  absent   a file that must exist is missing\n" +
    "  torn     a write was interrupted, or is still under way\n" +
    "  foreign  the file is not Balsa's, or has the format of another version",
  positionals: {
    path: { many: true, required: true, read: parsePath, describe: "Directories or .log files" },
  },
  flags: {
    ...onlyLogFlag,
    "remote-storage-location": {
      read: parseStoreLocation,
      describe: "Read the remote storage, too: the nodes' remote.storage.location",
    },
  },
  examples: [
    ["verify data/n1 data/n2 data/n3", "the whole local cluster"],
    ["verify data/n1 --remote-storage-location /mnt/share/balsa", "a node's whole log"],
    ["verify data/n1/log/00000000000000000000.log", "one segment"],
  ],
  async run({ path: paths, remoteStorageLocation: location, log, writeOut }) {
    const store = location === undefined ? undefined : await openRemoteStore(location);
    const remote = store && new RemoteScan(withDeadlines(store, systemScheduler));

    const checks = new Map<string, () => Promise<Verdict>>();
    const journals = new Journals(nodeFileSystem);
    for (const path of paths) {
      for (const one of await logsIn(path, log)) {
        checks.set(one.path, () => verifyLog(one, path, journals, remote));
      }
    }

    const check = (path: string) => checks.get(path)?.() as Promise<Verdict>;
    const all = await printVerdicts(
      writeOut,
      [...checks.keys()],
      check,
      (verdict) => formatVerdict(verdict) + remoteText(verdict, remote !== undefined),
    );

    const corrupt = all.flatMap(({ findings }) => findings).filter(isCorruption);
    const next = corrupt[0]?.next;
    const first = all.find(({ findings }) => findings.some(isCorruption));
    // All logs of a node report a problem of its journal.
    const places = [...new Set(corrupt.map(placeOf))];
    if (next !== undefined) {
      throw corruptionFound(messageAbout(first?.log, "corruption"), places, next);
    }

    if (all.length > 1 || all.some((one) => remoteText(one, remote !== undefined) !== "")) {
      await printConclusion(writeOut, "verdict: ok");
    }
  },
});

/** The part of a log that is only in the remote storage. */
interface RemotePart {
  readonly segments: number;
  readonly bytes: number;
  /** The number of objects that were read, including those of segments that also exist locally. */
  readonly objectsRead: number;
}

interface Verdict {
  readonly path: string;
  /** The name of the log. Undefined for the default log. */
  readonly log?: string;
  readonly ok: boolean;
  readonly counts: VerifyCounts;
  readonly findings: readonly VerifyFinding[];
  /** Undefined if the log is corrupt or refers to no remote storage. */
  readonly remote?: RemotePart;
}

/**
 * Verifies one log of a data directory. If a running node deletes the log meanwhile, that does not
 * count as corruption.
 */
async function verifyLog(
  { name, path }: LogPlace,
  dataDirectory: string,
  journals: Journals,
  scan: RemoteScan | undefined,
): Promise<Verdict> {
  const isGone = async () =>
    path !== dataDirectory && (await isDeletedSince(nodeFileSystem, dataDirectory, path));
  const log = path === dataDirectory ? {} : { log: name };

  try {
    const verdict = await verdictOn(path, journals, scan);
    if (verdict.ok) return { ...verdict, ...log };
    const findings = (await isOnlyMember(dataDirectory, journals))
      ? verdict.findings.map((found) => ({ ...found, next: withoutPeers(found.next) }))
      : verdict.findings;
    if (!(await isGone())) return { ...verdict, findings, ...log };
  } catch (thrown) {
    if (!(await isGone())) throw thrown;
  }

  return {
    path,
    ...log,
    ok: true,
    counts: noCounts(),
    findings: [unfinishedLog(path, "deleting")],
  };
}

async function verdictOn(
  path: string,
  journals: Journals,
  scan: RemoteScan | undefined,
): Promise<Verdict> {
  const counts = noCounts();
  const findings: VerifyFinding[] = [];
  for await (const finding of verifyPath(nodeFileSystem, path, counts, journals)) {
    findings.push(finding);
  }

  // A corrupt log may refer to remote objects that later entries have released.
  const found = findings.some(isCorruption) ? undefined : await remoteReferences(path, journals);
  if (found === undefined) return { path, ok: !findings.some(isCorruption), counts, findings };

  findings.push(...findGap(path, found));
  if (scan !== undefined) findings.push(...(await readObjects(path, found, scan)));
  counts.findings = findings.length;

  const segments = onlyRemote(found);
  const remote = {
    segments: segments.length,
    bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
    objectsRead: scan === undefined ? 0 : found.segments.length,
  };
  return { path, ok: !findings.some(isCorruption), counts, findings, remote };
}

/**
 * Returns the log's references to remote storage. Returns undefined if `path` is not a data
 * directory, or if its log has never used remote storage.
 */
async function remoteReferences(
  path: string,
  journals: Journals,
): Promise<RemoteReferences | undefined> {
  if (!(await holdsSnapshots(nodeFileSystem, path))) return undefined;

  // List the segments before reading the state. A running node deletes a segment only after it
  // knows that the segment is in remote storage.
  const [first] = await summarizeSegments(nodeFileSystem, path);
  const state = await stateIn(path, journals).catch((thrown: unknown) => {
    if (!(thrown instanceof LogError)) throw thrown;
    // A newer program has written the state.
    say(`warning: ${path}: any segments in remote storage are not checked: ${thrown.message}`);
    return undefined;
  });
  if (state?.remote === undefined) return undefined;

  const { logStartOffset, remote, snapshotMark } = state;
  const local = first && startOf(first);
  return { segments: remote.segments, logStartOffset, snapshotIndex: snapshotMark.index, local };
}

async function readObjects(
  path: string,
  found: RemoteReferences,
  scan: RemoteScan,
): Promise<readonly VerifyFinding[]> {
  const findings: VerifyFinding[] = [];
  for await (const finding of scan.run(found)) findings.push(finding);
  if (findings.length === 0) return findings;
  // Ignore findings about objects that the cluster has deleted meanwhile.
  const { segments = [] } = (await remoteReferences(path, new Journals(nodeFileSystem))) ?? {};

  // A restored log names the old cluster's objects until it has uploaded its own copies.
  const { clusterId = "" } = (await storedIdentity(nodeFileSystem, path))?.cluster ?? {};
  const withRecords = onlyRemote(found).filter((one) => one.nextOffset > one.baseOffset);
  const notHere = new Set(withRecords.map(({ object }) => object));
  const needed = segments.filter(
    ({ object }) => object.startsWith(clusterId) || notHere.has(object),
  );

  return findings.filter(({ file }) => needed.some(({ object }) => file.endsWith(object)));
}

function formatVerdict({ path, log, ok, counts, findings }: Verdict): string {
  const { segments, sealedSegments, frames, records, bytes } = counts;
  const { checkpoints, compactedFiles, compactedRecords, journaledFrames } = counts;

  const seen = [
    `${pluralize(segments, "segment")} (${sealedSegments} sealed)`,
    pluralize(frames, "frame"),
    pluralize(records, "record"),
  ];
  if (journaledFrames > 0) seen.push(`${pluralize(journaledFrames, "frame")} only in the journal`);
  if (checkpoints > 0) seen.push(pluralize(checkpoints, "checkpoint"));
  if (compactedFiles > 0) {
    const files = pluralize(compactedFiles, "compacted file");
    seen.push(`${files} with ${pluralize(compactedRecords, "record")}`);
  }

  const lines = findings.flatMap((finding) => [
    `${placeOf(finding)}: ${finding.kind}: ${finding.what}`,
    `  ${finding.means}`,
    `  next: ${finding.next}`,
  ]);
  const place = log === undefined ? path : `${path} (${log})`;
  const verdict = `${place}: ${ok ? "ok" : "CORRUPT"}: ${[...seen, sizeText(bytes)].join(", ")}`;
  return `${[...lines, verdict].join("\n")}\n`;
}

/**
 * Describes the remote part of a log.
 * @param isRead whether the user gave the location of the remote storage
 */
function remoteText({ ok, remote }: Verdict, isRead: boolean): string {
  const why = `the log names no objects${ok ? "" : ", or is corrupt"}`;
  if (remote === undefined) return isRead ? `  remote storage: not read: ${why}\n` : "";
  const { segments, bytes, objectsRead } = remote;
  if (segments === 0 && !isRead) return "";
  const older = `${pluralize(segments, "older segment")} only there, ${sizeText(bytes)}`;
  const read = isRead
    ? `${pluralize(objectsRead, "object")} read`
    : "not read; --remote-storage-location reads them";
  return `  remote storage: ${older}; ${read}\n`;
}

function placeOf({ file, byte, index }: VerifyFinding): string {
  const at = byte === undefined ? "" : ` at byte ${byte}`;
  return `${file}${at}${index === undefined ? "" : ` (entry ${index})`}`;
}
