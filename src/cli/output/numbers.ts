import { ageText } from "../../runtime/config/quantity.ts";

/** `1757680` as `1 757 680`. */
export function grouped(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, " ");
}

/** `1 file`, `1 200 files`. */
export function counted(count: number, noun: string): string {
  return `${grouped(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** `in 3h`; `now` for a time that has passed. */
export function untilText(wallMs: number): string {
  const ms = wallMs - Date.now();
  return ms <= 0 ? "now" : `in ${ageText(ms)}`;
}

/** `12s`, `3m20s`, `5h7m`. */
export function elapsedText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m${seconds % 60}s`;
  return `${Math.floor(seconds / 3600)}h${Math.floor((seconds % 3600) / 60)}m`;
}

/** `installing snapshot 61 %`, `sending snapshot to n3 61 %`. */
export function transferText(
  peer: string,
  transfer: { readonly direction: string; readonly bytes: number; readonly totalBytes: number },
): string {
  const { direction, bytes, totalBytes } = transfer;
  const share = totalBytes === 0 ? 0 : Math.min(100, Math.floor((bytes / totalBytes) * 100));
  const what = direction === "sending" ? `sending snapshot to ${peer}` : "installing snapshot";
  return `${what} ${share} %`;
}
