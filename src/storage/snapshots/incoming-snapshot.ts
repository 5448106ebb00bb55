import { createHash, type Hash } from "node:crypto";
import { assert } from "../../common/assert.ts";
import { LogIndex, Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { isCount, isText } from "../../common/json-fields.ts";
import type { EntryId } from "../../raft/index.ts";
import { hashOfFile, readExactly, replaceFile } from "../disk/files.ts";
import type { StagedFile } from "../compaction/types.ts";
import { type File, type FileSystem, isNoRoom, withFile } from "../disk/file-system.ts";
import { join } from "../disk/layout.ts";
import { encodeRecord, readRecordFile, type RecordFormat } from "../disk/paired-record.ts";
import {
  CONTENTS_HEAD_BYTES,
  decodeContents,
  hashOfContents,
  type PlacedPart,
  type SnapshotContents,
  tableBytesOf,
} from "./snapshot-contents.ts";

const CONTENT = "incoming";
const META = "incoming.meta";
/**
 * Progress is recorded after this many bytes, which limits what must be sent again after a crash.
 * Recording it costs three syncs.
 */
const RECORD_EVERY_BYTES = 16 << 20;
const COPY_BYTES = 1 << 20;

interface Staging {
  readonly offer: IncomingOffer;
  readonly file: File;
  /** The running hash of all bytes written so far. */
  readonly hash: Hash;
  bytes: number;
  recordedBytes: number;
  /** The table of parts. `finish` sets it after verifying the whole snapshot. */
  contents: SnapshotContents | undefined;
}

/**
 * A snapshot that is being received into `snapshots/`. The file `incoming` holds the content so
 * far, and `incoming.meta` records how much of it is synced, so that a transfer can resume after a
 * crash. Calls must not overlap.
 */
export class IncomingSnapshot {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #recordEveryBytes: number;
  #staging: Staging | undefined;

  private constructor(fileSystem: FileSystem, directory: string, recordEveryBytes: number) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#recordEveryBytes = recordEveryBytes;
  }

  /** Verifies what an earlier process has staged, and deletes whatever cannot be resumed. */
  static async open(
    fileSystem: FileSystem,
    directory: string,
    recordEveryBytes = RECORD_EVERY_BYTES,
  ): Promise<IncomingSnapshot> {
    const incoming = new IncomingSnapshot(fileSystem, directory, recordEveryBytes);
    const names = (await fileSystem.list(directory)) ?? [];
    if (!names.some(isOfIncoming)) return incoming;

    const record = names.includes(META) ? await incoming.#readRecord() : undefined;
    if (record !== undefined && names.includes(CONTENT)) await incoming.#resume(record);

    const kept: readonly string[] = incoming.#staging === undefined ? [] : [CONTENT, META];
    await incoming.#remove((name) => !kept.includes(name));
    return incoming;
  }

  /**
   * The offer that is being staged, and the number of bytes received. Undefined if there is none.
   */
  get staged(): { readonly offer: IncomingOffer; readonly bytes: number } | undefined {
    const { offer, bytes } = this.#staging ?? {};
    return offer === undefined || bytes === undefined ? undefined : { offer, bytes };
  }

  /**
   * Continues the staged snapshot, or starts again if another one is offered.
   * @returns the position of the next byte
   */
  async begin(offer: IncomingOffer): Promise<number> {
    const staged = this.#staging?.offer;
    if (this.#staging !== undefined && staged !== undefined && isSame(staged, offer)) {
      return this.#staging.bytes;
    }

    await this.discard();
    await this.#fileSystem.makeDirectory(this.#directory);
    const file = await this.#fileSystem.open(join(this.#directory, CONTENT), "create");
    // The file's name must be durable before `incoming.meta` refers to its content.
    await this.#fileSystem.syncDirectory(this.#directory);

    const hash = createHash("sha256");
    this.#staging = { offer, file, hash, bytes: 0, recordedBytes: 0, contents: undefined };
    return 0;
  }

  /**
   * Writes the next piece.
   * @throws LogError STORAGE_FULL if the disk is full. The staged data is then deleted.
   * @throws FatalError("io") if the disk fails.
   */
  async write(position: number, bytes: Uint8Array): Promise<void> {
    const staging = this.#current();
    assert(
      position === staging.bytes && position + bytes.length <= staging.offer.totalBytes,
      "a piece continues what is staged",
    );

    await this.#withRoom(async () => {
      await staging.file.write([bytes], position);
      staging.hash.update(bytes);
      staging.bytes += bytes.length;
      if (staging.bytes - staging.recordedBytes >= this.#recordEveryBytes) {
        await this.#record(staging);
      }
    });
  }

  /**
   * Syncs the snapshot, and verifies the bytes on disk against the offer.
   * @throws LogError CORRUPT or STORAGE_FULL. The staged data is then deleted.
   * @throws FatalError("io") if the disk fails.
   */
  async finish(): Promise<readonly PlacedPart[]> {
    const staging = this.#current();
    assert(staging.bytes === staging.offer.totalBytes, "all of it was written");
    await this.#withRoom(() => this.#record(staging));
    const fault = await this.#verify(staging);
    if (fault !== undefined) {
      await this.discard();
      throw new LogError("CORRUPT", `the snapshot is not what was offered: ${fault}`);
    }
    return staging.contents?.parts ?? [];
  }

  /** Reads a small part of the finished snapshot. */
  async read(part: PlacedPart): Promise<Uint8Array> {
    return readExactly(this.#current().file, part.position, part.bytes);
  }

  /**
   * Copies parts of the finished snapshot into separate files, and syncs them.
   * @throws LogError CORRUPT or STORAGE_FULL. The staged data is then deleted.
   * @throws FatalError("io") if the disk fails.
   */
  async extract(parts: readonly PlacedPart[]): Promise<readonly StagedFile[]> {
    const staging = this.#current();
    const copied: StagedFile[] = [];
    await this.#withRoom(async () => {
      for (const [at, part] of parts.entries()) {
        const path = join(this.#directory, `${CONTENT}.${at}`);
        // Check the hash again, because the disk may return different bytes on this second read.
        if ((await this.#copy(staging.file, part, path)) !== part.sha256) {
          await this.discard();
          throw new LogError("CORRUPT", `${part.name} of the snapshot has changed on this disk`);
        }
        copied.push({ name: part.name, path });
      }

      await this.#fileSystem.syncDirectory(this.#directory);
    });
    return copied;
  }

  /** Deletes everything that is staged, durably. */
  async discard(): Promise<void> {
    await this.close();
    await this.#remove(() => true);
  }

  /** Closes the files, and leaves them for the next transfer. */
  async close(): Promise<void> {
    const staging = this.#staging;
    this.#staging = undefined;
    await staging?.file.close();
  }

  #current(): Staging {
    assert(this.#staging !== undefined, "a snapshot is being staged");
    return this.#staging;
  }

  /**
   * Runs `work`. If the disk is full, deletes the staged data, because the log needs the space
   * more.
   */
  async #withRoom(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (thrown) {
      if (!isNoRoom(thrown)) throw thrown;
      await this.discard();
      throw new LogError("STORAGE_FULL", "there is no room for the snapshot on this node's disk");
    }
  }

  /** Syncs the content, and then records its length in `incoming.meta`. */
  async #record(staging: Staging): Promise<void> {
    const { offer, bytes, hash, file } = staging;
    if (bytes === staging.recordedBytes) return;
    await file.sync();
    const prefixHash = hash.copy().digest("hex");
    const record = encodeRecord(INCOMING_FORMAT, 1, { offer, syncedBytes: bytes, prefixHash });
    const path = join(this.#directory, META);
    await replaceFile(this.#fileSystem, path, `${path}.tmp`, (meta) => meta.write([record], 0));
    staging.recordedBytes = bytes;
  }

  async #readRecord(): Promise<IncomingRecord | undefined> {
    const path = join(this.#directory, META);
    const found = await readRecordFile(this.#fileSystem, path, INCOMING_FORMAT);
    return found.kind === "valid" ? found.value : undefined;
  }

  async #resume({ offer, syncedBytes: bytes, prefixHash }: IncomingRecord): Promise<void> {
    const file = await this.#fileSystem.open(join(this.#directory, CONTENT), "write");
    const hash = createHash("sha256");
    const whole = await hashOfFile(file, 0, bytes, hash);
    if (!whole || hash.copy().digest("hex") !== prefixHash) return file.close();
    // Bytes beyond the recorded length may not have been synced, so discard them.
    await file.truncate(bytes);
    this.#staging = { offer, file, hash, bytes, recordedBytes: bytes, contents: undefined };
  }

  async #verify(staging: Staging): Promise<string | undefined> {
    const { file, offer } = staging;
    const head = await readExactly(file, 0, Math.min(CONTENTS_HEAD_BYTES, offer.totalBytes));
    const tableBytes = tableBytesOf(head);
    if (tableBytes === undefined || tableBytes > offer.totalBytes) {
      return "it begins with no table of parts";
    }

    const table = await readExactly(file, 0, tableBytes);
    if (hashOfContents(table) !== offer.hash) return "its table has another SHA-256";
    const contents = decodeContents(table);
    if (contents?.totalBytes !== offer.totalBytes) return "its table does not fit its length";

    for (const { name, position, bytes, sha256 } of contents.parts) {
      const hash = createHash("sha256");
      const whole = await hashOfFile(file, position, bytes, hash);
      if (!whole || hash.digest("hex") !== sha256) return `${name} has another SHA-256`;
    }

    staging.contents = contents;
    return undefined;
  }

  /** Copies one part into a new file, and returns the SHA-256 of the copied bytes. */
  #copy(from: File, { position, bytes }: PlacedPart, path: string): Promise<string> {
    return withFile(this.#fileSystem, path, "create", async (file) => {
      const hash = createHash("sha256");
      for (let at = 0; at < bytes; at += COPY_BYTES) {
        const piece = await readExactly(from, position + at, Math.min(COPY_BYTES, bytes - at));
        hash.update(piece);
        await file.write([piece], at);
      }
      await file.sync();
      return hash.digest("hex");
    });
  }

  /**
   * Deletes staged files. `incoming.meta` is deleted first, and durably, because content without it
   * is ignored.
   */
  async #remove(which: (name: string) => boolean): Promise<void> {
    const names = (await this.#fileSystem.list(this.#directory)) ?? [];
    const ours = names.filter((name) => isOfIncoming(name) && which(name));
    if (ours.length === 0) return;

    if (ours.includes(META)) {
      await this.#fileSystem.unlink(join(this.#directory, META));
      await this.#fileSystem.syncDirectory(this.#directory);
    }

    for (const name of ours) {
      if (name !== META) await this.#fileSystem.unlink(join(this.#directory, name));
    }
    await this.#fileSystem.syncDirectory(this.#directory);
  }
}

/** Whether a file in `snapshots/` belongs to a snapshot that is being received. */
export function isOfIncoming(name: string): boolean {
  return /^incoming(\.\d+|\.meta(\.tmp)?)?$/.test(name);
}

function isSame(one: IncomingOffer, other: IncomingOffer): boolean {
  const { last, totalBytes, hash } = other;
  const { index, term } = one.last;
  return (
    hash === one.hash && totalBytes === one.totalBytes && last.index === index && last.term === term
  );
}

export interface IncomingOffer {
  readonly last: EntryId;
  readonly totalBytes: number;
  /** SHA-256 of the table of parts, in hex (`snapshot-contents.ts`). */
  readonly hash: string;
}

interface IncomingRecord {
  readonly offer: IncomingOffer;
  readonly syncedBytes: number;
  /** SHA-256 of the synced bytes, in hex. */
  readonly prefixHash: string;
}

/** `incoming.meta`: `{lastIndex, lastTerm, totalBytes, hash, syncedBytes, prefixHash}`. */
const INCOMING_FORMAT: RecordFormat<IncomingRecord> = {
  name: "incoming.meta",
  magic: "BALSA-IN",
  version: 1,
  fileBytes: 512,
  encode({ offer, syncedBytes, prefixHash }) {
    const { last, totalBytes, hash } = offer;
    const id = { lastIndex: last.index, lastTerm: last.term };
    return { ...id, totalBytes, hash, syncedBytes, prefixHash };
  },
  decode({ lastIndex, lastTerm, totalBytes, hash, syncedBytes, prefixHash }) {
    if (!isCount(lastIndex) || !isCount(lastTerm) || !isCount(totalBytes)) return undefined;
    if (!isText(hash) || !isText(prefixHash)) return undefined;
    if (!isCount(syncedBytes) || syncedBytes > totalBytes) return undefined;
    const last = { index: LogIndex(lastIndex), term: Term(lastTerm) };
    return { offer: { last, totalBytes, hash }, syncedBytes, prefixHash };
  },
};
