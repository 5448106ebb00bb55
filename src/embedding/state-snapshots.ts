import type { LogRecord } from "../client/record.ts";
import { decodeRecordBatch } from "../wire/records/record-batch.ts";

/** Marks the records that are parts of a snapshot: `<covered offset> <id> <piece>/<pieces>`. */
const SNAPSHOT_HEADER = "balsa.state";
const SNAPSHOT_PLACE = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,9})\/(\d{1,9})$/;

export interface StateSnapshot {
  /** The snapshot is the state after all records before this offset. */
  readonly covered: number;
  readonly bytes: number;
  readonly content: readonly Uint8Array[];
  readonly isComplete: boolean;
}

/**
 * Finds complete snapshots in the log. A snapshot is complete if all its pieces appear in order,
 * without the first piece of another snapshot between them. This rule makes all nodes find the same
 * snapshots, wherever they begin to read.
 */
export class StateSnapshotReader {
  #id: string | undefined;
  #pieces = 0;
  #bytes = 0;
  #content: Uint8Array[] = [];

  /** Returns the snapshot that the record is a piece of, or undefined for an ordinary record. */
  read(record: LogRecord, keepsContent: boolean): StateSnapshot | undefined {
    const place = SNAPSHOT_PLACE.exec(record.headers.get(SNAPSHOT_HEADER) ?? "");
    if (place === null) return undefined;
    const [covered = 0, , piece = 0, pieces = 0] = place.slice(1).map(Number);
    const value = record.value ?? new Uint8Array();
    if (piece === 0) {
      this.#id = place[2];
      this.#pieces = 0;
      this.#bytes = 0;
      this.#content = [];
    }
    const isNext = place[2] === this.#id && piece === this.#pieces;
    if (isNext) {
      this.#pieces++;
      this.#bytes += value.length;
      if (keepsContent) this.#content.push(value);
    }
    const isComplete = isNext && this.#pieces === pieces && covered <= record.offset;
    return { covered, bytes: this.#bytes, content: this.#content, isComplete };
  }
}

/**
 * Whether a batch of records holds a piece of a snapshot of the user's state machine. Such
 * snapshots are stored in the log, as records with a special header.
 */
export function isStateSnapshotPiece(batch: Uint8Array): boolean {
  const [first] = decodeRecordBatch(batch);
  return first?.headers.some(({ name }) => name === SNAPSHOT_HEADER) === true;
}

/** Returns the header that marks a record as piece number `piece` of the snapshot `id`. */
export function stateSnapshotHeader(
  covered: number,
  id: string,
  piece: number,
  pieces: number,
): { readonly name: string; readonly value: Uint8Array } {
  return { name: SNAPSHOT_HEADER, value: Buffer.from(`${covered} ${id} ${piece}/${pieces}`) };
}
