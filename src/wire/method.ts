import type { MethodDefinition } from "@grpc/grpc-js";
import { LogError } from "../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../common/limits.ts";
import { SETTINGS } from "../common/log-settings.ts";
import { isBytes } from "../common/realms.ts";
import { isCreateTime } from "./records/create-time.ts";

/** A call of a service. Its handler receives a checked message, or an error if that is invalid. */
export interface Method<Request, Response>
  extends Omit<MethodDefinition<Request, Response>, "requestDeserialize"> {
  readonly requestDeserialize: (bytes: Buffer) => Received<Request>;
}

/** Wraps the definition of a call so that every received message is checked. */
export function checked(method: MethodDefinition<object, object>): Method<object, object> {
  const { requestDeserialize, responseDeserialize } = method;
  return {
    ...method,
    requestDeserialize: receiving(requestDeserialize),
    responseDeserialize(bytes) {
      const message = responseDeserialize(bytes);
      checkNumbers(message);
      return message;
    },
  };
}

/** The fields that are never incremented, and so may be as large as the largest safe integer. */
const NOT_COUNTED: ReadonlySet<string> = new Set([
  "producerId",
  "holder",
  "toOffset",
  ...SETTINGS.flatMap((one) =>
    "range" in one && one.range[1] > MAX_RECEIVED_NUMBER ? one.name : [],
  ),
]);

/**
 * What a handler receives: the message, or the reason why its bytes are invalid. A deserialiser
 * must not throw: grpc-js would answer INTERNAL, as if the error were the server's.
 */
export type Received<T> = T | LogError;

/** Wraps a decoder that may throw as a deserialiser that returns the error instead. */
function receiving<T>(decode: (bytes: Buffer) => T): (bytes: Buffer) => Received<T> {
  return (bytes) => {
    try {
      const message = decode(bytes);
      checkNumbers(message as object);
      return message;
    } catch (thrown) {
      if (thrown instanceof LogError) return thrown;
      return new LogError("INVALID_ARGUMENT", "the message is not what the call's schema says", {
        cause: thrown,
      });
    }
  };
}

/**
 * Checks all numbers of a message, including those in nested messages and lists. Each must be a
 * non-negative integer that is small enough to be incremented. Any other number was rounded when it
 * was decoded, or is an attack. Only a producer's time may be negative.
 * @throws LogError INVALID_ARGUMENT naming the field
 */
export function checkNumbers(message: object): void {
  for (const field in message) check(message[field as keyof typeof message], field);
}

function check(value: unknown, field: string): void {
  if (typeof value === "number") {
    if (field === "createTime" && isCreateTime(value)) return;
    const max = NOT_COUNTED.has(field) ? Number.MAX_SAFE_INTEGER : MAX_RECEIVED_NUMBER;
    if (!Number.isInteger(value) || value < 0 || value > max) {
      throw new LogError("INVALID_ARGUMENT", `${field} is beyond ${max}`);
    }
  } else if (Array.isArray(value)) {
    for (const item of value) check(item, field);
  } else if (typeof value === "object" && value !== null && !isBytes(value)) {
    checkNumbers(value);
  }
}
