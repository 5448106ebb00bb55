import type { Offset } from "../../../common/brand.ts";
import {
  isObjectOf,
  keysObjectOf,
  objectFolder,
  type RemoteSegment,
} from "../../../common/remote-segment.ts";
import { within } from "../../../common/scope.ts";
import { FileCorruption } from "../../../storage/compaction/types.ts";
import { type KeyFile, verifyKeyFile } from "../../../storage/keys/key-file.ts";
import type { KeySpan } from "../../../storage/keys/key-folder.ts";
import type { RemoteStore } from "../../../storage/remote/remote-store.ts";
import { type IndexContext, claimSpace, writeMerged } from "./index-context.ts";

const PIECE_BYTES = 4 << 20;

/**
 * Keeps a key file beside each segment in the remote store, so that a new member need not fetch the
 * segments. No entry names these objects: a node that finds none reads the segment instead.
 */
export class RemoteKeys {
  readonly #context: IndexContext;
  /** The segment whose key file this node has asked for last. */
  #asked: string | undefined;
  /** The segments whose key file is in the store, or cannot be made. */
  readonly #done = new WeakSet<RemoteSegment>();

  constructor(context: IndexContext) {
    this.#context = context;
  }

  /**
   * Copies the key file for the next offsets of the index to the disk, if only the store has those
   * records and the file ends at or before `limit`.
   */
  async fetch(limit: Offset): Promise<KeySpan | undefined> {
    const { folder, keys, replica } = this.#context;
    const { log, remote, state, tracer } = replica;
    if (remote.store === undefined || keys.end >= log.logStartOffset) return undefined;

    const segment = state.remote?.segments.find(({ nextOffset }) => keys.end < nextOffset);
    if (segment === undefined || segment.object === this.#asked) return undefined;

    const { baseOffset, nextOffset: end, object } = segment;
    const fits = keys.from === keys.end ? baseOffset <= keys.end : baseOffset === keys.end;
    if (!fits || end > limit || !(await this.#exists(remote.store, segment))) {
      this.#asked = object;
      return undefined;
    }

    const span = { from: baseOffset, end };
    claimSpace(this.#context, end - baseOffset);
    try {
      const file = await folder.write(span, this.#download(remote.store, segment));
      await verifyKeyFile(file, (first, count) => folder.read(file, first, count));
      this.#asked = object;
      return span;
    } catch (thrown) {
      if (!(thrown instanceof FileCorruption)) throw thrown;
      const reason = `${keysObjectOf(object)} of the remote storage is corrupt: ${thrown.what}`;
      tracer.trace("keys.rebuilding", { reason });
      await folder.remove(span);
      this.#asked = object;
      return undefined;
    }
  }

  /** On the leader, returns the oldest segment in the store that may lack its key file. */
  get lacking(): RemoteSegment | undefined {
    const { directory, leader, logRef, remote, state } = this.#context.replica;
    if (leader.role !== "leader" || remote.store === undefined) return undefined;
    const ours = objectFolder(directory.identity.current.cluster?.clusterId ?? "", logRef.id);
    return state.remote?.segments.find(
      (one) =>
        !this.#done.has(one) && one.nextOffset > one.baseOffset && isObjectOf(ours, one.object),
    );
  }

  /** Copies the pairs of a segment to the store. The files of the index must reach its end. */
  async copy(segment: RemoteSegment): Promise<void> {
    const { compaction, folder, keys, replica } = this.#context;
    const store = replica.remote.store as RemoteStore;
    const { baseOffset: from, nextOffset: end, lastIndex: index, lastTimestamp } = segment;
    const files = keys.files.filter((file) => file.from < end && file.end > from);
    const hashId = files[0]?.hashId;
    // A segment in which the encryption key changed has pairs of two hash functions.
    const isUniform = hashId !== undefined && files.every((file) => file.hashId === hashId);

    const isLacking = isUniform && !(await this.#exists(store, segment));
    if (isLacking && (await within(this.#context.signal, replica.storeOwner().mayDelete()))) {
      const same = files.find((file) => file.from === from && file.end === end);
      const range = { from, end, index, term: 0, timestamp: lastTimestamp, hashId, compaction };
      const file = same ?? (await writeMerged(this.#context, range, files));
      try {
        await this.#put(store, segment, file);
      } finally {
        if (file !== same) await folder.remove(file);
      }
    }

    this.#done.add(segment);
  }

  async #put(store: RemoteStore, { object }: RemoteSegment, file: KeyFile): Promise<void> {
    const { folder, readBlocks, replica, signal } = this.#context;
    const name = keysObjectOf(object);
    await verifyKeyFile(file, (first, count) => readBlocks(file, first, count));
    // An interrupted attempt may have left a part of the object.
    await within(signal, store.delete(name));
    await within(signal, store.put(name, folder.contentOf(file, signal), file.bytes));
    // If retention was faster, nothing else would delete the object.
    if (!replica.state.remote?.segments.some((one) => one.object === object)) {
      await within(signal, store.delete(name));
    }
  }

  async #exists(store: RemoteStore, { object }: RemoteSegment): Promise<boolean> {
    return (
      (await within(this.#context.signal, store.get(keysObjectOf(object), 0, 1))) !== undefined
    );
  }

  async *#download(store: RemoteStore, { object }: RemoteSegment): AsyncGenerator<Uint8Array> {
    for (let at = 0; ; at += PIECE_BYTES) {
      const piece = await within(
        this.#context.signal,
        store.get(keysObjectOf(object), at, PIECE_BYTES),
      );
      if (piece !== undefined) yield piece;
      if (piece?.length !== PIECE_BYTES) return;
    }
  }
}
