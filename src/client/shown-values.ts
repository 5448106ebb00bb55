import { classOf, isDate } from "../common/realms.ts";

/** Describes a value for an error message: `undefined`, `42`, `a string`, `an Array`. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null || typeof value === "number") return String(value);
  const kind = typeof value === "object" ? classOf(value) : typeof value;
  return `${/^[aeio]/i.test(kind) ? "an" : "a"} ${kind}`;
}

const MAX_SHOWN_LENGTH = 40;

/**
 * Describes an invalid option for an error message, so that `"2"` does not look like the number 2.
 * Do not use it for the keys and values of records, which may be secret.
 */
export function shownOption(value: unknown): string {
  if (typeof value === "bigint") return `the bigint ${value}n`;
  if (typeof value === "boolean") return String(value);
  if (isDate(value) && Number.isNaN(value.getTime())) return "an invalid Date";
  if (typeof value !== "string") return kindOf(value);
  const isLong = value.length > MAX_SHOWN_LENGTH;
  return `the string ${JSON.stringify(isLong ? `${value.slice(0, MAX_SHOWN_LENGTH)}…` : value)}`;
}
