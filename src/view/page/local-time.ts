/**
 * Formats a time in the browser's zone: `2026-01-31 12:00:00 +01:00`. It names the zone, because a
 * search takes a time without one for UTC.
 */
export function localTimeText(wallMs: number): string {
  const aheadMs = -60_000 * new Date(wallMs).getTimezoneOffset();
  const time = new Date(wallMs + aheadMs).toISOString().slice(0, 19).replace("T", " ");
  const zone = new Date(Math.abs(aheadMs)).toISOString().slice(11, 16);
  return `${time} ${aheadMs < 0 ? "-" : "+"}${zone}`;
}
