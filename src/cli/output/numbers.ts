import { formatCount } from "../../common/text/event-text.ts";
import { ageText } from "../../common/text/quantity.ts";

/** Formats a count with its noun, such as `1 file` or `1 200 files`. */
export function pluralize(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats a future time as `in 3h`, and a past one as `now`. */
export function untilText(wallMs: number): string {
  const ms = wallMs - Date.now();
  return ms <= 0 ? "now" : `in ${ageText(ms)}`;
}

/** Describes a transfer, such as `installing snapshot 61 %` or `sending snapshot to n3 61 %`. */
export function transferText(
  peer: string,
  transfer: { readonly direction: string; readonly bytes: number; readonly totalBytes: number },
): string {
  const { direction, bytes, totalBytes } = transfer;
  const share = totalBytes === 0 ? 0 : Math.min(100, Math.floor((bytes / totalBytes) * 100));
  const what = direction === "sending" ? `sending snapshot to ${peer}` : "installing snapshot";
  return `${what} ${share} %`;
}
