// A header takes as little as two bytes in a batch, and far more once it is decoded.
import { LogError } from "../../common/errors.ts";
import { MAX_RECORD_HEADERS } from "../../common/limits.ts";

/** The memory of a decoded header besides its bytes: an object, a string and a view. */
const HEADER_OBJECT_BYTES = 160;

/** Returns the memory that the decoded headers of a record take besides their bytes. */
export function headerMemoryOf({ headers }: { readonly headers: readonly unknown[] }): number {
  return headers.length * HEADER_OBJECT_BYTES;
}

/** @param which names the record, such as `line 3` */
export function tooManyHeaders(which: string): LogError {
  return new LogError("RECORD_TOO_LARGE", `${which} has more than ${MAX_RECORD_HEADERS} headers`, {
    hint: "put such data into the value",
  });
}
