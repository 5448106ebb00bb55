import { invalid } from "../../common/errors.ts";
import { kindOf } from "../shown-values.ts";
import type { LogRecord } from "../record.ts";

/**
 * Returns the `value` of a record, of a job, or of a change that `view.watch()` yields. The
 * result's type excludes `null`.
 * @throws LogError INVALID_ARGUMENT if the value is `null`, as in a tombstone
 */
export function requireValue<V>(record: Pick<LogRecord<V>, "offset" | "value">): V {
  checkIsRecord("requireValue", record, "value");
  if (record.value !== null) return record.value;
  throw invalid(
    `the record at offset ${record.offset} has no value: it is a tombstone, or decodes to null`,
    "if the log may have such records, test record.value === null first",
  );
}

/**
 * Returns the `key` of a record, of a job, or of a change that `view.watch()` yields, as a string.
 * @throws LogError INVALID_ARGUMENT if there is no key, or if its bytes are not UTF-8
 */
export function requireKey(record: Pick<LogRecord, "offset" | "key">): string {
  checkIsRecord("requireKey", record, "key");
  if (typeof record.key === "string") return record.key;
  const fault = record.key === null ? "has no key" : "has a key that is not UTF-8";
  throw invalid(
    `the record at offset ${record.offset} ${fault}`,
    'if the log may have such records, test typeof record.key === "string" first',
  );
}

function checkIsRecord(call: string, given: unknown, field: "key" | "value"): void {
  const fields: object = Object(given);
  if ("offset" in fields && field in fields) return;
  throw invalid(
    `the argument of ${call}() is ${kindOf(given)}, not a record`,
    `give the whole record that the loop or the handler has received: ${call}(record)`,
  );
}
