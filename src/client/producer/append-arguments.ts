import { invalid } from "../../common/errors.ts";
import { classOf, isBytes, isDate } from "../../common/realms.ts";

// These checks are for callers in plain JavaScript, where no compiler finds an argument that has
// the wrong type or position.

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

function isObject(value: unknown): boolean {
  return typeof value === "object" && value !== null;
}

/** @throws LogError INVALID_ARGUMENT */
export function checkProducerOptions(options: {
  readonly name?: unknown;
  readonly codec?: { readonly encode: unknown } | undefined;
}): void {
  const example = 'client.producer({ name: "importer" })';
  if (!isObject(options)) {
    throw invalid(`the options of the producer are ${kindOf(options)}`, example);
  }

  const { name, codec } = options;
  if (name !== undefined && typeof name !== "string") {
    throw invalid(`the name of the producer is ${kindOf(name)}, not a string`, example);
  }
  checkCodec(codec ?? undefined, "encode");
}

/** Without this check, every record would seem to be at fault, and a reader might skip them all. */
export function checkCodec(codec: unknown, needed: "encode" | "decode"): void {
  const functions = codec as Readonly<Record<string, unknown>> | null | undefined;
  if (functions === undefined || typeof functions?.[needed] === "function") return;
  throw invalid(
    `the codec is ${kindOf(codec)} without ${needed === "encode" ? "an" : "a"} ${needed} function`,
    "give codecs.json() with its parentheses, codecs.text, or your own { encode, decode }",
  );
}

/** @throws LogError INVALID_ARGUMENT */
export function checkAppendOptions(options: unknown): void {
  const example = "append({ key, value, headers }, { sequence, expect, signal, timeoutMs })";
  if (!isObject(options) || isBytes(options)) {
    throw invalid(`the options of the append are ${kindOf(options)}`, example);
  }

  const { key, value, headers, signal } = options as Record<string, unknown>;
  if ((key ?? value ?? headers) !== undefined) {
    throw invalid("key, value and headers belong to the record, not to the options", example);
  }
  if (signal !== undefined && !("aborted" in Object(signal))) {
    throw invalid(`the signal is ${kindOf(signal)}`, "give an AbortSignal: controller.signal");
  }
}

/** @throws LogError INVALID_ARGUMENT if an argument that has no default is missing */
export function checkIsGiven(what: string, value: unknown, hint: string): void {
  if (value === undefined || value === null) throw invalid(`${what} is ${value}`, hint);
}

/** @throws LogError INVALID_ARGUMENT if a seek is called without a position */
export function checkSeekIsGiven(from: unknown): void {
  checkIsGiven("the new position", from, 'give "start", "end", { offset } or { timestamp }');
}

/** The name that warnings use for the appends of a view. */
export const CHANGE_CALL = "put() or del()";
