import { invalid } from "../../common/errors.ts";
import { isBytes } from "../../common/realms.ts";
import { kindOf } from "../shown-values.ts";

// These checks are for callers in plain JavaScript, where no compiler finds an argument that has
// the wrong type or position.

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
