import { MAX_STORED_NUMBER } from "./limits.ts";

/** A parsed JSON object whose fields are not checked yet. */
export type JsonFields = Readonly<Record<string, unknown>>;

export function isPlainObject(value: unknown): value is JsonFields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Whether `value` is a non-negative integer that is small enough to be counted up safely. */
export function isCount(value: unknown): value is number {
  return (
    typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= MAX_STORED_NUMBER
  );
}

export function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}
