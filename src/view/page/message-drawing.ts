import type { MessageRecord } from "../../common/scene/scene.ts";
import { batchAt } from "../batches.ts";
import { marksOf } from "../lab-messages.ts";
import type { Emphasis } from "../lessons/lesson.ts";
import { indexRangeText } from "../numbers.ts";
import { traceEntry, UNSYNCED_DASH } from "./entry-drawing.ts";
import type { LogSpan } from "./log-axis.ts";
import { type Pen, termColour } from "./pen.ts";
import type { Spot } from "./selection.ts";
import { type Lane, type Layout, termOf, wayBetween } from "./layout.ts";

interface Flight {
  readonly layout: Layout;
  readonly axis: LogSpan;
  readonly from: Lane;
  readonly to: Lane;
  readonly message: MessageRecord;
  readonly nowMs: number;
}

/** A lesson on files leaves out heartbeats and acknowledgements, which only distract there. */
export function isDrawn({ type, entries }: MessageRecord, emphasis: Emphasis | undefined): boolean {
  return emphasis !== "files" || entries !== undefined || !type.startsWith("AppendEntries");
}

/** Draws a message in flight. A lost message gets half way, and is then crossed out. */
export function drawMessage(pen: Pen, flight: Flight): Spot | undefined {
  const { message, nowMs } = flight;
  const { sentMs, timeMs, lost } = message;
  const share = Math.min(1, Math.max(0, (nowMs - sentMs) / Math.max(0.01, timeMs - sentMs)));
  const isLost = lost !== undefined;
  const opacity = isLost && share > 0.5 ? 2 * (1 - share) : 1;
  const shown = isLost ? Math.min(share, 0.5) : share;

  let spot: Spot | undefined;
  pen.faded(opacity, () => {
    const place =
      message.entries === undefined
        ? drawBetweenNodes(pen, flight, shown)
        : drawEntries(pen, flight, message.entries, shown);
    const [x, y, radius] = place;

    if (isLost && share > 0.45) pen.cross(x, y, 6, pen.theme.bad);
    const [mark] = marksOf(message)[0] ?? [];
    if (mark !== undefined) drawMark(pen, mark, x, y);

    spot = {
      x: x - radius,
      y: y - radius,
      width: 2 * radius,
      height: 2 * radius,
      text: messageText(message),
      selection: { kind: "message", message },
    };
  });
  return spot;
}

type Place = readonly [x: number, y: number, radius: number];

/**
 * Draws the label "late" or "repeated" above a message. A label at the side of the message could
 * cover a node's title.
 */
function drawMark(pen: Pen, mark: string, x: number, y: number): void {
  const style = { size: 11, weight: 700, align: "center", fill: pen.theme.on } as const;
  const width = pen.widthOf(mark, style) + 8;
  const left = Math.max(0, x - width / 2);
  pen.box(left, y - 26, width, 15, 4).fill(pen.theme.bad);
  pen.text(mark, left + width / 2, y - 18, style);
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
 * Draws the entries of a message in flight, each above its own place in the log. They have the
 * shapes of the boxes there, and are filled only if the message says that they are committed.
 */
function drawEntries(
  pen: Pen,
  flight: Flight,
  entries: readonly [number, number],
  share: number,
): Place {
  const { layout, axis, from, to } = flight;
  const { theme } = pen;
  const height = layout.cellHeight;
  const eased = share < 0.5 ? 2 * share * share : 1 - (-2 * share + 2) ** 2 / 2;
  const y = from.cellY + (to.cellY - from.cellY) * eased;

  const spanOf = (first: number, last: number): { x: number; width: number } => {
    const x = Math.max(axis.x(first), layout.logLeft) + 1.5;
    const right = Math.min(axis.x(last + 1), layout.logRight + 12);
    return { x, width: Math.max(8, right - x - 1.5) };
  };

  for (const { first, last, term, isLow, isCommitted } of runsOf(flight, entries)) {
    const { x, width } = spanOf(first, last);
    const colour = termColour(theme, term);
    traceEntry(pen, { x, y, width, height }, isLow);
    pen.lifted(() => pen.fill(isCommitted ? colour : theme.panel));
    if (isCommitted) pen.stroke(theme.panel, { width: 1.5 });
    else pen.stroke(colour, { width: 1.5, dash: UNSYNCED_DASH });

    const fill = isCommitted ? theme.on : theme.ink;
    const style = { size: last > 99 ? 9 : 11, align: "center", fill } as const;
    const label = indexRangeText(first, last);
    const fits = pen.widthOf(label, style) <= width + 2;
    if (fits) pen.text(label, x + width / 2, y + height / 2, style);
  }

  const { x, width } = spanOf(...entries);
  return [x + width / 2, y + height / 2, Math.max(10, width / 2)];
}

/** Draws a message without entries: votes as ballots, heartbeats and results as dots. */
function drawBetweenNodes(pen: Pen, flight: Flight, share: number): Place {
  const { layout, from, to, message } = flight;
  const { theme } = pen;
  const [x, y] = wayBetween(layout, from, to, layout.isPolygon ? 14 : 5)(share);
  const { type, fields, term } = message;
  const colour = termColour(theme, term);

  const isVote = type === "RequestVote";
  if (isVote || type === "RequestVoteResult") {
    const isGranted = fields["voteGranted"] === true;
    const ink = isVote ? colour : isGranted ? theme.good : theme.bad;
    const dash = fields["preVote"] === true ? [3, 2] : [];

    if (layout.isPolygon) {
      const style = { weight: 600, align: "center" } as const;
      const width = pen.widthOf(ballotText(message), style) + 12;
      pen.box(x - width / 2, y - 11, width, 22, 5).fill(theme.panel);
      pen.stroke(ink, { width: 2, dash }).text(ballotText(message), x, y + 0.5, style);
      return [x, y, width / 2];
    }

    pen
      .box(x - 10, y - 8, 20, 16, 3)
      .fill(theme.panel)
      .stroke(ink, { width: 2, dash });
    if (isVote) pen.text("?", x, y + 0.5, { size: 12, weight: 700, align: "center" });
    else if (isGranted) {
      pen.line([x - 4, y], [x - 1, y + 3.5], [x + 4.5, y - 3.5]).stroke(ink, { width: 2 });
    } else pen.cross(x, y, 3.5, ink);
  } else if (type.endsWith("Result")) {
    const isRejected =
      fields["conflict.conflictIndex"] !== undefined || fields["success"] === false;
    pen.circle(x, y, 3.5).fill(theme.panel);
    pen.stroke(isRejected ? theme.bad : colour, { width: 1.75 });
  } else pen.circle(x, y, 4).fill(colour);
  return [x, y, 10];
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
