import { isDeepStrictEqual } from "node:util";
import { expect } from "vitest";

/**
 * Vitest takes seconds to compare a megabyte, so Node recognizes equal bytes first. If they differ,
 * Vitest still decides and explains.
 */
function areEqualBytes(one: unknown, other: unknown): true | undefined {
  return (ArrayBuffer.isView(one) && isDeepStrictEqual(one, other)) || undefined;
}

expect.addEqualityTesters([areEqualBytes]);
