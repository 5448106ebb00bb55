import { sizeText } from "../../common/text/event-text.ts";
import type { NodeView } from "../history.ts";
import { indexRangeText } from "../numbers.ts";
import {
  isReplaced,
  replacedIndexOf,
  snapshotText,
  type Transfer,
  transferText,
} from "../snapshots.ts";
import type { FreePlaces } from "./free-places.ts";
import { type Lane, type Layout, segmentsOf, type Way } from "./layout.ts";
import { firstPlaceOf, groupsOf, type LogSpan } from "./log-axis.ts";
import { LABEL_PX } from "./message-drawing.ts";
import type { Pen } from "./pen.ts";
import type { Spot } from "./selection.ts";

/**
 * If a snapshot's arrival time is unknown, the drawn snapshot moves towards the receiver for this
 * long, and then waits next to it.
 */
const APPROACH_MS = 1200;
/** A deleted segment is crossed out only if it is wider than this many pixels. */
const CROSSED_PX_MIN = 12;
/** A thinner one is not drawn, because its outline would be a mere stroke. */
const OUTLINED_PX_MIN = 6;
/** A narrower gap between a snapshot and the log is not marked. */
const GAP_PX_MIN = 12;

/** Returns the width of a node's snapshot, which does not grow with the entries it replaces. */
export function snapshotWidthOf(layout: Layout, axis: LogSpan, view: NodeView): number {
  return Math.min(layout.snapshotWidth, axis.x(firstPlaceOf(view)) - layout.logLeft);
}

/** Draws a node's snapshot as a small box, and the gap that the deleted entries have left. */
export function drawSnapshot(pen: Pen, layout: Layout, axis: LogSpan, lane: Lane): readonly Spot[] {
  const { node, view, cellY: y } = lane;
  const text = snapshotText(node, view);
  const index = replacedIndexOf(view);
  if (index === 0) return [];

  const { logLeft: x, cellHeight: height } = layout;
  const width = snapshotWidthOf(layout, axis, view);
  pen.box(x + 1.5, y, width - 4, height, 3.5).fill(pen.theme.quiet);
  drawName(pen, layout, y, width, index);

  const end = axis.x(firstPlaceOf(view));
  drawGap(pen, layout, lane, x + width, end);
  return [{ x, y, width: end - x, height, text, selection: { kind: "node", node } }];
}

/** Draws a dotted line where the deleted entries were, and names them above it. */
function drawGap(pen: Pen, layout: Layout, lane: Lane, left: number, right: number): void {
  if (right - left < GAP_PX_MIN) return;
  const { bad } = pen.theme;
  const y = lane.cellY + layout.cellHeight / 2;
  pen.line([left + 2, y], [right - 4, y]).stroke(bad, { width: 1.5, dash: [2, 5] });

  const style = { size: 12, fill: bad, align: "center" } as const;
  const range = indexRangeText(1, firstPlaceOf(lane.view) - 1);
  const label = [`${range} deleted`, "deleted"].find(
    (text) => pen.widthOf(text, style) < right - left - 4,
  );
  if (label !== undefined) pen.text(label, (left + right) / 2, lane.cellY - layout.labelGap, style);
}

/**
 * Crosses out the segments that the node had in `before` and that its snapshot has since replaced.
 */
export function drawDeleted(
  pen: Pen,
  layout: Layout,
  axis: LogSpan,
  lane: Lane,
  before: NodeView,
): readonly Spot[] {
  const { node, view, cellY } = lane;
  const { bad, panel } = pen.theme;
  const [y, height] = [cellY - 5, layout.cellHeight + 10];
  const deleted = segmentsOf(before)
    // Skip the segments that end before the first drawn entry. They would lie over the snapshot at
    // the left, and hide its label.
    .filter((segment) => isReplaced(segment, view) && segment.lastIndex >= axis.first);
  const spots = groupsOf(deleted, axis).map(({ file, count, firstIndex, lastIndex }): Spot => {
    const x = axis.x(Math.max(firstIndex, axis.first));
    const files = count > 1 ? `${file} and ${count - 1} more` : file;
    const text = `${node} has just deleted ${files}. Its snapshot replaces those entries.`;
    return { x, y, width: axis.x(lastIndex + 1) - x, height, text };
  });

  for (const { x, width } of spots) {
    if (width < OUTLINED_PX_MIN) continue;
    pen.box(x + 1.5, y, width - 3, height, 5).fill(panel);
    pen.stroke(bad, { width: 1.5, dash: [4, 3] });
    const radius = Math.min(8, width / 5);
    if (width > CROSSED_PX_MIN) pen.cross(x + width / 2, y + height / 2, radius, bad);
  }

  return spots;
}

interface Flight {
  readonly transfer: Transfer;
  readonly from: Lane;
  readonly to: Lane;
  readonly nowMs: number;
  readonly shortestMs: number;
  /** It is set while time stands still. */
  readonly free: FreePlaces | undefined;
}

/** Draws a snapshot on its way from one node to another, and the place where it will arrive. */
export function drawTransfer(pen: Pen, layout: Layout, flight: Flight): Spot | undefined {
  const { transfer, from, to, nowMs, shortestMs } = flight;
  const { sentMs, endMs, arrives, lastIndex, bytes } = transfer;
  const { ink, panel } = pen.theme;
  const { logLeft: x, cellHeight: height, snapshotWidth: width } = layout;

  const way = to.cellY - from.cellY;
  const share = arrives
    ? (nowMs - sentMs) / Math.max(endMs - sentMs, shortestMs)
    : Math.min(1, (nowMs - sentMs) / APPROACH_MS) * (1 - (height + 6) / Math.abs(way));
  if (flight.free !== undefined) return drawStillTransfer(pen, layout, flight, share);

  const y = from.cellY + way * share;
  pen.box(x + 1.5, to.cellY, width - 4, height, 3.5).stroke(ink, { width: 1.5, dash: [4, 3] });
  pen.lifted(() => pen.box(x + 1.5, y, width - 4, height, 3.5).fill(ink));
  drawName(pen, layout, y, width, lastIndex);

  const label = `${to.top < from.top ? "↑" : "↓"} ${from.node} to ${to.node}, ${sizeText(bytes)}`;
  const style = { size: 12, weight: 700 };
  const labelWidth = pen.widthOf(label, style) + 12;
  const labelX = Math.min(x + width + 2, pen.width - labelWidth);
  pen
    .box(labelX, y + height / 2 - 10, labelWidth, 20, 10)
    .fill(panel)
    .stroke(ink);
  pen.text(label, labelX + 6, y + height / 2 + 0.5, style);

  return { x, y, width, height, text: transferText(transfer) };
}

/** While time stands still, a snapshot in transit is one flat label that fits between the logs. */
function drawStillTransfer(
  pen: Pen,
  { logLeft, cellHeight }: Layout,
  { transfer, from, to, free }: Flight,
  share: number,
): Spot | undefined {
  const label = `snapshot ${indexRangeText(1, transfer.lastIndex)} to ${to.node}`;
  const style = { size: 12, fill: pen.theme.panel };
  const [width, height] = [pen.widthOf(label, style) + 12, LABEL_PX];

  const top = from.cellY + (cellHeight - height) / 2;
  const way: Way = (part) => [logLeft, top + (to.cellY - from.cellY) * part];
  const place = free?.take({ x: 0, y: 0, width, height }, way, share);
  if (place === undefined) return undefined;

  const [x, y] = place;
  pen.box(x, y, width, height, 3.5).fill(pen.theme.ink);
  pen.text(label, x + 6, y + height / 2 + 0.5, style);
  return { x, y, width, height, text: transferText(transfer) };
}

/** Draws the label of a snapshot on up to two lines, and leaves out what does not fit. */
function drawName(pen: Pen, layout: Layout, y: number, width: number, index: number): void {
  const { logLeft, cellHeight } = layout;
  const size = Math.min(12, cellHeight / 2 - 1);
  const style = { size, align: "center", fill: pen.theme.panel } as const;
  const fits = (text: string): boolean => pen.widthOf(text, style) < width - 6;
  const range = indexRangeText(1, index);
  const lines = [["snapshot"], [`replaces ${range}`, range]].flatMap(
    (texts) => texts.find(fits) ?? [],
  );
  for (const [row, text] of lines.entries()) {
    const down = (row - (lines.length - 1) / 2) * (size + 1);
    pen.text(text, logLeft + width / 2, y + cellHeight / 2 + down, style);
  }
}
