import { InvalidValue, parseInteger } from "../../common/text/quantity.ts";
import { type ReadFrom, readFromIn, type ReadUntil } from "../../wire/read-from.ts";
import { readTime, TIME_EXAMPLES } from "../arguments/time.ts";
import { invalidValue } from "../failure.ts";

/** Reads the offset in a condition on a key, or `none`. @throws InvalidValue */
export function parseKeyOffset(text: string): number | null {
  if (text === "none") return null;
  if (/^\s*\d+\s*$/.test(text)) return parseInteger(text);
  throw new InvalidValue(`"${text}" is not a whole number; for a key without records, write none`);
}

/** Reads an offset or a time. @throws Failure */
export function parseUntil(flag: string, text: string): ReadUntil {
  const until = positionIn(flag, text);
  if (typeof until === "object" && !("last" in until)) return until;
  throw invalidValue(
    flag,
    `"${text}" is neither an offset nor a time`,
    `such as 1000, ${TIME_EXAMPLES}`,
  );
}

/** Reads `start`, `end`, `N`, `-N` or a time. @throws Failure */
export function parseFrom(flag: string, text: string): ReadFrom {
  const from = positionIn(flag, text);
  if (from !== undefined) return from;
  throw invalidValue(
    flag,
    `"${text}" is not a valid position`,
    `start, end, an offset, -N for the last N records, or a time: ${TIME_EXAMPLES}`,
  );
}

function positionIn(flag: string, text: string): ReadFrom | undefined {
  try {
    const timestamp = readTime(flag, text);
    return timestamp === undefined ? readFromIn(text) : { timestamp };
  } catch (thrown) {
    throw thrown instanceof InvalidValue ? invalidValue(flag, thrown.message) : thrown;
  }
}

/** Returns a parser for the flag or argument `what`, whose value is an offset or a time. */
export function offsetOrTime(what: string): (text: string) => ReadUntil {
  return (text) => {
    const timestamp = readTime(what, text);
    if (timestamp !== undefined) return { timestamp };
    if (!/^@|[a-z] /.test(text)) return { offset: parseInteger(text) };
    throw new InvalidValue(`"${text}" is not a time: write ${TIME_EXAMPLES}`);
  };
}
