// Where a consumer group stands: for programs, commands and the page.
import type { GroupPosition } from "../common/scene.ts";
import type { WireName } from "./log-messages.ts";

/** @param highWatermark of the log that has the group */
export function positionOf({ next, source }: WireName, highWatermark: number): GroupPosition {
  const lag = Math.max(0, (source?.highWatermark ?? highWatermark) - next);
  const position = { nextOffset: next, lag };
  return source ? { ...position, source: source.name ?? null, stopped: source.stopped } : position;
}

export function lagText(
  { lag, source, stopped }: GroupPosition,
  numberText: (lag: number) => string = String,
): string {
  if (source === null || source === "") return "-";
  return stopped === true ? "stopped" : numberText(lag);
}

export function sourceText({ source }: GroupPosition): string {
  if (source === "") return "(hidden)";
  return source === null ? "(deleted)" : (source ?? "-");
}
