import { joinNames } from "../../common/text/event-text.ts";
import { indexRangeText, indexText, offsetText } from "../numbers.ts";
import { replacedIndexOf, snapshotText } from "../snapshots.ts";
import type { Lane, Layout } from "./layout.ts";
import type { LogSpan } from "./log-axis.ts";
import type { Pen } from "./pen.ts";
import type { Spot } from "./selection.ts";

/** A label stands this far from its triangle. */
const LABEL_GAP_PX = 9;
/** Half the height of a label. */
const HALF_LINE_PX = 7;

/** One or more triangles below a log, with one label. */
interface Cursor {
  /** The entries at whose ends the triangles stand, in ascending order. */
  readonly indexes: readonly number[];
  readonly label: string;
  /** The text of the tooltip. */
  readonly text: string;
}

interface Placed extends Cursor {
  readonly xs: readonly number[];
  /** Where the label begins. */
  readonly labelX: number;
  /** The triangles and the label together reach from `left` to `right`. */
  readonly left: number;
  readonly right: number;
}

/**
 * Draws the triangles below a log: the commit index in the first row, and the followers or a reader
 * below it. They stay within the lane, because the buttons of the next one would hide them.
 */
export function drawCursors(pen: Pen, layout: Layout, axis: LogSpan, lane: Lane): readonly Spot[] {
  const { logLeft, logRight, cursorGaps, cellHeight } = layout;
  const size = layout.isSmall ? 11 : 12;

  const place = (cursor: Cursor): Placed => {
    const xs = cursor.indexes.map((index) =>
      Math.max(logLeft + 4, Math.min(axis.x(index + 1) - 1.5, logRight)),
    );
    const width = pen.widthOf(cursor.label, { size });
    const labelX = labelPlace(xs, width, layout);
    const left = Math.min(labelX, ...xs.map((x) => x - 5));
    return {
      ...cursor,
      xs,
      labelX,
      left,
      right: Math.max(labelX + width, ...xs.map((x) => x + 5)),
    };
  };

  const [first, second] = cursorGaps;
  const yOf = (row: number) => lane.cellY + cellHeight + first + row * (second - first);
  const fits = ({ length }: readonly unknown[]) =>
    length <= 1 || yOf(length) + HALF_LINE_PX <= lane.top + layout.laneHeight;

  const others = lane.view.role === "leader" ? followersOf(lane) : readerOf(lane);
  const apart = rowsOf(others.map(place));
  const isTooWide = apart.flat().some(({ right }) => right > pen.width);
  const isCrowded = lane.view.role === "leader" && (!fits(apart) || isTooWide);
  const rows = [
    commitAndSnapshotRow(lane, place, pen.width),
    ...(isCrowded ? [[place(summaryOf(others))]] : apart),
  ];

  return rows.flatMap((cursors, row) =>
    cursors.map(({ xs, labelX, left, right, label, text }): Spot => {
      const y = yOf(row);
      const fill = row === 0 ? pen.theme.ink : pen.theme.quiet;
      for (const x of xs) pen.line([x, y - 9], [x - 4.5, y - 2], [x + 4.5, y - 2]).fill(fill);
      pen.text(label, labelX, y, { size, fill, maxWidth: pen.width - labelX });

      const area = { x: left, y: y - HALF_LINE_PX, width: right - left, height: 2 * HALF_LINE_PX };
      return { ...area, text, selection: { kind: "node", node: lane.node } };
    }),
  );
}

/**
 * Places the markers of the commit index and the newest snapshot, and merges them if they overlap.
 */
function commitAndSnapshotRow(
  lane: Lane,
  place: (cursor: Cursor) => Placed,
  width: number,
): readonly Placed[] {
  const cursors = [...newestSnapshotOf(lane), ...commitOf(lane)];
  const [apart = [], touching] = rowsOf(cursors.map(place));
  const together: Cursor = {
    indexes: cursors.at(-1)?.indexes ?? [],
    label: cursors.map(({ label }) => label).join("; "),
    text: cursors.map(({ text }) => text).join("\n"),
  };
  const row = touching === undefined ? apart : [place(together)];
  return row.every(({ right }) => right <= width) ? row : commitOf(lane).map(place);
}

/** Returns where a label begins: left of its triangles if it fits there, or in the widest gap. */
function labelPlace(xs: readonly number[], width: number, { logLeft, logRight }: Layout): number {
  const [first = logLeft] = xs;
  if (first - LABEL_GAP_PX - width >= logLeft) return first - LABEL_GAP_PX - width;
  const gaps = xs.map((x, at) => ({ x, room: (xs[at + 1] ?? logRight) - x }));
  return (gaps.toSorted((a, b) => b.room - a.room)[0]?.x ?? first) + LABEL_GAP_PX;
}

/** Puts each cursor into the first row in which it touches no other. */
function rowsOf(cursors: readonly Placed[]): readonly (readonly Placed[])[] {
  const rows: Placed[][] = [];
  for (const cursor of cursors) {
    const isClear = ({ left, right }: Placed) =>
      right + LABEL_GAP_PX < cursor.left || cursor.right + LABEL_GAP_PX < left;
    const row = rows.find((others) => others.every(isClear));
    if (row === undefined) rows.push([cursor]);
    else row.push(cursor);
  }
  return rows;
}

function commitOf({ node, view: { commitIndex = 0, highWatermark = 0 } }: Lane): readonly Cursor[] {
  if (commitIndex === 0) return [];
  const offsets =
    highWatermark === 0
      ? ""
      : `\nTheir records have the offsets 0 to ${highWatermark - 1}. ` +
        "Entries without records have none.";
  const text = `${node} knows that all entries up to index ${commitIndex} are committed.${offsets}`;
  return [{ indexes: [commitIndex], label: `committed: ${indexText(commitIndex)}`, text }];
}

/**
 * Returns a marker for the last index of the newest snapshot, but only if the log still has some of
 * the entries that the snapshot covers.
 */
function newestSnapshotOf({ node, view }: Lane): readonly Cursor[] {
  const { snapshotIndex = 0 } = view;
  if (snapshotIndex <= replacedIndexOf(view)) return [];
  const label = `newest snapshot covers ${indexRangeText(1, snapshotIndex)}`;
  return [{ indexes: [snapshotIndex], label, text: snapshotText(node, view) }];
}

function readerOf({ node, view }: Lane): readonly Cursor[] {
  const { commitIndex = 0, highWatermark = 0, readers = [] } = view;
  const [reader] = readers;
  if (reader === undefined) return [];
  const { name, nextOffset } = reader;
  const others = readers.length > 1 ? ` and ${readers.length - 1} more` : "";
  const index = commitIndex - Math.max(0, highWatermark - nextOffset);
  const text = `${name} reads through ${node}. It has all records before offset ${nextOffset}.`;
  return [
    { indexes: [index], label: `${name}${others} reads ${offsetText(nextOffset)} next`, text },
  ];
}

/** Returns a cursor for each `matchIndex` that the leader knows of its followers. */
function followersOf({ view: { peers = [] } }: Lane): readonly Cursor[] {
  const positions = new Set(peers.map(({ matchIndex }) => matchIndex).sort((a, b) => a - b));
  return [...positions].map((index) => {
    const there = peers.filter((peer) => peer.matchIndex === index).map((peer) => peer.node);
    const [names, has] = [joinNames(there), there.length === 1 ? "has" : "have"];
    if (index === 0) {
      const text = `The leader does not know yet which entries ${names} ${has}.`;
      return { indexes: [index], label: `${names}: not known yet`, text };
    }
    const text = `The leader knows that ${names} synced all entries up to ${index}.`;
    return { indexes: [index], label: `${names} ${has} ${indexText(index)}`, text };
  });
}

/** Returns one short label for all followers. Its tooltip still names each of them. */
function summaryOf(followers: readonly Cursor[]): Cursor {
  const indexes = followers.flatMap((cursor) => cursor.indexes);
  const [least = 0, most = 0] = [indexes[0], indexes.at(-1)];
  const range = least === 0 ? `up to ${indexText(most)}` : indexRangeText(least, most);
  const label = most === 0 ? "followers: not known yet" : `followers have ${range}`;
  return { indexes, label, text: followers.map(({ text }) => text).join("\n") };
}
