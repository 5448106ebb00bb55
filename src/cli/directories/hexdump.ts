import { MAX_PAYLOAD_BYTES } from "../../common/limits.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { holdsSnapshots, isSnapshotPath } from "../../storage/recovery/dump.ts";
import type { Journals } from "../../storage/recovery/journal-scan.ts";
import type { ReadField } from "../../storage/hexdump/fields.ts";
import {
  hex,
  pictureOfStructure,
  segmentStructuresIn,
  snapshotStructuresIn,
  type Structure,
} from "../../storage/hexdump/structures.ts";

/** One thing that `dump` prints, such as a frame. */
export interface DumpItem {
  /** The file and the position in it. */
  readonly place: string;
  /** The index of the entry that the item belongs to, if any. */
  readonly index: number | undefined;
  /** Why the item is corrupt, if it is. */
  readonly fault: string | undefined;
  /** This is printed before the text, unless the previous item had the same heading. */
  readonly heading: string;
  readonly json: () => object;
  /** Returns the item as whole lines of text. */
  readonly text: () => string;
}

/** Yields every byte of a file, or of a data directory, beside its meaning. */
export async function* hexdumpOf(path: string, journals: Journals): AsyncIterable<DumpItem> {
  const isSnapshot = isSnapshotPath(path);
  if (isSnapshot || (await holdsSnapshots(nodeFileSystem, path))) {
    for await (const structure of snapshotStructuresIn(nodeFileSystem, path)) {
      yield asItem(structure);
    }
  }
  if (!isSnapshot) {
    for await (const structure of segmentStructuresIn(nodeFileSystem, path, journals)) {
      yield asItem(structure);
    }
  }
}

function asItem(structure: Structure): DumpItem {
  const { file, position, index, fault } = structure;
  return {
    place: `${file} at byte ${position}`,
    index,
    fault,
    heading: `${file}\n`,
    json: () => pictureOfStructure(structure),
    text: () => `${[...linesOf(structure)].join("\n")}\n`,
  };
}

function* linesOf({ kind, position, index, fields, payload, fault }: Structure): Generator<string> {
  const entry = index === undefined ? "" : `, entry ${index}`;
  const length = fields.reduce((bytes, field) => bytes + field.bytes.length, payload.length);
  const bad = fault === undefined ? "" : `  ✕ ${fault}`;
  // The JSON output keeps the name `row`.
  const name = kind === "row" ? "index entry" : kind;
  yield `${name} at ${position}, ${length} bytes${entry}${bad}`;
  for (const field of fields) yield fieldLine(field);

  const end = fields.at(-1);
  if (payload.length > 0 && end !== undefined) {
    yield* byteLines(payload.subarray(0, MAX_PAYLOAD_BYTES), end.position + end.bytes.length);
  }
  // The payload is cut short, because its dump might exceed JavaScript's maximum string length.
  // Only a checkpoint (a saved copy of the log's state) can be that large.
  if (payload.length > MAX_PAYLOAD_BYTES) {
    yield `  … ${payload.length - MAX_PAYLOAD_BYTES} further bytes of the state are not shown`;
  }
}

const LINE_BYTES = 16;
const FIELD_BYTES = 8;

/** Formats one field: its position, its bytes, its name and its value. */
export function fieldLine({ name, position, bytes, value }: ReadField): string {
  const shown = hex(bytes).padEnd(3 * FIELD_BYTES - 1);
  return `${place(position)}  ${shown}  ${name.padEnd(19)} ${value}`.trimEnd();
}

/** Formats sixteen bytes a line, in hexadecimal and as ASCII. */
export function* byteLines(bytes: Uint8Array, position: number): Generator<string> {
  for (let at = 0; at < bytes.length; at += LINE_BYTES) {
    const line = bytes.subarray(at, at + LINE_BYTES);
    const halves = `${hex(line.subarray(0, 8)).padEnd(23)}  ${hex(line.subarray(8)).padEnd(23)}`;
    yield `${place(position + at)}  ${halves}  |${ascii(line)}|`;
  }
}

function place(position: number): string {
  return String(position).padStart(10);
}

function ascii(bytes: Uint8Array): string {
  return [...bytes]
    .map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "."))
    .join("");
}
