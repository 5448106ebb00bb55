import { assert } from "../../../common/assert.ts";
import { Offset } from "../../../common/brand.ts";
import type { NewestRecord } from "../../../replica/reads/read-api.ts";
import type { KeyFile } from "../../../storage/keys/key-file.ts";
import type { KeyDigest } from "../../../storage/keys/key-pairs.ts";
import { type KeySearch, ON_DISK } from "../../../storage/keys/key-search.ts";
import { KeyTable } from "../../../storage/keys/key-table.ts";
import type { KeyHasher, KeyHashers } from "./key-hashers.ts";
import type { KeyOffsets } from "../keys-api.ts";

/**
 * The pairs of all records from `from` up to `end`, without a gap: the older ones in files, and the
 * newest in a table.
 */
export class IndexedKeys {
  /** Each file begins where the one before it ends. */
  files: readonly KeyFile[] = [];
  table = new KeyTable();
  /** The first offset of the table, which is the end of the last file. */
  tableFrom: Offset;
  /** The hash function of the table. It may change only while the table has no range. */
  hasher: KeyHasher;
  end: Offset;
  readonly #hashers: KeyHashers;

  constructor(hashers: KeyHashers, hasher: KeyHasher, from: Offset) {
    this.#hashers = hashers;
    this.hasher = hasher;
    this.tableFrom = from;
    this.end = from;
  }

  get from(): Offset {
    return this.files[0]?.from ?? this.tableFrom;
  }

  /** Adds a file, which replaces the table. */
  add(file: KeyFile): void {
    const follows = this.files.length === 0 || file.from === this.tableFrom;
    assert(follows && file.end >= this.end, "a key file continues the index");
    this.files = [...this.files, file];
    this.continueAt(file.end);
  }

  /** Begins an empty table. */
  continueAt(offset: Offset): void {
    this.table = new KeyTable();
    this.tableFrom = offset;
    this.end = offset;
  }

  /** Replaces neighbouring files by the result of their merge, or by nothing. */
  replace(old: readonly KeyFile[], ...merged: readonly KeyFile[]): void {
    const at = this.files.indexOf(old[0] as KeyFile);
    this.files = this.files.toSpliced(at, old.length, ...merged);
  }

  newest(key: Uint8Array, search: KeySearch): NewestRecord | undefined | typeof ON_DISK {
    const digestOf = this.#digests(key);
    let found: ReturnType<KeySearch["newest"]> = this.table.newest(digestOf(this.hasher.id));
    for (let at = this.files.length - 1; at >= 0 && found === undefined; at--) {
      const file = this.files[at] as KeyFile;
      found = search.newest(file, digestOf(file.hashId));
    }
    return found;
  }

  /** Returns the first `limit` offsets of a key from `from` on. */
  offsets(
    key: Uint8Array,
    from: Offset,
    limit: number,
    search: KeySearch,
  ): KeyOffsets | typeof ON_DISK {
    const digestOf = this.#digests(key);
    const offsets: Offset[] = [];
    let isComplete = true;
    for (const file of this.files) {
      if (file.end <= from || offsets.length >= limit) continue;
      const found = search.offsets(file, digestOf(file.hashId), from, limit);
      // The search goes on, so that the missing blocks of all files are read at the same time.
      if (found === ON_DISK) isComplete = false;
      else offsets.push(...found);
    }
    if (!isComplete) return ON_DISK;

    const recent = offsets.length < limit ? this.table.offsets(digestOf(this.hasher.id), from) : [];
    const first = offsets.concat(recent).slice(0, limit);
    const end = first.length < limit ? this.end : Offset((first.at(-1) as Offset) + 1);
    return { offsets: first, end };
  }

  /**
   * Returns the offsets of the newest `limit` records with this key below `before`, highest first.
   */
  offsetsBefore(
    key: Uint8Array,
    before: Offset,
    limit: number,
    search: KeySearch,
  ): Offset[] | typeof ON_DISK {
    const digestOf = this.#digests(key);
    const offsets = this.table.offsetsBefore(digestOf(this.hasher.id), before, limit);
    for (const file of this.files.toReversed()) {
      if (file.from >= before || offsets.length >= limit) continue;
      const found = search.offsetsBefore(
        file,
        digestOf(file.hashId),
        before,
        limit - offsets.length,
      );
      if (found === ON_DISK) return found;
      offsets.push(...found);
    }

    return offsets;
  }

  /** Returns a function that hashes `key`. Neighbouring files mostly share the hash function. */
  #digests(key: Uint8Array): (hashId: number) => KeyDigest {
    let last: { readonly hashId: number; readonly digest: KeyDigest } | undefined;
    return (hashId) => {
      if (last?.hashId !== hashId) {
        last = { hashId, digest: (this.#hashers.find(hashId) as KeyHasher).digest(key) };
      }
      return last.digest;
    };
  }
}
