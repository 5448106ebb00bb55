// This file formats the messages of a Raft that a student wrote, for the page and the terminal.
import type { MessageRecord } from "../common/scene/scene.ts";

/** Longer values are shortened, because a student may add a field of any size to a message. */
const MAX_VALUE_COLUMNS = 60;

export type Mark = readonly [mark: "repeated" | "late", why: string];

export function marksOf(message: MessageRecord): Mark[] {
  return (["repeated", "late"] as const).flatMap((mark): Mark[] => {
    const why = message[mark];
    return why === undefined ? [] : [[mark, why]];
  });
}

/** Returns the fields of a message, such as `term 1` and `voteGranted true`. */
export function fieldTexts({ term, fields, entries }: MessageRecord): string[] {
  const texts = Object.entries(fields).map(([name, value]) => {
    const text = String(value);
    if (name === "entries" && text === "[]") return "no entries";
    if (name === "entries" && entries !== undefined) return spanText(...entries);
    const last = name === "snapshot" ? /"lastIncludedIndex":(\d+)/.exec(text)?.[1] : undefined;
    if (last !== undefined) return `snapshot up to entry ${last}`;
    return `${name} ${text.slice(0, MAX_VALUE_COLUMNS)}${text[MAX_VALUE_COLUMNS] ? "…" : ""}`;
  });
  return [`term ${term}`, ...texts];
}

export function spanText(first: number, last: number): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}
