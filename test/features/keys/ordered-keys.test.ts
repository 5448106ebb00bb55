import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { OrderedKeys } from "../../../src/features/keys/compacted/ordered-keys.ts";
import { keyName } from "../../../src/wire/records/key-condition.ts";

/** Ordered keys beside a set of those that are known. */
function knownKeys() {
  const known = new Set<string>();
  const ordered = new OrderedKeys({
    get size() {
      return known.size;
    },
    get: (key) => known.has(keyName(key)) || undefined,
  });
  const add = (name: string) => {
    if (known.has(name)) return;
    known.add(name);
    ordered.add(Buffer.from(name, "latin1"));
  };
  const withPrefix = (prefix: string, maxKeys = Infinity) =>
    ordered.withPrefix(Buffer.from(prefix, "latin1"), maxKeys)?.map(keyName);
  return { known, ordered, add, withPrefix };
}

describe("ordered keys", () => {
  it("find all known keys of a prefix, of any bytes and any length", async () => {
    const name = fc.string({ unit: fc.constantFrom("\x00", "a", "b", "\xff"), maxLength: 4 });
    const change = fc.tuple(name, fc.constantFrom(0, 0, 200, 900, 5000), fc.nat(3));
    const property = fc.property(fc.array(change, { size: "large" }), name, (changes, last) => {
      const { known, add, withPrefix } = knownKeys();
      for (const [start, length, kind] of changes) {
        if (kind === 0) known.delete(start.padEnd(length, "."));
        else add(start.padEnd(length, "."));
      }
      for (let length = 0; length <= last.length; length++) {
        const prefix = last.slice(0, length);
        expect(new Set(withPrefix(prefix)?.filter((one) => known.has(one)))).toEqual(
          new Set([...known].filter((one) => one.startsWith(prefix))),
        );
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 25 });
  });

  it("give up if a prefix has too many keys", () => {
    const { add, withPrefix } = knownKeys();
    for (let at = 0; at < 2000; at++) add(`key ${at}`);
    expect(withPrefix("key 19", 111)).toHaveLength(111);
    expect(withPrefix("key 19", 110)).toBeUndefined();
    expect(withPrefix("", 111)).toBeUndefined();
  });

  it("take at most about twice their length in memory", () => {
    const { ordered, add } = knownKeys();
    for (let at = 0; at < 20_000; at++) add(`${(at * 7919) % 20_000}`.padStart(20, "0"));
    expect(ordered.bytes).toBeGreaterThan(20_000 * 20);
    expect(ordered.bytes).toBeLessThan(2.4 * 20_000 * 20);
  });

  it("take no more memory while keys are added and deleted", () => {
    const { known, ordered, add } = knownKeys();
    const session = (at: number) => `${at}`.padStart(40, "0");
    for (let at = 0; at < 30_000; at++) {
      add(session(at));
      known.delete(session(at - 1000));
    }
    expect(ordered.bytes).toBeLessThan(3 * 1000 * 40);
  });
});
