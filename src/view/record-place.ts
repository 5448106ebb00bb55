import { readFromIn } from "../wire/read-from.ts";

/**
 * One end of a range of records, given as an offset or as a time. A time means the first record at
 * or after that time.
 */
export type Bound = { readonly from: number } | { readonly time: number };

/** Where a page of records is: it begins at an offset or a time, or it ends before an offset. */
export type Place = Bound | { readonly before: number };

/**
 * Reads an offset, or a time as the page shows it. A time without a zone is in UTC, like those in
 * the rows. Returns undefined if the text is neither.
 */
export function boundIn(input: string): Bound | undefined {
  const text = input.trim();
  const [, day, clock = "00:00", zone = "Z"] =
    /^@?(\d{4}-\d\d-\d\d)(?:[ T]([\d:.]+) ?(Z|[+-]\d\d:\d\d)?)?$/.exec(text) ?? [];
  if (day === undefined && !/^@?\d+$/.test(text)) return undefined;
  const from = readFromIn(day === undefined ? text : `@${day}T${clock}${zone}`);
  if (typeof from !== "object" || "last" in from) return undefined;
  return "offset" in from ? { from: from.offset } : { time: from.timestamp };
}
