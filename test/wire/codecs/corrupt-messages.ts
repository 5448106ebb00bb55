import type { MethodDefinition } from "@grpc/grpc-js";
import * as fc from "fast-check";
import { checkNumbers } from "../../../src/wire/method.ts";

/** Valid messages with a few bytes changed, cut off or added. */
export function mangled(encoded: fc.Arbitrary<Buffer>): fc.Arbitrary<Buffer> {
  const change = fc.tuple(fc.nat(), fc.nat(255));
  return fc
    .tuple(encoded, fc.array(change, { maxLength: 3 }), fc.nat(3), fc.uint8Array({ maxLength: 4 }))
    .map(([bytes, changes, cut, more]) => {
      const copy = Buffer.from(bytes);
      for (const [at, value] of changes) if (copy.length > 0) copy[at % copy.length] = value;
      return Buffer.concat([copy.subarray(0, Math.max(0, copy.length - cut)), more]);
    });
}

/** What protobufjs makes of the bytes, numbers checked; undefined where it refuses them. */
export function stockAnswer(decode: (bytes: Buffer) => object, bytes: Buffer): object | undefined {
  try {
    const message = decode(bytes);
    checkNumbers(message);
    return message;
  } catch {
    return undefined;
  }
}

/** Returns the bytes as protobufjs writes the same message, which is without default values. */
export function withoutDefaults(
  call: MethodDefinition<object, object>,
  side: "request" | "response",
  bytes: Buffer,
): Buffer {
  return call[`${side}Serialize`](call[`${side}Deserialize`](bytes));
}
