import type { MethodDefinition } from "@grpc/grpc-js";
import { LogError } from "../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../common/limits.ts";

/** A call of a service. A handler receives a checked message, or the error that it has. */
export interface Method<Request, Response>
  extends Omit<MethodDefinition<Request, Response>, "requestDeserialize"> {
  readonly requestDeserialize: (bytes: Buffer) => Received<Request>;
}

/** The definition of a call, with checks of every received message. */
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

/** Numbers that are never counted up: they may be as large as JavaScript can represent exactly. */
const NOT_COUNTED: ReadonlySet<string> = new Set([
  "producerId",
  "holder",
  "retentionBytes",
  "localRetentionBytes",
  "snapshotMaxRecordBytes",
]);

/**
 * What a handler receives: the message, or the reason why its bytes are invalid. A deserialiser
 * must not throw: grpc-js would answer INTERNAL, as if the error were the server's.
 */
export type Received<T> = T | LogError;

/** Makes a deserialiser, which must not throw, of one that may. */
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
 * Checks all numbers of a message, of nested messages and of lists. Each must be a non-negative
 * integer that can still be counted up; any other was rounded when it was decoded, or is an attack.
 * @throws LogError INVALID_ARGUMENT naming the field
 */
export function checkNumbers(message: object): void {
  for (const field in message) check(message[field as keyof typeof message], field);
}

function check(value: unknown, field: string): void {
  if (typeof value === "number") {
    const max = NOT_COUNTED.has(field) ? Number.MAX_SAFE_INTEGER : MAX_RECEIVED_NUMBER;
    if (!Number.isInteger(value) || value < 0 || value > max)
      throw new LogError("INVALID_ARGUMENT", `${field} is beyond ${max}`);
  } else if (Array.isArray(value)) {
    for (const item of value) check(item, field);
  } else if (typeof value === "object" && value !== null && !(value instanceof Uint8Array)) {
    checkNumbers(value);
  }
}
