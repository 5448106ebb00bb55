// A named producer skips as many records as the log has under its name. That is right only if the
// input is the same as before, so a skipped record is compared with the stored one.
import { invalid, type LogError } from "../../common/errors.ts";

interface Content {
  readonly key?: string | Uint8Array | null | undefined;
  readonly value?: string | Uint8Array | null | undefined;
}

/** Headers are left out, because a delay gives each run another one. */
export function hasSameContent(one: Content, other: Content): boolean {
  return areEqual(one.key, other.key) && areEqual(one.value, other.value);
}

function areEqual(one: Content["key"] = null, other: Content["key"] = null): boolean {
  if (one === null || other === null) return one === other;
  return Buffer.from(one).equals(Buffer.from(other));
}

/** @param why what shows that the input is another one */
export function otherInput(name: string, why: string): LogError {
  return invalid(
    `the producer name ${JSON.stringify(name)} belongs to another input: ${why}`,
    "a name stands for one file or one request, so give each its own name, or none",
  );
}
