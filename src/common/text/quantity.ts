import { isWildcardAddress, portOf } from "../address.ts";
import { urlProblem } from "../url-as-path.ts";

const DURATION_UNITS_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/**
 * Matches a number and a unit, such as `30s` or `30 seconds`. Every unit except `ms` is identified
 * by its first letter.
 */
const DURATION_PART = /(\d+(?:\.\d+)?) *(ms|sec(?:ond)?s?|min(?:ute)?s?|hours?|days?|[smhd]) */gy;
const LONG_UNITS = ["d", "h", "m", "s"] as const;

const SIZE_UNITS: Readonly<Record<string, number>> = {
  B: 1,
  kB: 1e3,
  KB: 1e3,
  MB: 1e6,
  GB: 1e9,
  TB: 1e12,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  TiB: 2 ** 40,
};

/**
 * The error for a text that is not a valid value. Its message is printed after the name of the
 * setting.
 */
export class InvalidValue extends Error {
  override readonly name = "InvalidValue";
}

/** Quotes a value for an error message, shortened and on one line. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}

/**
 * Parses a duration such as `250ms`, `5s`, `1m30s` or `7d` into milliseconds. A number without a
 * unit is rejected unless `bareUnit` supplies the unit.
 * @throws InvalidValue
 */
export function parseDurationMs(text: string, bareUnit?: "ms"): number {
  const trimmed = text.trim();
  if (bareUnit === "ms" && /^\d+$/.test(trimmed)) return safe(Number(trimmed), text);

  const parts = [...trimmed.matchAll(DURATION_PART)];
  if (parts.length === 0 || parts.map((part) => part[0]).join("") !== trimmed) {
    throw new InvalidValue(`${quoted(text)} is not a duration such as 250ms, 5s, 1m30s or 7d`);
  }

  let totalMs = 0;
  for (const [, count = "", word = ""] of parts) {
    const unit = (word === "ms" ? word : word[0]) as keyof typeof DURATION_UNITS_MS;
    totalMs += Number(count) * DURATION_UNITS_MS[unit];
  }
  return safe(Math.round(totalMs), text);
}

/**
 * Parses a size such as `8MiB`, `64KiB` or `1GB`, or a plain number of bytes.
 * @throws InvalidValue
 */
export function parseSizeBytes(text: string): number {
  const [, count = "", unit = "B"] = /^(\d+(?:\.\d+)?)\s*([A-Za-z]+)?$/.exec(text.trim()) ?? [];
  const [, prefix = "", binary] = /^([kmgt])(i)?b?$/i.exec(unit) ?? [];
  const letter = prefix.toUpperCase();
  // Kubernetes writes `Mi` for `MiB`, so both are accepted.
  const name = binary === undefined ? unit : `${letter}iB`;
  if (count !== "" && Object.hasOwn(SIZE_UNITS, name)) {
    return safe(Math.round(Number(count) * (SIZE_UNITS[name] ?? 1)), text);
  }

  const choice =
    letter === "" ? "" : `: write ${letter}iB (powers of 1024) or ${letter}B (of 1000)`;
  throw new InvalidValue(`${quoted(text)} is not a size such as 65536, 64KiB or 8MiB${choice}`);
}

/**
 * Parses a whole number. Only digits are allowed, so `-1`, `1e3` and `0x10` are rejected.
 * @throws InvalidValue
 */
export function parseInteger(text: string): number {
  if (!/^\d+$/.test(text.trim())) throw new InvalidValue(`${quoted(text)} is not a whole number`);
  return safe(Number(text), text);
}

/**
 * Parses a fraction between 0 and 1, such as `0.5`. Only digits and a point are allowed.
 * @throws InvalidValue
 */
export function parseRatio(text: string): number {
  const value = Number(text);
  if (!/^(?:\d+|\d*\.\d+)$/.test(text.trim()) || value > 1) {
    throw new InvalidValue(`${quoted(text)} is not a share between 0 and 1, such as 0.5`);
  }
  return value;
}

/** @throws InvalidValue */
export function parseSwitch(text: string): boolean {
  if (/^(true|yes|on|1)$/i.test(text.trim())) return true;
  if (/^(false|no|off|0)$/i.test(text.trim())) return false;
  throw new InvalidValue(`${quoted(text)} is neither true nor false`);
}

/**
 * Parses one of the `known` values. The order in a list does not matter, so `delete,compact` means
 * `compact,delete`.
 * @throws InvalidValue
 */
export function parseChoice<Known extends string>(known: readonly Known[], text: string): Known {
  const words = text.split(",").map((word) => word.trim().toLowerCase());
  const sorted = words.toSorted().join(",");
  const found = known.find((one) => one.toLowerCase() === sorted);
  if (found === undefined) {
    throw new InvalidValue(`${quoted(text)} is none of ${known.join(" | ")}`);
  }
  return found;
}

/** Formats a duration exactly, in the largest unit that divides it: `90s`, `1500ms`, `7d`. */
export function formatDuration(ms: number): string {
  for (const unit of LONG_UNITS) {
    const unitMs = DURATION_UNITS_MS[unit];
    if (ms >= unitMs && ms % unitMs === 0) return `${ms / unitMs}${unit}`;
  }
  return `${ms}ms`;
}

/** Formats a size exactly, in the largest binary unit that divides it: `8MiB`, `100B`. */
export function formatSize(bytes: number): string {
  for (const unit of ["GiB", "MiB", "KiB"]) {
    const unitBytes = SIZE_UNITS[unit] ?? 1;
    if (bytes >= unitBytes && bytes % unitBytes === 0) return `${bytes / unitBytes}${unit}`;
  }
  return `${bytes}B`;
}

function safe(value: number, text: string): number {
  if (!Number.isSafeInteger(value)) throw new InvalidValue(`${quoted(text)} is too large`);
  return value;
}

/** Checks the path of a file or directory. @throws InvalidValue */
export function parsePath(text: string): string {
  const problem = urlProblem(text);
  if (problem !== undefined) throw new InvalidValue(problem);
  return text;
}

/**
 * Checks the location of the remote storage, which is a folder or a bucket.
 * @throws InvalidValue
 */
export function parseStoreLocation(text: string): string {
  const problem = text.startsWith("s3://") ? undefined : urlProblem(text);
  if (problem !== undefined) throw new InvalidValue(`${problem}, or s3://bucket/prefix`);
  return text;
}

/** Checks the name of a node. @throws InvalidValue */
export function parseName(text: string): string {
  if (/^[A-Za-z][A-Za-z0-9-]{0,31}$/.test(text)) return text;
  throw new InvalidValue(
    `${quoted(text)} is not a name such as n1: a letter, then letters and digits`,
  );
}

/** Checks `host:port` or `[v6]:port`; port 0 asks for a free one. @throws InvalidValue */
export function parseAddress(text: string): string {
  const match = /^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/.exec(text.trim());
  if (match === null || Number(match[2]) > 65_535) {
    throw new InvalidValue(`${quoted(text)} is not an address such as 127.0.0.1:7101`);
  }
  return text.trim();
}

/**
 * Returns whether others can connect to the address, which needs a specific host and a fixed port.
 */
export function isReachable(address: string): boolean {
  return portOf(address) !== 0 && !isWildcardAddress(address);
}

/** Reads `n1=127.0.0.1:7201,n2=127.0.0.1:7202`. @throws InvalidValue */
export function parseAddressList(text: string): Readonly<Record<string, string>> {
  const pairs: Record<string, string> = {};
  for (const item of text.split(",")) {
    const [name = "", address = "", ...rest] = item.split("=").map((part) => part.trim());
    if (name === "" || address === "" || rest.length > 0 || name === "__proto__") {
      throw new InvalidValue(`${quoted(item)} is not a pair such as n1=127.0.0.1:7201`);
    }
    if (Object.hasOwn(pairs, name)) throw new InvalidValue(`${quoted(name)} is there twice`);
    pairs[name] = address;
  }
  return pairs;
}

/**
 * Formats a setting as the value of a flag. A map of addresses gets the form that {@link
 * parseAddressList} reads.
 */
export function settingText(value: string | Readonly<Record<string, string>>): string {
  if (typeof value === "string") return value;
  return Object.entries(value)
    .map(([name, address]) => `${name}=${address}`)
    .join(",");
}

/** Formats a duration in the largest unit that fits, rounded: `7d`, `3.5h`, `40ms`. */
export function ageText(ms: number): string {
  for (const unit of LONG_UNITS) {
    const unitMs = DURATION_UNITS_MS[unit];
    if (ms >= unitMs) return `${Number((ms / unitMs).toFixed(1))}${unit}`;
  }
  return `${Math.round(ms)}ms`;
}
