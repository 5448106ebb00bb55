import { invalid } from "../common/errors.ts";
import { isPromise } from "../common/realms.ts";
import { lostFields } from "../wire/input/place-fields.ts";
import type { Appendable } from "./record.ts";
import { kindOf } from "./shown-values.ts";

const RECORD_FIELDS: ReadonlySet<string> = new Set(["key", "value", "headers", "createTime"]);

/**
 * Returns the records that the handler of a queue or a group has returned. Without a source, a
 * handler may return whatever its last call did, so only an array of records counts.
 * @throws LogError INVALID_ARGUMENT
 */
export function resultsIn(returned: unknown, hasSource: boolean): readonly Appendable<unknown>[] {
  if (Array.isArray(returned)) return hasSource || returned.every(isRecord) ? returned : [];
  if (!hasSource || returned === undefined || returned === null) return [];

  throw invalid(
    `the handler returned ${kindOf(returned)}, not an array of records`,
    "return [{ key, value }] to append results, or return nothing",
  );
}

/**
 * An array of promises, as `records.map(async …)` returns it, is work that has not ended. This
 * waits for all of them, even if one rejects, so that the next handler never runs beside them.
 */
export function awaitReturned(returned: unknown): unknown {
  if (!Array.isArray(returned) || !returned.some(isPromise)) return returned;
  return Promise.allSettled(returned).then(() => Promise.all(returned));
}

/**
 * Rows and the entries of `Promise.allSettled` can have a `value` too, but their other fields show
 * that they are not records.
 */
function isRecord(item: unknown): boolean {
  const fields: object = Object(item);
  const others = Object.keys(fields).filter((name) => !RECORD_FIELDS.has(name));
  return "value" in fields && lostFields(others, false, undefined).length === 0;
}
