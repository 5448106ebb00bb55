import { TimeSlice } from "../client/time-slice.ts";
import { LogError } from "../common/errors.ts";
import type { StateContext } from "./state-context.ts";
import { pieceIn, type StateSnapshot, StateSnapshotReader } from "./state-snapshots.ts";

/** A search for a snapshot that covers all records before `from`. */
interface Search {
  readonly from: number;
  readonly snapshots: StateSnapshotReader;
  next: number;
  /** If there is such a snapshot, it ends before this offset. */
  end?: number;
}

/** Finds a complete snapshot in the log, and then reads it again for the state machine. */
export class StateRestorer {
  readonly #context: StateContext;
  readonly #slice: TimeSlice;
  #search: Search | undefined;

  constructor(context: StateContext) {
    this.#context = context;
    this.#slice = new TimeSlice(context);
  }

  get isSearching(): boolean {
    return this.#search !== undefined;
  }

  /**
   * Returns the first complete snapshot that covers all deleted records. If the log has none, it
   * calls `lost` and waits for one.
   * @throws LogError after which another call continues the search
   */
  async find(lost: (error: LogError) => void): Promise<StateSnapshot> {
    const { embedded, log, node } = this.#context;
    for (;;) {
      if (this.#slice.isOver) await this.#slice.next();
      this.#search ??= { from: log.start, next: log.start, snapshots: new StateSnapshotReader() };
      const search = this.#search;
      embedded.pinnedFrom = embedded.isLost ? undefined : search.from;

      const batch = await log.read(search.next);
      if (batch === undefined) {
        this.#search = undefined;
        continue;
      }

      for (const record of batch.records) {
        search.next = record.offset + 1;
        const found = search.snapshots.read(record);
        // A snapshot that covers less than the trimmed part is useless: it needs trimmed records.
        if (found === undefined || found.covered < search.from) continue;
        this.#search = undefined;
        embedded.pinnedFrom = Math.min(found.covered, found.firstOffset);
        return found;
      }

      if (search.next < log.highWatermark) continue;
      // A snapshot is committed before the trim that needs it, but this node may not have it yet.
      search.end ??= await log.endUnlessStopped("linearizable");
      if (search.next >= search.end) lost(stateLost(node.nodeId, search.from));
      await log.waitFor(search.next);
    }
  }

  /** @throws LogError if the pieces cannot be read any more */
  async *piecesOf({ firstOffset, id, last }: StateSnapshot): AsyncGenerator<Uint8Array> {
    const { log, stopping } = this.#context;
    let number = 0;
    for (let next = firstOffset; next <= last.offset;) {
      if (this.#slice.isOver) await this.#slice.next();
      const batch = await log.read(next);
      if (batch === undefined) {
        throw new LogError("OFFSET_TRIMMED", "the snapshot was deleted while it was restored");
      }

      for (const record of batch.records) {
        next = record.offset + 1;
        const found = pieceIn(record);
        if (found?.id !== id || found.piece !== number || record.offset > last.offset) continue;
        number++;
        stopping.throwIfAborted();
        if (record.value !== null) yield record.value;
      }
    }
  }
}

function stateLost(nodeId: string, logStart: number): LogError {
  return new LogError(
    "OFFSET_TRIMMED",
    `${nodeId} cannot rebuild its state: records before offset ${logStart} were deleted or ` +
      "compacted, and no snapshot in the log covers them",
    { hint: "let a node lead that still has the state, or restore a backup" },
  );
}
