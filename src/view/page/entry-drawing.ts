import { syncedIndexOf } from "../../common/scene/scene.ts";
import { batchAt } from "../batches.ts";
import type { NodeView } from "../history.ts";
import { indexText, offsetText, termText } from "../numbers.ts";
import { type Lane, type Layout, stageText, termOf } from "./layout.ts";
import type { LogSpan } from "./log-axis.ts";
import { type Pen, termColour } from "./pen.ts";
import type { Spot } from "./selection.ts";

/** The box of an entry without records has this share of the usual height. */
const LOW_SHARE = 0.5;
/** The smallest readable font size. Numbers that would have to be smaller are not drawn. */
const TEXT_PX_MIN = 7;
/** The height of the tag with the number of a term. */
const TAG_PX = 13;
/** The outline of an entry that is not on the disk yet. */
export const UNSYNCED_DASH: readonly number[] = [3, 2.5];

interface Cell {
  readonly view: NodeView;
  readonly index: number;
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly isSelected: boolean;
}

/** Begins the path of an entry's box in `area`. A low box is for an entry without records. */
export function traceEntry(
  pen: Pen,
  { x, y, width, height }: Pick<Spot, "x" | "y" | "width" | "height">,
  isLow: boolean,
): Pen {
  const own = isLow ? height * LOW_SHARE : height;
  return pen.box(x, y + (height - own) / 2, width, own, isLow ? own / 2 : 3.5);
}

/**
 * Draws one entry as a box, which is dashed if the entry is only received, pale if it is synced,
 * and filled if it is committed. The box shows the entry's index and first offset. An entry without
 * records gets a flatter, rounded box.
 */
export function drawCell(pen: Pen, { cellHeight }: Layout, cell: Cell): void {
  const { theme } = pen;
  const { view, index, x, y, width, isSelected } = cell;
  const colour = termColour(theme, termOf(view, index));
  const [middleX, middleY] = [x + 1.5 + width / 2, y + cellHeight / 2];

  const isSynced = index <= syncedIndexOf(view);
  const isCommitted = isSynced && index <= (view.commitIndex ?? 0);
  const isCorrupt = view.firstFaulty === index;
  const batch = batchAt(view.batches, index);
  const isLow = batch?.records === 0;

  traceEntry(pen, { x: x + 1.5, y, width, height: cellHeight }, isLow);
  if (isCorrupt) {
    pen.fill(theme.panel).stroke(theme.bad, { width: 1.5 }).cross(middleX, middleY, 5, theme.bad);
  } else if (isCommitted) pen.fill(colour);
  else {
    pen.fill(theme.panel);
    if (isSynced) pen.fill(colour, 0.3);
    pen.stroke(colour, { width: 1.5, dash: isSynced ? [] : UNSYNCED_DASH });
  }

  const write = (text: string, down: number): void => {
    const size = Math.min(11.5, (10 * (width - 2)) / pen.widthOf(text, { size: 10 }));
    const style = { size, align: "center", fill: isCommitted ? theme.on : theme.ink } as const;
    if (size >= TEXT_PX_MIN && !isCorrupt) pen.text(text, middleX, middleY + 0.5 + down, style);
  };
  const hasOffset = batch !== undefined && !isLow;
  write(indexText(index), hasOffset ? -0.22 * cellHeight : 0);
  if (hasOffset) write(offsetText(batch.offset), 0.22 * cellHeight);

  if (isSelected) {
    pen.box(x - 0.5, y - 2, width + 4, cellHeight + 4, 5).stroke(theme.ink, { width: 2 });
  }
}

/**
 * Prints the number of each term above its first entry, which is a low box and so leaves room.
 * Terms that begin too close together share a tag.
 */
export function drawTerms(pen: Pen, axis: LogSpan, { node, view, cellY }: Lane): readonly Spot[] {
  const { terms = [], firstIndex = 1, lastIndex = 0 } = view;
  const style = { size: 11, weight: 700, fill: pen.theme.on };
  const tags: { x: number; width: number; first: number; last: number; label: string }[] = [];
  for (const [at, [start, term]] of terms.entries()) {
    const index = Math.max(start, firstIndex);
    if (index > lastIndex || index >= (terms[at + 1]?.[0] ?? Infinity)) continue;

    const [own, before] = [{ x: axis.x(index) + 1.5, first: term }, tags.at(-1)];
    const isClose = before !== undefined && own.x < before.x + before.width;
    const { x, first } = (isClose ? tags.pop() : undefined) ?? own;
    const label = first === term ? termText(term) : `${termText(first)}–${term}`;
    tags.push({ x, width: pen.widthOf(label, style) + 6, first, last: term, label });
  }

  // After a snapshot the first box may be tall, and the tag must not hide its index.
  const y = cellY - TAG_PX / 2 - (firstIndex > 1 ? 3 : 0);
  return tags.map(({ x, width, first, last, label }): Spot => {
    pen.box(x, y, width, TAG_PX, 3).fill(termColour(pen.theme, last)).stroke(pen.theme.panel);
    pen.text(label, x + 3, y + TAG_PX / 2 + 0.5, style);
    const which = first === last ? `term ${last}` : `terms ${first} to ${last}`;
    return { x, y, width, height: TAG_PX, text: `Here ${node} has entries of ${which}.` };
  });
}

/** Returns the tooltip of an entry. */
export function cellText(node: string, view: NodeView, index: number): string {
  const head = `Entry ${index}, term ${termOf(view, index)}, on ${node}.`;
  const batch = batchAt(view.batches, index);
  return [head, ...(batch ? [recordsText(batch)] : []), stageText(view, index)].join("\n");
}

function recordsText({ offset, records }: { offset: number; records: number }): string {
  if (records === 0) return "It has no records, and so no offset: it is a note for the nodes.";
  if (records === 1) return `It has one record, at offset ${offset}.`;
  return `It has ${records} records, at the offsets ${offset} to ${offset + records - 1}.`;
}
