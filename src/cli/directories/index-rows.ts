import { viewOf } from "../../common/frame.ts";
import { segmentStructuresIn, type Structure } from "../../storage/hexdump/structures.ts";
import {
  decodeIndexHeader,
  type IndexEntry,
  readIndexEntry,
  type SegmentStart,
} from "../../storage/log/index-entry.ts";
import type { Journals } from "../../storage/recovery/journal-scan.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import type { OutputFormat } from "../output/output.ts";
import type { DumpItem } from "./hexdump.ts";

/** The position and the length are those of the entry's frame in the `.log` file. */
const COLUMNS: readonly (readonly [header: string, value: (entry: IndexEntry) => unknown])[] = [
  ["    INDEX", ({ index }) => index],
  ["    OFFSET", ({ offset }) => offset],
  [" COUNT", ({ recordCount }) => recordCount],
  ["  POSITION", ({ position }) => position],
  ["  LENGTH", ({ length }) => length],
  [" TERM", ({ term }) => term],
  ["TIME".padEnd(24), ({ timestamp }) => new Date(timestamp).toISOString()],
  ["CHAIN", ({ chain }) => chain.toString(16).padStart(8, "0")],
];

/** Yields one line for each entry of the `.index` file at `path`. */
export async function* indexRowsOf(
  path: string,
  journals: Journals,
  format: OutputFormat,
): AsyncIterable<DumpItem> {
  let start: SegmentStart | undefined;
  for await (const structure of segmentStructuresIn(nodeFileSystem, path, journals)) {
    const bytes = Buffer.concat(structure.fields.map((field) => field.bytes));
    if (structure.fault !== undefined) yield rowOf(structure, undefined, format);
    else if (start !== undefined) {
      yield rowOf(structure, readIndexEntry(viewOf(bytes), 0, start), format);
    }
    if (structure.kind !== "index header") continue;

    // The entries count from the numbers in the header, so they mean nothing without it.
    const header = decodeIndexHeader(bytes);
    if (typeof header === "string") return;
    start = header;
  }
}

function rowOf(
  { file, kind, position, fault }: Structure,
  entry: IndexEntry | undefined,
  format: OutputFormat,
): DumpItem {
  const name = kind === "row" ? "index entry" : kind;
  const heading = `${file}\n${COLUMNS.map(([header]) => header).join(" ")}\n`;
  return {
    place: `${file} at byte ${position}`,
    index: entry?.index,
    fault,
    heading: format === "table" ? heading : "",
    json: () => ({ kind: name, file, ...entry, fault }),
    text: () => {
      if (entry === undefined) return `${name} at byte ${position} ✕ ${fault}\n`;
      const cells = COLUMNS.map(([header, value]) => String(value(entry)).padStart(header.length));
      if (format === "simple") return `${cells.map((cell) => cell.trim()).join("\t")}\n`;
      return `${cells.join(" ")}\n`;
    },
  };
}
