// A program that embeds a node saves its state in the log, as records that are called pieces.
import { decodeRecordBatch, type RecordHeader } from "./record-batch.ts";

/**
 * Marks a piece: `<covered offset> <id> <piece>/<pieces>`. This grammar must never change, because
 * older nodes would take the piece for an ordinary record.
 */
export const STATE_HEADER = "balsa.state";
const PLACE = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,9})\/(\d{1,9})$/;
const HEADER_BYTES = Buffer.from(STATE_HEADER);

export interface StatePiece {
  /** The snapshot is the state after all records before this offset. */
  readonly covered: number;
  readonly id: string;
  readonly piece: number;
  /** The number of pieces. It may be 0 in all pieces but the last. */
  readonly pieces: number;
}

/** Parses the value of {@link STATE_HEADER}. Returns undefined if it marks no piece. */
export function parseStatePiece(text: string): StatePiece | undefined {
  const [, covered, id, piece, pieces] = PLACE.exec(text) ?? [];
  if (id === undefined) return undefined;
  return { covered: Number(covered), id, piece: Number(piece), pieces: Number(pieces) };
}

/** Returns the headers of a batch that are reserved for pieces. */
export function stateHeadersIn(batch: Uint8Array): readonly RecordHeader[] {
  // The search spares almost every batch the decoding.
  if (!Buffer.from(batch.buffer, batch.byteOffset, batch.length).includes(HEADER_BYTES)) return [];
  return decodeRecordBatch(batch)
    .flatMap(({ headers }) => headers)
    .filter(({ name }) => name === STATE_HEADER || name.startsWith(`${STATE_HEADER}.`));
}
