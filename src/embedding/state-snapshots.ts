import type { LogRecord } from "../client/record.ts";
import { iterateBatch, type RecordHeader } from "../wire/records/record-batch.ts";
import {
  NEEDS_HEADER,
  parseStatePiece,
  STATE_HEADER,
  type StatePiece,
} from "../wire/records/state-pieces.ts";
import { versionNeededBy } from "./state-versions.ts";

/** In the last piece: `<state version> <node> <digest>`. */
const DIGEST_HEADER = "balsa.state.digest";
const DIGEST = /^(\d+) (\S+) (.*)$/;
/** In the last piece: the place of the saved state, as state-positions.ts writes it. */
const PLACE_HEADER = "balsa.state.place";

/** What the last piece says about its snapshot. */
export interface SnapshotFacts {
  /** The snapshot is the state after all records before this offset. */
  readonly covered: number;
  /** The highest `stateVersion` that one of those records needed, or 0. */
  readonly needs: number;
  readonly place: string | undefined;
  readonly digest: SavedDigest | undefined;
}

export interface SavedDigest {
  readonly version: number;
  readonly nodeId: string;
  readonly text: string;
}

/** A complete snapshot in the log. */
export interface StateSnapshot extends SnapshotFacts {
  readonly id: string;
  readonly bytes: number;
  readonly firstOffset: number;
  /** The last piece. */
  readonly last: LogRecord;
}

/** Returns which piece of a snapshot the record is, or undefined for an ordinary record. */
export function pieceIn({ headers }: LogRecord): StatePiece | undefined {
  return parseStatePiece(headers.get(STATE_HEADER) ?? "");
}

/**
 * Finds complete snapshots in the log. A snapshot is complete if all its pieces appear in order,
 * without the first piece of another snapshot between them. This rule makes all nodes find the same
 * snapshots, wherever they begin to read.
 */
export class StateSnapshotReader {
  #begun: { id: string; firstOffset: number; pieces: number; bytes: number } | undefined;

  /** Returns the snapshot that the record completes, if any. */
  read(record: LogRecord): StateSnapshot | undefined {
    const found = pieceIn(record);
    if (found === undefined) return undefined;

    const { covered, id, piece, pieces } = found;
    if (piece === 0) this.#begun = { id, firstOffset: record.offset, pieces: 0, bytes: 0 };
    const begun = this.#begun;
    if (begun?.id !== id || piece !== begun.pieces) return undefined;

    begun.pieces++;
    begun.bytes += record.value?.length ?? 0;
    if (begun.pieces !== pieces || covered > record.offset) return undefined;

    return {
      id,
      covered,
      bytes: begun.bytes,
      firstOffset: begun.firstOffset,
      last: record,
      needs: versionNeededBy(record),
      place: record.headers.get(PLACE_HEADER),
      digest: digestIn(record),
    };
  }
}

function digestIn({ headers }: LogRecord): SavedDigest | undefined {
  const [, version, nodeId, text = ""] = DIGEST.exec(headers.get(DIGEST_HEADER) ?? "") ?? [];
  return nodeId === undefined ? undefined : { version: Number(version), nodeId, text };
}

/**
 * Whether a batch of records holds a piece of a snapshot of the user's state machine. Such
 * snapshots are stored in the log, as records with a special header.
 */
export function isStateSnapshotPiece(batch: Uint8Array): boolean {
  const [first] = iterateBatch(batch, 0);
  return first?.headers.some(({ name }) => name === STATE_HEADER) === true;
}

/** Returns the headers of a piece that is not the last one. */
export function pieceHeaders(covered: number, id: string, piece: number): RecordHeader[] {
  return [header(STATE_HEADER, `${covered} ${id} ${piece}/0`)];
}

export function lastPieceHeaders(facts: SnapshotFacts, id: string, piece: number): RecordHeader[] {
  const { covered, digest, needs, place } = facts;
  const headers = [header(STATE_HEADER, `${covered} ${id} ${piece}/${piece + 1}`)];
  if (needs > 0) headers.push(header(NEEDS_HEADER, String(needs)));
  if (place !== undefined) headers.push(header(PLACE_HEADER, place));
  if (digest !== undefined) {
    headers.push(header(DIGEST_HEADER, `${digest.version} ${digest.nodeId} ${digest.text}`));
  }
  return headers;
}

function header(name: string, text: string): RecordHeader {
  return { name, value: Buffer.from(text) };
}
