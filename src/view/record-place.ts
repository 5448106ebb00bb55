import { readFromIn } from "../wire/read-from.ts";

/**
 * One end of a range of records, given as an offset or as a time. A time means the first record at
 * or after that time.
 */
export type Bound = { readonly from: number } | { readonly time: number };

/** Where a page of records is: it begins at an offset or a time, or it ends before an offset. */
export type Place = Bound | { readonly before: number };

/** Reads an offset, also with the `@` that the page prints before it. */
export function offsetIn(text: string): number | undefined {
  const [, digits] = /^@?(\d{1,15})$/.exec(text.trim()) ?? [];
  return digits === undefined ? undefined : Number(digits);
}

/** Reads a time as the page prints it. One without a zone is in UTC, like those in the rows. */
export function timeIn(text: string): number | undefined {
  const [, day, clock = "00:00", zone = "Z"] =
    /^@?(\d{4}-\d\d-\d\d)(?:[\sT]+([\d:.]+) ?(Z|[+-]\d\d:\d\d)?)?$/.exec(text.trim()) ?? [];
  const from = day === undefined ? undefined : readFromIn(`@${day}T${clock}${zone}`);
  return typeof from === "object" && "timestamp" in from ? from.timestamp : undefined;
}

/** Reads an offset or a time. Returns undefined if the text is neither. */
export function boundIn(text: string): Bound | undefined {
  const [from, time] = [offsetIn(text), timeIn(text)];
  if (from !== undefined) return { from };
  return time === undefined ? undefined : { time };
}

/** Says why a field cannot take `text`, and what to write. `wanted` names what the field takes. */
export function placeMistake(text: string, wanted: "offset" | "time" | "either"): string {
  const [offset, time] = ["1500", "2026-03-01 14:30"];
  const [what, example] = {
    offset: ["not an offset", offset],
    time: ["not a time", time],
    either: ["neither an offset nor a time", `${offset}, or ${time}`],
  }[wanted];

  if (/^#\d/.test(text)) return `"${text}" is the index of an entry, and ${what}: write ${example}`;
  if (/^\d\d?:\d\d/.test(text) && wanted !== "offset") return `"${text}" has no day: write ${time}`;
  return `"${text}" is ${what}: write ${example}`;
}
