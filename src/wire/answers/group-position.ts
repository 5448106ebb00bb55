// This file computes the position of a consumer group for programs, commands and the page.
import type { GroupPosition } from "../../common/scene.ts";
import type { WireName } from "../messages/log-messages.ts";

/** The range of offsets in the log that a group reads. Older nodes do not report the start. */
export interface ReadRange {
  readonly logStartOffset?: number | undefined;
  readonly highWatermark: number;
}

/**
 * Splits a group's uncommitted records into those that it can still read and those that are lost.
 */
export function backlogOf(
  next: number,
  { highWatermark, logStartOffset = 0 }: ReadRange,
): { readonly lag: number; readonly lost: number } {
  const lost = Math.max(0, logStartOffset - next);
  return { lag: Math.max(0, highWatermark - next - lost), lost };
}

/** @param range the offsets of the log that stores the group */
export function positionOf({ next, source }: WireName, range: ReadRange): GroupPosition {
  const { lag, lost } = backlogOf(next, source ?? range);
  const position = { nextOffset: next, lag, ...(lost > 0 && { lost }) };
  if (!source) return position;
  const { name = null, stopped, unconfirmed } = source;
  return { ...position, source: name, stopped, ...(unconfirmed === true && { unconfirmed }) };
}

export function lagText(
  { lag, lost, source, stopped, unconfirmed }: GroupPosition,
  numberText: (lag: number) => string = String,
): string {
  if (source === null || source === "") return "-";
  if (stopped === true) return "stopped";
  const text = `${numberText(lag)}${unconfirmed === true ? " (unconfirmed)" : ""}`;
  return lost === undefined ? text : `${text} (${numberText(lost)} lost)`;
}

export function sourceText({ source }: GroupPosition): string {
  if (source === "") return "(hidden)";
  return source === null ? "(deleted)" : (source ?? "-");
}
