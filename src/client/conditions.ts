import type { LogError } from "../common/errors.ts";
import type { AppendRequest } from "../wire/messages/log-messages.ts";
import { invalid, kindOf } from "./append-arguments.ts";
import { changed } from "./binding.ts";
import type { Mistakes, Names } from "./mistakes.ts";

/** What must be true of the log for an append to be written. */
export interface AppendExpectation {
  /** The first record gets this offset: nobody else has appended since. */
  readonly nextOffset?: number | undefined;
  /**
   * The newest record of the key has this offset: nobody else has changed its value since. Of a
   * batch, the key of the first record. `null`: there is no such key, or it is deleted. The log
   * must be compacted by key.
   */
  readonly lastKeyOffset?: number | null | undefined;
}

/**
 * Every call that writes takes these. It writes only if they hold; otherwise it fails with
 * `EXPECTATION_FAILED`, and the error has the `actualOffset`.
 */
export interface ConditionOptions {
  /** Later appends of the same producer wait for the outcome. */
  readonly expect?: AppendExpectation | undefined;
  /**
   * Compare and set: short for `expect: { lastKeyOffset }`, so `null` means that there is no such
   * key. For a record without a key it is short for `expect: { nextOffset }`.
   */
  readonly ifOffset?: number | null | undefined;
}

export const CONDITION_OPTIONS: Names<ConditionOptions> = { expect: "opaque", ifOffset: true };

const EXAMPLE = "expect: { nextOffset } or expect: { lastKeyOffset }";

/**
 * The condition in the options, if there is one. It is a copy, because the caller may change its
 * object before the append is sent.
 * @param first the first record of the append
 * @throws LogError INVALID_ARGUMENT
 */
export function conditionIn(
  call: string,
  options: ConditionOptions,
  first: unknown,
  mistakes: Mistakes | undefined,
): AppendExpectation | undefined {
  const { expect, ifOffset } = options;
  if ((expect === undefined || expect === null) && !("ifOffset" in options)) return undefined;
  const condition = checkedExpectation(expect ?? {});
  if (ifOffset !== undefined) {
    const hasKey = ((first as { readonly key?: unknown } | undefined)?.key ?? null) !== null;
    const name = hasKey || ifOffset === null ? "lastKeyOffset" : "nextOffset";
    if (ifOffset !== null) checkOffset("ifOffset", ifOffset);
    if (condition[name] !== undefined && condition[name] !== ifOffset)
      throw invalid(`ifOffset and expect.${name} differ`, "they mean the same: give one of them");
    return { ...condition, [name]: ifOffset };
  }
  if (condition.nextOffset !== undefined || condition.lastKeyOffset !== undefined) return condition;
  const name = expect === undefined || expect === null ? "ifOffset" : "expect";
  mistakes?.report(call, `empty ${name}`, () => withoutCondition(name));
  return undefined;
}

function withoutCondition(name: "expect" | "ifOffset"): string {
  const right = name === "expect" ? "expect: { lastKeyOffset: null }" : "ifOffset: null";
  return (
    `writes without a condition, because "${name}" has no offset. For a key that must not exist, ` +
    `write ${right}, as in entry?.offset ?? null. To write in any case, leave "${name}" out.`
  );
}

function checkedExpectation(expect: AppendExpectation): AppendExpectation {
  if (typeof expect !== "object") throw invalid(`expect is ${kindOf(expect)}`, EXAMPLE);
  for (const [name, offset] of Object.entries(expect) as [string, unknown][]) {
    if (name !== "nextOffset" && name !== "lastKeyOffset")
      throw invalid(`there is no condition "${name}"`, EXAMPLE);
    if (offset === undefined || (offset === null && name === "lastKeyOffset")) continue;
    checkOffset(`expect.${name}`, offset);
  }
  return { ...expect };
}

function checkOffset(name: string, offset: unknown): void {
  if (Number.isSafeInteger(offset) && (offset as number) >= 0) return;
  throw invalid(
    `${name} is ${kindOf(offset)}`,
    "give an offset: client.offsets() has the next one as highWatermark",
  );
}

/** The refusal of an append with a next step, which a stream of appends does not carry. */
export function withConditionHint(
  error: LogError,
  expect: AppendExpectation | undefined,
): LogError {
  const isAboutKey = error.code === "INVALID_ARGUMENT" && expect?.lastKeyOffset !== undefined;
  if (!isAboutKey || error.hint !== undefined) return error;
  return changed(error, error.message, {
    hint:
      "ifOffset and expect.lastKeyOffset need a record with a key, in a log that is compacted " +
      "by key; expect: { nextOffset } works in every log",
  });
}

/** The fields of a request that carry the condition. */
export function wireCondition(
  expect: AppendExpectation | undefined,
): Pick<AppendRequest, "expectNextOffset" | "expectLastKeyOffset" | "expectNoKey"> {
  return {
    expectNextOffset: expect?.nextOffset,
    expectLastKeyOffset: expect?.lastKeyOffset ?? undefined,
    expectNoKey: expect?.lastKeyOffset === null ? true : undefined,
  };
}
