import { crc32 } from "node:zlib";
import { corruptionIn } from "../disk/corruption.ts";
import { type FileSystem, IoError } from "../disk/file-system.ts";
import { readWhole, removeIfPresent, replaceFile } from "../disk/files.ts";
import { join, pairOf, SAVED_GROUPS_FILE } from "../disk/layout.ts";
import { framesOfGroup, type JournaledGroup } from "./replay.ts";

/*
 * A log that is closed cannot move its entries out of the journal, which the other logs go on
 * using. So its groups are saved in its own directory, in two equal files:
 *
 *   0 magic "BALSASJ1"   8 crc u32 of all later bytes   12 id u32 of the journal
 *  16 the groups, newest first: each is a length u32, and that many bytes of frames
 */
const MAGIC = Buffer.from("BALSASJ1");
const CRC_AT = 8;
const ID_AT = 12;
const GROUPS_AT = 16;
const FRAMES_AT = 4;

const COPIES = pairOf(SAVED_GROUPS_FILE);
const UNFINISHED = `${SAVED_GROUPS_FILE}.tmp`;

/**
 * The entries of one log that were copied out of the node's journal. `journalId` identifies that
 * journal.
 */
export interface SavedGroups {
  readonly journalId: number;
  /** The entries, in the groups in which they were written to the journal, newest first. */
  readonly groups: readonly JournaledGroup[];
}

export interface SavedFile {
  readonly file: string;
  /** The saved entries. Undefined if neither copy of the file is intact. */
  readonly saved: SavedGroups | undefined;
  /**
   * The entries are saved in two identical files. If one is intact (`file`) and the other is
   * corrupt or unreadable, this is the path of the bad one.
   */
  readonly corruptFile?: string | undefined;
}

/**
 * Whether a log's directory has a file with entries that were copied out of the node's shared
 * journal. `names` lists the files in that directory.
 */
export function hasSavedGroups(names: readonly string[]): boolean {
  return COPIES.some((name) => names.includes(name));
}

/**
 * Reads the entries that were copied from the shared journal into a log's directory. They are
 * stored in two identical files, and the first intact one is used. Returns undefined if neither
 * file exists.
 * @throws IoError if no file is intact and one cannot be read, because that error may be temporary
 */
export async function readSavedGroups(
  fileSystem: FileSystem,
  directory: string,
): Promise<SavedFile | undefined> {
  const names = (await fileSystem.list(directory)) ?? [];
  const copies: SavedFile[] = [];
  let failure: IoError | undefined;
  for (const name of COPIES.filter((copy) => names.includes(copy))) {
    const file = join(directory, name);
    try {
      copies.push({ file, saved: decode(Buffer.from(await readWhole(fileSystem, file))) });
    } catch (thrown) {
      if (!(thrown instanceof IoError) || corruptionIn(thrown) === undefined) throw thrown;
      copies.push({ file, saved: undefined });
      failure = thrown;
    }
  }

  const intact = copies.find(({ saved }) => saved !== undefined);
  const corrupt = copies.findLast(({ saved }) => saved === undefined);
  if (intact !== undefined) return { ...intact, corruptFile: corrupt?.file };
  if (failure !== undefined) throw failure;
  return corrupt;
}

/**
 * Saves a log's journal entries in two identical files. Each file is renamed into place only when
 * it is durable, so neither is ever torn.
 */
export async function writeSavedGroups(
  fileSystem: FileSystem,
  directory: string,
  saved: SavedGroups,
): Promise<void> {
  const bytes = encode(saved);
  const beside = join(directory, UNFINISHED);
  await removeIfPresent(fileSystem, beside);
  for (const name of COPIES) {
    await replaceFile(fileSystem, join(directory, name), beside, (file) => file.write([bytes], 0));
  }
}

/**
 * Durably removes the files with a log's saved journal entries. If they came back after a crash,
 * recovery would use them and ignore the entries that the log has written to the journal since.
 */
export async function removeSavedGroups(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<void> {
  const present = [...COPIES, UNFINISHED].filter((name) => names.includes(name));
  for (const name of present) await fileSystem.unlink(join(directory, name));
  if (present.length > 0) await fileSystem.syncDirectory(directory);
}

function encode({ journalId, groups }: SavedGroups): Buffer {
  const parts = groups.flatMap(({ frames }) => {
    const header = Buffer.alloc(FRAMES_AT);
    header.writeUInt32LE(frames.bytes.length, 0);
    return [header, frames.bytes];
  });
  const bytes = Buffer.concat([MAGIC, Buffer.alloc(GROUPS_AT - CRC_AT), ...parts]);
  bytes.writeUInt32LE(journalId, ID_AT);
  bytes.writeUInt32LE(crc32(bytes.subarray(ID_AT)), CRC_AT);
  return bytes;
}

function decode(bytes: Buffer): SavedGroups | undefined {
  if (bytes.length < GROUPS_AT || !MAGIC.equals(bytes.subarray(0, CRC_AT))) return undefined;
  if (bytes.readUInt32LE(CRC_AT) !== crc32(bytes.subarray(ID_AT))) return undefined;

  const groups: JournaledGroup[] = [];
  for (let at = GROUPS_AT; at < bytes.length;) {
    const start = at + FRAMES_AT;
    if (start > bytes.length) return undefined;
    at = start + bytes.readUInt32LE(at);

    // The first frame's checksum depends on the previous frame, so that link cannot be checked
    // here. Recovery checks that the frame continues the log.
    const frames = framesOfGroup(bytes.subarray(start, at), undefined);
    if (frames === undefined || at > bytes.length) return undefined;
    groups.push({ frames, positionOf: (byte) => start + byte });
  }

  return { journalId: bytes.readUInt32LE(ID_AT), groups };
}
