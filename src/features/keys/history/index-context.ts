import { crc32 } from "node:zlib";
import { LogError } from "../../../common/errors.ts";
import type { LogReader } from "../../../replica/reads/log-reader.ts";
import { FileCorruption } from "../../../storage/compaction/types.ts";
import { IoError } from "../../../storage/disk/file-system.ts";
import {
  type KeyFile,
  keyFileBytes,
  type KeyRange,
  PairCursor,
} from "../../../storage/keys/key-file.ts";
import type { KeyFolder } from "../../../storage/keys/key-folder.ts";
import { mergePairs } from "../../../storage/keys/key-merge.ts";
import { compactionOf } from "../compacted/compacted-keys.ts";
import type { FeatureContext } from "../../context.ts";
import type { IndexedKeys } from "./indexed-keys.ts";
import type { KeyHashers } from "./key-hashers.ts";

/** What the tasks of one key index share. If a file turns out corrupt, a new index replaces it. */
export interface IndexContext {
  readonly replica: FeatureContext;
  readonly reader: Pick<LogReader, "isReadable" | "locate" | "logStartOffset" | "read">;
  readonly hashers: KeyHashers;
  readonly folder: KeyFolder;
  readonly keys: IndexedKeys;
  /** The value of {@link compactionId} for which `keys` is valid. */
  readonly compaction: number;
  /** Aborts when the index is given up. */
  readonly signal: AbortSignal;
  /** Reads blocks of one of the files in `keys`. A corrupt file ends this index. */
  readonly readBlocks: (file: KeyFile, first: number, count?: number) => Promise<DataView>;
}

/** Returns a number that changes whenever compaction drops records. */
export function compactionId({ compacted }: FeatureContext): number {
  // Releases up to 0.6.0 could miss compacted records, so their key files must not match.
  const revision = compacted.upTo.index > 0 ? " 2" : "";
  return crc32(Buffer.from(compactionOf(compacted) + revision));
}

/** Whether the error comes from the disk, the store or a file, and so is not a bug. */
export function isFault(thrown: unknown): thrown is Error {
  return (
    thrown instanceof LogError || thrown instanceof IoError || thrown instanceof FileCorruption
  );
}

/**
 * Claims disk space for an index file with this many key-offset pairs.
 * @throws LogError STORAGE_FULL if the file would take space that the log needs
 */
export function claimSpace({ replica }: IndexContext, pairs: number): void {
  if (!replica.directory.space.takeSpare(keyFileBytes(pairs))) {
    throw new LogError("STORAGE_FULL", "the disk has no room for a key file");
  }
}

/**
 * Writes a file with those pairs of `files` that lie in `range`. It may replace no file of the
 * index, so the caller must choose another range than theirs.
 */
export function writeMerged(
  context: IndexContext,
  range: KeyRange,
  files: readonly KeyFile[],
): Promise<KeyFile> {
  const { folder, readBlocks, signal } = context;
  const cursorOf = (file: KeyFile) =>
    new PairCursor(file, (first, count) => {
      signal.throwIfAborted();
      return readBlocks(file, first, count);
    });

  claimSpace(
    context,
    files.reduce((sum, { pairs }) => sum + pairs, 0),
  );
  return folder.write(range, mergePairs(range, files.map(cursorOf)));
}
