import { createHash } from "node:crypto";
import type { LogIndex } from "../../common/brand.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { decodeManifest, manifestName } from "../compaction/manifest.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { exists } from "../disk/files.ts";
import { startBehind } from "../log/log-tail.ts";
import type { SegmentStart } from "../log/index-entry.ts";
import { type Footer, readFooter } from "../log/sealed-segment.ts";
import { startAfter } from "../recovery/segment-scan.ts";
import { continues } from "../recovery/segment-rules.ts";
import { checkpointName, decodeCheckpoint } from "../snapshots/checkpoint-file.ts";
import type { LogStart, SegmentStatus } from "../types.ts";
import {
  type BackupFile,
  type BackupLog,
  type BackupPosition,
  endOf,
  type FileFault,
  LOG_BEGIN,
  storedPath,
  storeFile,
} from "./backup-folder.ts";
import { faultInFile, isFooterOf } from "./check-backup.ts";

/**
 * Identifies a file of a node. `index` is the first entry of a segment, or the last entry that a
 * checkpoint covers.
 */
export type SourceFile =
  | { readonly kind: "segment" | "checkpoint"; readonly index: LogIndex }
  | { readonly kind: "manifest" }
  | { readonly kind: "compacted"; readonly sha256: string };

/** A running node, as a backup reads it. */
export interface BackupSource {
  readonly nodeId: string;
  /** Lists the segments of the node's log, oldest first, including those in remote storage. */
  segments(): Promise<readonly Pick<SegmentStatus, "state" | "firstIndex" | "bytes">[]>;
  /** Reads a piece of a file from `position`. Returns undefined if the node has no intact copy. */
  read(
    file: SourceFile,
    position: number,
  ): Promise<{ readonly totalBytes: number; readonly bytes: Uint8Array } | undefined>;
}

/** The node that is copied, followed by the nodes to ask if its copy of a file is corrupt. */
export type BackupSources = readonly [BackupSource, ...BackupSource[]];

interface CopyOptions {
  readonly fileSystem: FileSystem;
  readonly folder: string;
  readonly sources: BackupSources;
  /** The name of the log. Omitted for the default log. */
  readonly name?: string;
  /** Receives one sentence for each corrupt file of a node. */
  readonly notes: string[];
}

/** The most attempts at a copy. A copy starts again if the node deletes a file meanwhile. */
const MAX_PLANS = 10;

/**
 * Copies the sealed part of a log into `folder`, except for files that are already there.
 * @returns Undefined if the log has no sealed segment and no snapshot yet.
 * @throws FatalError("corruption") if no node has an intact copy of a file
 */
export async function copyLog(options: CopyOptions): Promise<BackupLog | undefined> {
  for (let plans = 1; ; plans++)
    try {
      return await new Copy(options).run();
    } catch (thrown) {
      if (!(thrown instanceof FileGone)) throw thrown;
      if (plans === MAX_PLANS) throw await missing(options, thrown.file);
    }
}

/** Retention or compaction has deleted the file since the node listed it. */
class FileGone extends LogError {
  readonly file: SourceFile;

  constructor(nodeId: string, file: SourceFile) {
    super("UNAVAILABLE", `${nodeId} no longer has a ${file.kind} file that it listed`);
    this.file = file;
  }
}

/** Returns the error for a file that no node delivered in any attempt. */
async function missing({ sources }: CopyOptions, file: SourceFile): Promise<LogError> {
  if (file.kind !== "segment")
    return new LogError(
      "UNAVAILABLE",
      `no node provides a ${file.kind} file that the backup needs`,
    );
  const listed = (await sources[0].segments()).find(({ firstIndex }) => firstIndex === file.index);
  const what = `no node provides the segment that begins with entry ${file.index}`;
  if (listed?.state !== "remote") return new LogError("UNAVAILABLE", what);
  return new LogError("UNAVAILABLE", `${what}, which is only in remote storage`, {
    hint:
      "do the nodes reach it? " +
      "`balsa verify DIR --remote-storage-location LOCATION` names lost objects",
  });
}

/** The end of the snapshot, at which the first copied segment must begin. */
interface Base {
  readonly start: SegmentStart;
  readonly position: BackupPosition;
}

class Copy {
  readonly #options: CopyOptions;
  readonly #files: BackupFile[] = [];
  #newBytes = 0;

  constructor(options: CopyOptions) {
    this.#options = options;
  }

  async run(): Promise<BackupLog | undefined> {
    const { sources } = this.#options;
    const segments = await sources[0].segments();
    const base = await this.#copySnapshot(((segments[0]?.firstIndex ?? 1) - 1) as LogIndex);
    const from = (base?.position.index ?? 0) + 1;
    let end = base?.position;
    let expected = base?.start;
    for (const segment of segments) {
      const isComplete = segment.state === "sealed" || segment.state === "remote";
      if (!isComplete || segment.firstIndex < from) continue;
      const footer = await this.#copySegment(segment, expected);
      expected = startAfter(footer);
      end = endOf(footer);
    }
    if (end === undefined) return undefined;
    return {
      nodeId: sources[0].nodeId,
      start: base?.position ?? LOG_BEGIN,
      end,
      newBytes: this.#newBytes,
      files: this.#files,
    };
  }

  /**
   * Copies the snapshot that replaces the entries before the log start. It consists of a checkpoint
   * and, if it reaches the log start, the compacted log. InstallSnapshot sends the same files
   * (docs/internals/log-maintenance.md).
   */
  async #copySnapshot(logStart: LogIndex): Promise<Base | undefined> {
    const { sources } = this.#options;
    const bytes = await readWhole(sources[0], { kind: "manifest" });
    const manifest = bytes && decodeManifest(bytes);
    const isCompacted = typeof manifest === "object" && manifest.index >= Math.max(1, logStart);
    const index = isCompacted ? manifest.index : logStart;
    if (index === 0) return undefined;
    const start = await this.#copyCheckpoint(index);
    if (isCompacted) {
      await this.#storeBytes("manifest", manifestName(index), bytes as Uint8Array);
      for (const { name, bytes: length, sha256 } of manifest.files) {
        const file: BackupFile = { kind: "compacted", name, bytes: length, sha256 };
        await this.#store(file, { kind: "compacted", sha256 });
      }
    }
    const { nextOffset: offset, timestamp } = start;
    return { start: startBehind(start), position: { index, offset, timestamp } };
  }

  /**
   * Copies the checkpoint from the first node that has it intact. All nodes write the same
   * checkpoints.
   */
  async #copyCheckpoint(index: LogIndex): Promise<LogStart> {
    const wanted = { kind: "checkpoint", index } as const;
    for (const source of this.#options.sources) {
      const bytes = await readWhole(source, wanted);
      const decoded = bytes && decodeCheckpoint(bytes);
      if (decoded?.kind !== "valid" || decoded.checkpoint.start.last.index !== index) continue;
      await this.#storeBytes("checkpoint", checkpointName(index), bytes as Uint8Array);
      return decoded.checkpoint.start;
    }
    throw new FileGone(this.#options.sources[0].nodeId, wanted);
  }

  /** Reads the footer first, because its hash tells whether the folder already has the segment. */
  async #copySegment(
    { firstIndex, bytes }: Pick<SegmentStatus, "firstIndex" | "bytes">,
    expected: SegmentStart | undefined,
  ): Promise<Footer> {
    const wanted = { kind: "segment", index: firstIndex } as const;
    const footer = await this.#footerOf(wanted, bytes);
    if (expected !== undefined && !continues(footer, expected))
      throw new FatalError(
        "corruption",
        `the segment that begins with entry ${firstIndex} does not continue the one before it; ` +
          "next: check the nodes with `balsa verify DIR`",
      );
    const name = `${String(footer.baseOffset).padStart(20, "0")}-${firstIndex}.log`;
    const sha256 = Buffer.from(footer.sha256).toString("hex");
    await this.#store({ kind: "segment", name, bytes, sha256 }, wanted);
    return footer;
  }

  async #footerOf(wanted: SourceFile, bytes: number): Promise<Footer> {
    for (const source of this.#options.sources) {
      const footer = await readFooter(remoteFile(source, wanted), bytes).catch(unlessUnavailable);
      if (typeof footer === "object") return footer;
    }
    throw new FileGone(this.#options.sources[0].nodeId, wanted);
  }

  async #storeBytes(kind: BackupFile["kind"], name: string, content: Uint8Array): Promise<void> {
    const sha256 = createHash("sha256").update(content).digest("hex");
    const file: BackupFile = { kind, name, bytes: content.length, sha256 };
    await this.#storeWith(file, (into) => into.write([content], 0));
  }

  /** Copies a file from the first node whose copy is intact, unless the folder has it. */
  async #store(file: BackupFile, wanted: SourceFile): Promise<void> {
    const { name = DEFAULT_LOG_NAME, sources, notes } = this.#options;
    const faults: string[] = [];
    for (const source of sources) {
      try {
        const fault = await this.#storeWith(file, (into) => copyFrom(source, wanted, into));
        if (fault === undefined) return;
        const place = fault.byte === undefined ? "" : ` at byte ${fault.byte}`;
        faults.push(`${file.name} of ${source.nodeId} is corrupt${place}: ${fault.what}`);
        notes.push(`log ${name}: ${faults.at(-1)}`);
      } catch (thrown) {
        unlessUnavailable(thrown);
      }
    }
    if (faults.length === 0) throw new FileGone(sources[0].nodeId, wanted);
    throw new FatalError("corruption", `no node has an intact copy: ${faults.join("; ")}`);
  }

  async #storeWith(
    file: BackupFile,
    write: (into: File) => Promise<void>,
  ): Promise<FileFault | undefined> {
    const { fileSystem, folder } = this.#options;
    if (!(await isStored(fileSystem, folder, file))) {
      const fault = await storeFile(fileSystem, folder, file, write, (written) =>
        faultInFile(written, file),
      );
      if (fault !== undefined) return fault;
      this.#newBytes += file.bytes;
    }
    this.#files.push(file);
    return undefined;
  }
}

/** Reads a small file. Returns undefined if the node does not have it. */
async function readWhole(
  source: BackupSource,
  wanted: SourceFile,
): Promise<Uint8Array | undefined> {
  const pieces: Uint8Array[] = [];
  const into = { write: async (chunks: readonly Uint8Array[]) => void pieces.push(...chunks) };
  try {
    await copyFrom(source, wanted, into);
    return Buffer.concat(pieces);
  } catch (thrown) {
    return unlessUnavailable(thrown);
  }
}

/**
 * Returns whether the folder has the file. A file gets its name only when it is complete, so this
 * checks only the size and, for a segment, the footer.
 */
async function isStored(
  fileSystem: FileSystem,
  folder: string,
  file: BackupFile,
): Promise<boolean> {
  const path = storedPath(folder, file);
  if (!(await exists(fileSystem, path))) return false;
  const stored = await fileSystem.open(path, "read");
  try {
    if ((await stored.size()) !== file.bytes) return false;
    return file.kind !== "segment" || isFooterOf(await readFooter(stored, file.bytes), file);
  } finally {
    await stored.close();
  }
}

/** The number of pieces that are requested at the same time, because the node may be far away. */
const PIECES_AT_ONCE = 8;

/** Copies a whole file. All pieces but the last have the length of the first. @throws FileGone */
async function copyFrom(
  source: BackupSource,
  wanted: SourceFile,
  into: Pick<File, "write">,
): Promise<void> {
  // A node serves compacted files only for a while after it was asked for their list.
  if (wanted.kind === "compacted") await source.read({ kind: "manifest" }, 0);
  const requested = [source.read(wanted, 0)];
  const first = await requested[0];
  if (first === undefined || first.bytes.length === 0) throw new FileGone(source.nodeId, wanted);
  const { totalBytes } = first;
  const pieceBytes = first.bytes.length;
  let next = pieceBytes;
  for (let at = 0; at < totalBytes; at += pieceBytes) {
    for (; next < totalBytes && requested.length < PIECES_AT_ONCE; next += pieceBytes) {
      const piece = source.read(wanted, next);
      // The piece is awaited later, or not at all after an error.
      piece.catch(() => undefined);
      requested.push(piece);
    }
    const piece = await requested.shift();
    if (piece?.bytes.length !== Math.min(pieceBytes, totalBytes - at))
      throw new FileGone(source.nodeId, wanted);
    await into.write([piece.bytes], at);
  }
}

function remoteFile(source: BackupSource, wanted: SourceFile): Pick<File, "read"> {
  return {
    async read(into, position) {
      let filled = 0;
      while (filled < into.length) {
        const piece = await source.read(wanted, position + filled);
        if (piece === undefined) throw new FileGone(source.nodeId, wanted);
        const bytes = piece.bytes.subarray(0, into.length - filled);
        if (bytes.length === 0) break;
        into.set(bytes, filled);
        filled += bytes.length;
      }
      return filled;
    },
  };
}

/** Ignores a node's error, because another node may have the file. Rethrows local disk errors. */
function unlessUnavailable(thrown: unknown): undefined {
  if (!(thrown instanceof LogError)) throw thrown;
  return undefined;
}
