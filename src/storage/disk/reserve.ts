import { MAX_UNCOMMITTED_BYTES, RESERVE_BYTES } from "../../common/limits.ts";
import { type File, type FileSystem, type FreeSpace, withFile } from "./file-system.ts";
import { join, RESERVE_FILE } from "./layout.ts";

/** How much free space a node needs. */
export interface SpaceMarks {
  /** With less free space than this, the disk counts as low on space. */
  readonly lowBytes: number;
  /** The size of the `RESERVE` file. If it is 0, the file is not created. */
  readonly reserveBytes: number;
}

/**
 * The default limits. When the disk becomes low on space, there is still room for all entries that
 * may be accepted but uncommitted, including their index entries. Index entries take at most 48
 * bytes for every 88 bytes of frames.
 */
export const DEFAULT_SPACE_MARKS: SpaceMarks = {
  lowBytes: 2 * MAX_UNCOMMITTED_BYTES,
  reserveBytes: RESERVE_BYTES,
};

const PIECE_BYTES = 1 << 20;

/**
 * A disk with fewer free inodes than this counts as low on space. The number leaves each log enough
 * inodes to seal a segment and save a checkpoint. {@link lowInodes} lowers it for a small disk.
 */
const LOW_INODES = 1024;

/** Returns the threshold of free inodes below which a disk with `total` inodes is nearly full. */
export function lowInodes(total: number): number {
  return Math.min(LOW_INODES, total / 4);
}

/**
 * A disk that is low on inodes counts as recovered only when its free inodes reach this multiple of
 * `lowInodes`, so that its state does not flap.
 */
const INODE_RECOVERY_FACTOR = 17 / 16;

/** Whether a disk that has run low on inodes still has too few to count as recovered. */
export function lacksInodes({ inodes }: Pick<FreeSpace, "inodes">): boolean {
  return inodes !== undefined && inodes.free < INODE_RECOVERY_FACTOR * lowInodes(inodes.total);
}

/**
 * Returns the free bytes, reduced if inodes are scarce, so that the checks for low disk space cover
 * inodes too. For example, if the free inodes are at half their threshold (`lowInodes`), the result
 * is at most half the threshold for bytes (`lowBytes`).
 */
export function usableBytes(space: FreeSpace, lowBytes: number): number {
  const { freeBytes, inodes } = space;
  if (inodes === undefined || !lacksInodes(space)) return freeBytes;
  return Math.min(freeBytes, Math.floor((lowBytes * inodes.free) / lowInodes(inodes.total)));
}

/**
 * The free space on the disk of a data directory. It excludes the reserve, a file that the node
 * deletes to gain space when the disk is nearly full.
 */
export interface DiskSpace extends FreeSpace {
  /** Whether the disk is low on space or inodes, in which case the node should refuse appends. */
  readonly low: boolean;
}

/**
 * Monitors the free space of a data directory, and reserves some space in the file `RESERVE`. It
 * changes nothing on disk before the first check.
 */
export class DirectorySpace {
  /**
   * Returns how many bytes must stay free so that the logs can write their next large checkpoints.
   * They are needed on top of `lowBytes`, the threshold for low disk space.
   */
  claimedBytes: () => number = () => 0;
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #marks: SpaceMarks;
  #looking: Promise<DiskSpace> | undefined;
  /** Whether `RESERVE` is complete and durable. Undefined before the first check. */
  #reserved: boolean | undefined;
  #freeBytes = Number.POSITIVE_INFINITY;
  #takenSinceCheck = 0;
  /**
   * The bytes that `takeSpare` granted between the last two checks of the free space. They still
   * count as used, because the caller may have written them only after the last check.
   */
  #takenBeforeCheck = 0;

  constructor(fileSystem: FileSystem, directory: string, marks: SpaceMarks) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#marks = marks;
  }

  /**
   * Measures the free space. Deletes the reserve when space is low, and creates it again when there
   * is room for both the reserve and `lowBytes`. The node calls this at start and about every
   * second. Overlapping calls share one measurement.
   */
  check(): Promise<DiskSpace> {
    this.#looking ??= this.#measure().finally(() => {
      this.#looking = undefined;
    });
    return this.#looking;
  }

  /** Deletes the reserve if the disk is low on space. Unlike a check, it never creates it. */
  async releaseIfLow(): Promise<void> {
    const { lowBytes } = this.#marks;
    if (usableBytes(await this.#freeSpace(), lowBytes) < lowBytes) await this.check();
  }

  /**
   * Whether `files` new files with a total size of `bytes` would leave enough free space and
   * inodes.
   */
  async hasRoomFor(bytes: number, files = 1): Promise<boolean> {
    const { freeBytes, inodes, low } = await this.check();
    if (inodes !== undefined && inodes.free - files < lowInodes(inodes.total)) return false;
    return !low && freeBytes - this.claimedBytes() - bytes >= this.#marks.lowBytes;
  }

  /**
   * The number of bytes that compactions and key index files may use, as of the last check. The log
   * depends on this work, so it may use the disk until only half of `lowBytes` is free.
   */
  get spareBytes(): number {
    const takenBytes = this.#takenBeforeCheck + this.#takenSinceCheck + this.claimedBytes();
    return Math.max(0, this.#freeBytes - takenBytes - this.#marks.lowBytes / 2);
  }

  /**
   * The bytes that appends may still take before the disk is low, as of the last check. Whatever
   * keeps files for a slow reader or follower keeps no more than this, so that it gives way before
   * the appends of any log fail.
   */
  get roomBytes(): number {
    return Math.max(0, this.spareBytes - this.#marks.lowBytes / 2);
  }

  /**
   * Claims `bytes` of {@link spareBytes}, the disk space that compactions and key index files may
   * use. Returns false if there is not enough.
   */
  takeSpare(bytes: number): boolean {
    if (bytes > this.spareBytes) return false;
    this.#takenSinceCheck += bytes;
    return true;
  }

  /** Resolves when no check is under way. */
  async idle(): Promise<void> {
    await this.#looking?.catch(() => undefined);
  }

  async #measure(): Promise<DiskSpace> {
    const { reserveBytes } = this.#marks;
    const lowBytes = this.#marks.lowBytes + this.claimedBytes();
    this.#reserved ??= await this.#isReserved();

    const space = await this.#freeSpace();
    const free = usableBytes(space, lowBytes);
    this.#freeBytes = free;
    this.#takenBeforeCheck = this.#takenSinceCheck;
    this.#takenSinceCheck = 0;

    if (this.#reserved) {
      if (free >= lowBytes) return { ...space, low: false };
      await this.#release();
      return { ...(await this.#freeSpace()), low: true };
    }

    // Space stays low until there would be enough even with the reserve in place.
    if (free < lowBytes + reserveBytes || lacksInodes(space)) {
      // A process that ended while it created the reserve may have left a partial file.
      await this.#release();
      return { ...(await this.#freeSpace()), low: true };
    }

    if (reserveBytes > 0) await this.#make();
    this.#reserved = true;
    const left = await this.#freeSpace();
    return { ...left, low: usableBytes(left, lowBytes) < lowBytes };
  }

  #freeSpace(): Promise<FreeSpace> {
    return this.#fileSystem.freeSpace(this.#directory);
  }

  get #path(): string {
    return join(this.#directory, RESERVE_FILE);
  }

  async #isReserved(): Promise<boolean> {
    if (!(await this.#exists())) return false;
    const bytes = await withFile(this.#fileSystem, this.#path, "read", (file) => file.size());
    return bytes >= this.#marks.reserveBytes;
  }

  async #exists(): Promise<boolean> {
    return this.#fileSystem.exists(join(this.#directory, RESERVE_FILE));
  }

  async #release(): Promise<void> {
    this.#reserved = false;
    if (!(await this.#exists())) return;
    await this.#fileSystem.unlink(this.#path);
    await this.#fileSystem.syncDirectory(this.#directory);
  }

  async #make(): Promise<void> {
    const mode = (await this.#exists()) ? "write" : "create";
    await withFile(this.#fileSystem, this.#path, mode, async (file) => {
      await fill(file, this.#marks.reserveBytes);
      await file.sync();
    });
    await this.#fileSystem.syncDirectory(this.#directory);
  }
}

/**
 * Fills the file with pseudo-random bytes. Zeros would reserve no space on a file system that
 * compresses.
 */
async function fill(file: File, length: number): Promise<void> {
  const piece = new Uint8Array(Math.min(PIECE_BYTES, length));
  let state = 0x9e3779b9;
  for (let at = 0; at < piece.length; at++) {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    piece[at] = state >>> 24;
  }
  for (let at = 0; at < length; at += piece.length) {
    await file.write([piece.subarray(0, Math.min(piece.length, length - at))], at);
  }
}
