import { InvalidValue, parseInteger } from "../../runtime/config/quantity.ts";
import { invalidValue } from "../failure.ts";
import { type ReadFrom, readFromIn } from "../../wire/read-from.ts";

/** Where a read ends. At least one of the fields is set. */
export interface ReadUntil {
  readonly offset?: number;
  readonly timestamp?: number;
}

/** Reads the offset in a condition on a key, or `none`. @throws InvalidValue */
export function parseKeyOffset(text: string): number | null {
  if (text === "none") return null;
  if (/^\s*\d+\s*$/.test(text)) return parseInteger(text);
  throw new InvalidValue(`"${text}" is not a whole number; for a key without records, write none`);
}

/** Reads an offset or `@time`. @throws Failure */
export function parseUntil(flag: string, text: string): ReadUntil {
  const until = parseFrom(flag, text);
  if (typeof until === "object" && !("last" in until)) return until;
  throw invalidValue(
    flag,
    `"${text}" is neither an offset nor a time`,
    "such as 1000, or @2026-01-31",
  );
}

/** Reads `start`, `end`, `N`, `-N`, `@time`. @throws Failure */
export function parseFrom(flag: string, text: string): ReadFrom {
  const from = readFromIn(text);
  if (from !== undefined) return from;
  throw invalidValue(
    flag,
    `"${text}" is not a valid position`,
    "start, end, an offset, -N for the last N, or @time: @2026-01-31T12:00:00Z",
  );
}
