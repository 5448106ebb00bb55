import type { MessageRecord } from "../../common/scene/scene.ts";
import { batchAt } from "../batches.ts";
import { marksOf } from "../lab-messages.ts";
import type { Emphasis } from "../lessons/lesson.ts";
import { indexRangeText } from "../numbers.ts";
import { traceEntry, UNSYNCED_DASH } from "./entry-drawing.ts";
import type { FreePlaces } from "./free-places.ts";
import type { LogSpan } from "./log-axis.ts";
import { type Pen, termColour } from "./pen.ts";
import type { Spot } from "./selection.ts";
import { type Lane, type Layout, termOf, type Way, wayBetween } from "./layout.ts";

interface Flight {
  readonly layout: Layout;
  readonly axis: LogSpan;
  readonly from: Lane;
  readonly to: Lane;
  readonly message: MessageRecord;
  readonly nowMs: number;
  /** It is set while time stands still. */
  readonly free: FreePlaces | undefined;
}

/** A lesson on files leaves out heartbeats and acknowledgements, which only distract there. */
export function isDrawn({ type, entries }: MessageRecord, emphasis: Emphasis | undefined): boolean {
  return emphasis !== "files" || entries !== undefined || !type.startsWith("AppendEntries");
}

/** How a message looks, and where its middle is on each part of its way. */
interface Shape {
  readonly width: number;
  readonly height: number;
  readonly way: Way;
  /** True if the cross of a lost message must stand beside the shape, to spare its words. */
  readonly isCrossedBeside: boolean;
  readonly draw: (x: number, y: number) => void;
}

/** Half the width of the cross of a lost message. */
const CROSS_PX = 6;
/** Even a dot can be pointed at in a square of this size. */
const SPOT_PX_MIN = 20;
/** The height of the label that stands for entries or a snapshot while time stands still. */
export const LABEL_PX = 17;
const MARK_STYLE = { size: 11, weight: 700 } as const;

/** Draws a message in flight. A lost message gets half way, and is then crossed out. */
export function drawMessage(pen: Pen, flight: Flight): Spot | undefined {
  const { message, nowMs, free } = flight;
  const { sentMs, timeMs, lost } = message;
  const share = Math.min(1, Math.max(0, (nowMs - sentMs) / Math.max(0.01, timeMs - sentMs)));
  const isLost = lost !== undefined;
  const opacity = isLost && share > 0.5 && free === undefined ? 2 * (1 - share) : 1;
  const shown = isLost ? Math.min(share, 0.5) : share;

  // The cross and the mark "late" or "repeated" follow at the right.
  const { width, height, way, isCrossedBeside, draw } = shapeOf(pen, flight);
  const isCrossed = isLost && share > 0.45;
  const crossWidth = isCrossed && isCrossedBeside ? 2 * CROSS_PX + 4 : 0;
  const [mark] = marksOf(message)[0] ?? [];
  const markWidth = mark === undefined ? 0 : pen.widthOf(mark, MARK_STYLE) + 12;
  const tall = mark === undefined ? height : Math.max(height, LABEL_PX);
  const whole = {
    x: -width / 2,
    y: -tall / 2,
    width: width + crossWidth + markWidth,
    height: tall,
  };

  const place = free === undefined ? way(shown) : free.take(whole, way, shown);
  if (place === undefined) return undefined;
  const [x, y] = place;
  const right = x + width / 2 + crossWidth;

  pen.faded(opacity, () => {
    draw(x, y);
    if (isCrossed) pen.cross(isCrossedBeside ? right - CROSS_PX : x, y, CROSS_PX, pen.theme.bad);
    if (mark === undefined) return;
    pen.box(right + 4, y - 8, markWidth - 4, 15, 4).fill(pen.theme.bad);
    pen.text(mark, right + 8, y, { ...MARK_STYLE, fill: pen.theme.on });
  });

  const [spotWidth, spotHeight] = [Math.max(width, SPOT_PX_MIN), Math.max(height, SPOT_PX_MIN)];
  return {
    x: x - spotWidth / 2,
    y: y - spotHeight / 2,
    width: spotWidth,
    height: spotHeight,
    text: messageText(message),
    selection: { kind: "message", message },
  };
}

function shapeOf(pen: Pen, flight: Flight): Shape {
  const { layout, from, to, message, free } = flight;
  const { entries, type } = message;
  if (entries !== undefined) {
    const boxes = entryBoxes(pen, flight, entries);
    return free === undefined ? boxes : entryLabel(pen, flight, entries, boxes.way);
  }

  const way = wayBetween(layout, from, to, layout.isPolygon ? 14 : 5);
  const isBallot = type === "RequestVote" || type === "RequestVoteResult";
  return isBallot ? ballot(pen, flight, way) : dot(pen, message, way);
}

/** Neighbouring entries of a message that look alike, and so share a box. */
interface Run {
  readonly first: number;
  last: number;
  readonly term: number;
  readonly isLow: boolean;
  readonly isCommitted: boolean;
}

function runsOf({ from, message }: Flight, [first, last]: readonly [number, number]): Run[] {
  const commitIndex = Number(message.fields["leaderCommit"] ?? 0);
  const runs: Run[] = [];
  for (let index = first; index <= last; index++) {
    const term = termOf(from.view, index) || message.term;
    const isLow = batchAt(from.view.batches, index)?.records === 0;
    const isCommitted = index <= commitIndex;

    const run = runs.at(-1);
    if (run?.term === term && run.isLow === isLow && run.isCommitted === isCommitted) {
      run.last = index;
    } else runs.push({ first: index, last: index, term, isLow, isCommitted });
  }
  return runs;
}

/**
 * The entries of a moving message fly above their own places in the log. They have the shapes of
 * the boxes there, and are filled only if the message says that they are committed.
 */
function entryBoxes(pen: Pen, flight: Flight, entries: readonly [number, number]): Shape {
  const { layout, axis, from, to } = flight;
  const height = layout.cellHeight;
  const spanOf = (first: number, last: number): { x: number; width: number } => {
    const x = Math.max(axis.x(first), layout.logLeft) + 1.5;
    const right = Math.min(axis.x(last + 1), layout.logRight + 12);
    return { x, width: Math.max(8, right - x - 1.5) };
  };

  const all = spanOf(...entries);
  const way: Way = (share) => {
    const eased = share < 0.5 ? 2 * share * share : 1 - (-2 * share + 2) ** 2 / 2;
    return [all.x + all.width / 2, from.cellY + (to.cellY - from.cellY) * eased + height / 2];
  };

  const draw = (_x: number, y: number): void => {
    for (const run of runsOf(flight, entries)) {
      const { x, width } = spanOf(run.first, run.last);
      traceEntry(pen, { x, y: y - height / 2, width, height }, run.isLow);
      pen.lifted(() => pen.fill(pen.theme.panel));
      const style = { ...paintRun(pen, run), size: run.last > 99 ? 9 : 11 };
      const label = indexRangeText(run.first, run.last);
      if (pen.widthOf(label, style) <= width + 2) pen.text(label, x + width / 2, y, style);
    }
  };
  return { width: all.width, height, way, isCrossedBeside: false, draw };
}

/**
 * While time stands still, a message with entries is one flat label that names its receiver. It
 * fits between the logs, and does not look like a second copy of an entry.
 */
function entryLabel(pen: Pen, flight: Flight, entries: readonly [number, number], way: Way): Shape {
  const label = `${indexRangeText(...entries)} to ${flight.to.node}`;
  const [size, height] = [11, LABEL_PX];
  const width = pen.widthOf(label, { size }) + 10;

  const draw = (x: number, y: number): void => {
    const runs = runsOf(flight, entries);
    const newest = runs.at(-1);
    if (newest === undefined) return;
    const radius = runs.every(({ isLow }) => isLow) ? height / 2 : 3.5;
    pen.box(x - width / 2, y - height / 2, width, height, radius);
    pen.text(label, x, y + 0.5, { ...paintRun(pen, newest), size });
  };
  return { width, height, way, isCrossedBeside: true, draw };
}

/** Fills and outlines the pen's path as a run of entries, and returns the style of its words. */
function paintRun(pen: Pen, { term, isCommitted }: Run): { align: "center"; fill: string } {
  const { theme } = pen;
  const colour = termColour(theme, term);
  if (isCommitted) pen.fill(colour).stroke(theme.panel, { width: 1.5 });
  else pen.fill(theme.panel).stroke(colour, { width: 1.5, dash: UNSYNCED_DASH });
  return { align: "center", fill: isCommitted ? theme.on : theme.ink };
}

/** A request for a vote, or its answer, has words in a polygon and a symbol elsewhere. */
function ballot(pen: Pen, { layout: { isPolygon }, message }: Flight, way: Way): Shape {
  const { theme } = pen;
  const { type, fields, term } = message;
  const isRequest = type === "RequestVote";
  const isGranted = fields["voteGranted"] === true;
  const ink = isRequest ? termColour(theme, term) : isGranted ? theme.good : theme.bad;
  const dash = fields["preVote"] === true ? [3, 2] : [];

  const style = { weight: 600, align: "center" } as const;
  const [width, height] = isPolygon ? [pen.widthOf(ballotText(message), style) + 12, 22] : [20, 16];

  const draw = (x: number, y: number): void => {
    pen.box(x - width / 2, y - height / 2, width, height, isPolygon ? 5 : 3).fill(theme.panel);
    pen.stroke(ink, { width: 2, dash });
    if (isPolygon) pen.text(ballotText(message), x, y + 0.5, style);
    else if (isRequest) pen.text("?", x, y + 0.5, { size: 12, weight: 700, align: "center" });
    else if (isGranted) {
      pen.line([x - 4, y], [x - 1, y + 3.5], [x + 4.5, y - 3.5]).stroke(ink, { width: 2 });
    } else pen.cross(x, y, 3.5, ink);
  };
  return { width, height, way, isCrossedBeside: true, draw };
}

/** A heartbeat is a filled dot, and a result is a hollow one. */
function dot(pen: Pen, { type, fields, term }: MessageRecord, way: Way): Shape {
  const { theme } = pen;
  const colour = termColour(theme, term);
  const isRejected = fields["conflict.conflictIndex"] !== undefined || fields["success"] === false;

  const draw = (x: number, y: number): void => {
    if (type.endsWith("Result")) {
      pen.circle(x, y, 3.5).fill(theme.panel);
      pen.stroke(isRejected ? theme.bad : colour, { width: 1.75 });
    } else pen.circle(x, y, 4).fill(colour);
  };
  return { width: 2 * CROSS_PX, height: 2 * CROSS_PX, way, isCrossedBeside: false, draw };
}

/** Returns the words on a request for a vote, or on its answer. */
function ballotText({ type, from, fields }: MessageRecord): string {
  const answer = fields["voteGranted"] === true ? "yes" : "no";
  const text = type === "RequestVote" ? `vote ${from}?` : answer;
  return fields["preVote"] === true ? `trial: ${text}` : text;
}

const LOST_WORDS: Readonly<Record<string, string>> = {
  cut: "the link is cut",
  ended: "the run ends first",
  gone: "the receiver is down",
  lost: "the network loses it",
  overflow: "the receiver reads too slowly",
};

/** Describes a message as if one node said it to another. */
export function messageText(message: MessageRecord): string {
  const { from, to, type, term, fields, entries, lost } = message;
  const marks = marksOf(message).map(([mark, why]) => `\nIt is ${mark}: ${why}.`);
  const isPreVote = fields["preVote"] === true;
  const end =
    lost === undefined ? marks.join("") : `\nIt never arrives: ${LOST_WORDS[lost] ?? lost}.`;

  const { leaderCommit: commit = "?", matchIndex = "?" } = fields;
  const refusedAt = fields["conflict.prevLogIndex"];
  const ask = isPreVote ? "would you vote" : "vote";
  const texts: Readonly<Record<string, string>> = {
    AppendEntries:
      entries === undefined
        ? `${from} to ${to}: I lead term ${term}. Entries up to ${commit} are committed.`
        : `${from} to ${to}: store entries ${entries[0]} to ${entries[1]}.`,
    AppendEntriesResult:
      refusedAt === undefined
        ? `${from} to ${to}: I have synced all entries up to ${matchIndex}.`
        : `${from} to ${to}: no, my log does not match yours at entry ${refusedAt}.`,
    RequestVote: `${from} to ${to}: ${ask} for me in term ${term}?`,
    TimeoutNow: `${from} to ${to}: you have all my entries. Take over.`,
    RequestVoteResult: `${from} to ${to}: ${fields["voteGranted"] === true ? "yes" : "no"}.`,
  };

  // Only a student's Raft, which follows the paper, sends a `success` field. The text does not say
  // that the entries are synced, because only Balsa's own responses guarantee that.
  if (typeof fields["success"] === "boolean") {
    return `${from} to ${to}: ${fields["success"] ? "success" : "no success"}.${end}`;
  }
  return `${texts[type] ?? `${from} to ${to}: ${type}`}${end}`;
}
