import { copyError, invalid, type LogError } from "../../common/errors.ts";
import type { AppendRequest } from "../../wire/messages/log-messages.ts";
import { hasOtherKeys, severalKeys } from "../../wire/records/key-condition.ts";
import { kindOf } from "../shown-values.ts";
import type { Names } from "../usage-checks.ts";
import type { AppendInput } from "../record.ts";

/** What must be true of the log for an append to be written. */
export interface AppendExpectation {
  /**
   * The first record must get this offset, which proves that nobody else has appended meanwhile.
   */
  readonly nextOffset?: number;
  /**
   * The newest record of the key must have this offset, which proves that nobody else has changed
   * the key meanwhile. In a batch, only the key of the first record is checked. `null` requires
   * that the key does not exist or is deleted, and that the batch has no other key. The log needs
   * `key.index`, or compaction.
   */
  readonly lastKeyOffset?: number | null;
}

/**
 * Conditions that every writing call accepts. If a condition does not hold, the call writes nothing
 * and fails with `EXPECTATION_FAILED`, and the error has the `actualOffset`.
 */
export interface ConditionOptions {
  /**
   * The condition for the append. It is checked after all earlier appends of the same producer,
   * even those that are not yet acknowledged. `undefined` is refused: leave the option out.
   */
  readonly expect?: AppendExpectation;
  /**
   * Compare and set. This is short for `expect: { lastKeyOffset }`, so `null` requires that the key
   * does not exist. For a record without a key, it is short for `expect: { nextOffset }`.
   * `undefined` is refused: write `entry?.offset ?? null`, or leave the option out.
   */
  readonly ifOffset?: number | null;
}

export const CONDITION_OPTIONS: Names<ConditionOptions> = { expect: "opaque", ifOffset: true };

const EXAMPLE = "expect: { nextOffset } or expect: { lastKeyOffset }";

/**
 * Returns the condition in the options, if there is one. The result is a copy, because the caller
 * may change its object before the append is sent.
 * @param inputs the records of the append, which must be valid if there are several
 * @throws LogError INVALID_ARGUMENT
 */
export function conditionIn(
  options: ConditionOptions,
  inputs: readonly unknown[],
): AppendExpectation | undefined {
  const condition = givenCondition(options, inputs[0]);
  if (condition?.lastKeyOffset === null && hasOtherKeys(inputs as readonly AppendInput[])) {
    throw severalKeys();
  }
  return condition;
}

function givenCondition(options: ConditionOptions, first: unknown): AppendExpectation | undefined {
  const { expect, ifOffset } = options;
  if (!("expect" in options || "ifOffset" in options)) return undefined;
  if ((expect ?? null) === null && !("ifOffset" in options)) {
    throw invalid(
      `the condition expect is ${kindOf(expect)}`,
      "for a key that may not exist, write ifOffset: entry?.offset ?? null; " +
        "to write without a condition, leave expect out",
    );
  }

  const condition = checkedExpectation(expect ?? {});
  if ("ifOffset" in options) {
    if (ifOffset === undefined) throw withoutOffset("ifOffset");
    const hasKey = ((first as { readonly key?: unknown } | undefined)?.key ?? null) !== null;
    const name = hasKey || ifOffset === null ? "lastKeyOffset" : "nextOffset";
    if (ifOffset !== null) checkOffset("ifOffset", ifOffset);
    if (condition[name] !== undefined && condition[name] !== ifOffset) {
      throw invalid(`ifOffset and expect.${name} differ`, "they mean the same: give one of them");
    }
    return { ...condition, [name]: ifOffset };
  }

  if (Object.keys(condition).length === 0) throw invalid("expect has no condition", EXAMPLE);
  return condition;
}

/** A missing entry has no offset. If that meant "no condition", every writer would win. */
function withoutOffset(name: string): LogError {
  const forNewKey =
    name === "nextOffset"
      ? ""
      : `for a key that may not exist, write ${name}: entry?.offset ?? null; `;
  return invalid(
    `the condition ${name} is undefined`,
    `${forNewKey}to write without this condition, leave ${name} out`,
  );
}

function checkedExpectation(expect: AppendExpectation): AppendExpectation {
  if (typeof expect !== "object") throw invalid(`expect is ${kindOf(expect)}`, EXAMPLE);
  for (const [name, offset] of Object.entries(expect) as [string, unknown][]) {
    if (name !== "nextOffset" && name !== "lastKeyOffset") {
      throw invalid(`there is no condition "${name}"`, EXAMPLE);
    }
    if (offset === undefined) throw withoutOffset(name);
    if (offset === null && name === "lastKeyOffset") continue;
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

/** Adds the library's other kind of condition to the hint of a refused condition on a key. */
export function withConditionHint(
  error: LogError,
  expect: AppendExpectation | undefined,
): LogError {
  const isAboutKey = error.code === "INVALID_ARGUMENT" && expect?.lastKeyOffset !== undefined;
  if (!isAboutKey) return error;

  const otherWay = "the condition expect: { nextOffset } works in every partition";
  return copyError(error, { hint: error.hint ? `${error.hint}; ${otherWay}` : otherWay });
}

/** Converts a condition to the fields of a request. */
export function wireCondition(
  expect: AppendExpectation | undefined,
): Pick<AppendRequest, "expectNextOffset" | "expectLastKeyOffset" | "expectNoKey"> {
  return {
    expectNextOffset: expect?.nextOffset,
    expectLastKeyOffset: expect?.lastKeyOffset ?? undefined,
    expectNoKey: expect?.lastKeyOffset === null ? true : undefined,
  };
}
