// A program that embeds a node saves its state in the log, as records that are called pieces.
import { iterateBatch, type RecordHeader } from "./record-batch.ts";

/**
 * Marks a piece: `<covered offset> <id> <piece>/<pieces>`. This grammar must never change, because
 * stored pieces would then be taken for ordinary records.
 */
export const STATE_HEADER = "balsa.state";
const PLACE = /^(\d{1,15}) ([0-9a-f]{16}) (\d{1,9})\/(\d{1,9})$/;
const HEADER_BYTES = Buffer.from(STATE_HEADER);

/** The lowest `stateVersion` that understands a record or a snapshot. */
export const NEEDS_HEADER = "balsa.needs-state";
const NEEDS_BYTES = Buffer.from(NEEDS_HEADER);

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
  const found: RecordHeader[] = [];
  for (const header of headersIn(batch, HEADER_BYTES)) {
    const { name } = header;
    if (name === STATE_HEADER || name.startsWith(`${STATE_HEADER}.`)) found.push(header);
  }
  return found;
}

export function isStateVersion(version: unknown): version is number {
  return Number.isSafeInteger(version) && (version as number) >= 0;
}

/** Parses the value of {@link NEEDS_HEADER}. Returns 0 if it is not a number. */
export function parseNeeds(text: string): number {
  return /^\d{1,16}$/.test(text) ? Number(text) : 0;
}

/** Returns the highest number that a record of the batch has in {@link NEEDS_HEADER}, or 0. */
export function needsOfBatch(batch: Uint8Array): number {
  let most = 0;
  for (const { name, value } of headersIn(batch, NEEDS_BYTES)) {
    if (name === NEEDS_HEADER) most = Math.max(most, parseNeeds(new TextDecoder().decode(value)));
  }
  return most;
}

/** Yields all headers of a batch, or none if the batch does not contain `text`. */
function* headersIn(batch: Uint8Array, text: Buffer): Generator<RecordHeader> {
  // The search spares almost every batch the decoding.
  if (!Buffer.from(batch.buffer, batch.byteOffset, batch.length).includes(text)) return;
  for (const { headers } of iterateBatch(batch, 0)) yield* headers;
}
