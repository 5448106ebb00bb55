// A named producer skips as many records as the log has under its name. That is right only if the
// input is the same as before, so a skipped record is compared with the stored one.
import { invalid, type LogError } from "../../common/errors.ts";
import { withoutMark, withoutReturn } from "./input-encoding.ts";

interface Content {
  readonly key?: string | Uint8Array | null | undefined;
  readonly value?: string | Uint8Array | null | undefined;
}

/** Headers are left out, because a delay gives each run another one. */
export function hasSameContent(one: Content, other: Content): boolean {
  return areEqual(one.key, other.key) && areEqual(one.value, other.value);
}

/** Up to 0.11.0, a line kept its byte order mark and its `\r`, which also hid a tombstone. */
function areEqual(one: Content["key"], other: Content["key"]): boolean {
  const plain = (given: Content["key"]) => withoutReturn(withoutMark(Buffer.from(given ?? "")));
  return plain(one).equals(plain(other));
}

/** @param why what shows that the input is another one */
export function otherInput(name: string, why: string): LogError {
  return invalid(
    `the producer name ${JSON.stringify(name)} belongs to another input: ${why}`,
    "a name stands for one file or one request, so give each its own name, or none",
  );
}
