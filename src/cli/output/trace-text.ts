import type { TraceFacts } from "../../common/trace.ts";

/** Formats a local time such as `14:03:07.123`. */
export function clockText(timeMs: number): string {
  const date = new Date(timeMs);
  const ms = String(date.getMilliseconds()).padStart(3, "0");
  return `${date.toTimeString().slice(0, 8)}.${ms}`;
}

/** Formats facts as in `index=3 from=n2`. */
export function factsText(facts: TraceFacts = {}): string {
  return Object.entries(facts)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${String(value)}`)
    .join(" ");
}
