import { seededRandom } from "../../common/ports.ts";
import { INDEX_ENTRY_BYTES, INDEX_HEADER_BYTES } from "../../storage/log/index-entry.ts";
import { JOURNAL_PATH } from "../cluster/journal-file.ts";
import { EXTENT_FILLS, type ExtentFill, extentOf } from "../disk/extents.ts";
import type { SimDisk } from "../disk/index.ts";
import type { PlacedEntry } from "./cluster-image.ts";

interface Extent {
  readonly file: string;
  readonly position: number;
  readonly length: number;
}

/** A run of bytes that was overwritten. */
export interface ExtentFault extends Extent {
  readonly kind: "extent";
  readonly fill: ExtentFill;
  /** The same fault in another file. Files that grow together are often neighbours on the disk. */
  readonly also?: Extent;
}

/** The extents begin at the borders of this many equal parts of a file, and have these lengths. */
const FILE_GRID = { parts: 4, lengths: [1, 2, 4] };
/** A record fills at most an eighth of the journal, so no torn write explains these extents. */
const JOURNAL_GRID = { parts: 16, lengths: [3, 4, 9, 15, 16] };

/** Returns the cases of one file. Some also hit its index, or the other file of its pair. */
export function extentsOf(
  file: string,
  fileBytes: number,
  entries: readonly PlacedEntry[],
): readonly ExtentFault[] {
  if (fileBytes === 0) return [];
  const whole = { file, position: 0, length: fileBytes };
  const pair = file.endsWith(".0")
    ? [{ ...whole, also: { ...whole, file: file.replace(/0$/, "1") } }]
    : [];
  const extents = [...gridOf(file, fileBytes), ...endsOf(file, fileBytes, entries), ...pair];
  return extents.flatMap((extent) =>
    EXTENT_FILLS.map((fill): ExtentFault => ({ kind: "extent", fill, ...extent })),
  );
}

function* gridOf(file: string, fileBytes: number): Iterable<Extent> {
  const { parts, lengths } = file === JOURNAL_PATH ? JOURNAL_GRID : FILE_GRID;
  const border = (part: number): number => Math.floor((fileBytes * part) / parts);
  for (const length of lengths)
    for (let first = 0; first + length <= parts; first++)
      yield { file, position: border(first), length: border(first + length) - border(first) };
}

/** Yields, for each entry of a segment, its frame and its index entry with all that follows. */
function* endsOf(
  file: string,
  fileBytes: number,
  entries: readonly PlacedEntry[],
): Iterable<Omit<ExtentFault, "kind" | "fill">> {
  const own = entries.filter((entry) => entry.file === file);
  for (const [at, { position }] of own.entries()) {
    const also = {
      file: file.replace(/\.log$/, ".index"),
      position: INDEX_HEADER_BYTES + at * INDEX_ENTRY_BYTES,
      length: (own.length - at) * INDEX_ENTRY_BYTES,
    };
    yield { file, position, length: fileBytes - position, also };
  }
}

export function inflictExtent(disk: SimDisk, fault: ExtentFault): void {
  const random = seededRandom(fault.position + 1);
  for (const { file, position, length } of placesOf(fault))
    disk.patch(file, position, extentOf(fault.fill, length, random));
}

/** Returns a text such as `zeros data/journal:4096+8192`. */
export function extentText(fault: ExtentFault): string {
  const places = placesOf(fault).map(
    ({ file, position, length }) => `${file}:${position}+${length}`,
  );
  return `${fault.fill} ${places.join(" and ")}`;
}

function placesOf(fault: ExtentFault): readonly Extent[] {
  return fault.also === undefined ? [fault] : [fault, fault.also];
}
