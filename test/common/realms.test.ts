import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import * as realms from "../../src/common/realms.ts";

const CHECKS = { ...realms };
const EXAMPLES = [
  ["isError", "new TypeError('wrong')"],
  ["isBytes", "new Uint8Array(1)"],
  ["isDate", "new Date(0)"],
  ["isMap", "new Map()"],
  ["isPromise", "Promise.resolve()"],
  ["isObjectLiteral", "({ message: 'wrong' })"],
] as const;
const OTHERS = ["null", "undefined", "'text'", "[]", "new Uint16Array(1)", "new (class A {})()"];

describe("a value of another realm", () => {
  it.each(EXAMPLES)("passes %s only if it is of that kind", (check, example) => {
    const all = [...EXAMPLES.map(([, code]) => code), ...OTHERS];
    expect(all.filter((code) => CHECKS[check](runInNewContext(code)))).toEqual([example]);
  });

  it("keeps its message and its meaning as a LogError", () => {
    expect(LogError.from(runInNewContext("new Error('wrong')")).message).toBe("wrong");
    const timeout = "Object.assign(new Error(), { name: 'TimeoutError' })";
    expect(LogError.from(runInNewContext(timeout)).code).toBe("TIMEOUT");
  });
});

describe("a class that recognizes its copies", () => {
  function load() {
    class Refusal extends Error {}
    realms.recognizeCopies(Refusal, "Refusal");
    return Refusal;
  }

  it("accepts the instances of a copy, and nothing else", () => {
    const [First, Second] = [load(), load()];
    const others: unknown[] = [new LogError("CLOSED", "no"), Object.create(null), null, "text"];

    expect(new Second()).toBeInstanceOf(First);
    expect(others.filter((other) => other instanceof First)).toEqual([]);
  });

  it("leaves its subclasses distinct", () => {
    const Base = load();
    class Special extends Base {}

    expect(new Special()).toBeInstanceOf(Special);
    expect(new Special()).toBeInstanceOf(Base);
    expect(new Base()).not.toBeInstanceOf(Special);
  });
});
