import { inspect } from "node:util";
import { describe, expect, it } from "vitest";
import { reportOf } from "../../src/cli/failure.ts";
import { copyError, LogError } from "../../src/common/errors.ts";
import { errorAbout } from "../../src/common/log-hints.ts";
import { toStatus } from "../../src/wire/status.ts";

/** Node prints an uncaught error with these options. */
const printed = (error: Error): string => inspect(error, { customInspect: false, depth: 5 });

describe("The error for a wrong argument", () => {
  const hint = "`balsa group list` shows the groups";
  const error = new LogError("INVALID_ARGUMENT", "there is no group a", { hint });

  it("has the hint in its message, unlike other errors", () => {
    expect(error).toMatchObject({ message: `there is no group a; ${hint}`, hint });
    expect(new LogError("TIMEOUT", "too late", { hint }).message).toBe("too late");
  });

  it("has only its latest hint, once, after it was passed on", () => {
    const prefixed = copyError(error, { message: `n1: ${error.message}` });
    expect(errorAbout("orders", prefixed).message).toBe(
      "log orders: n1: there is no group a; `balsa group list --log orders` shows the groups",
    );
    expect(copyError(error, { hint: "Try b." }).message).toBe("there is no group a. Try b.");
  });

  it("keeps the message and the hint apart for a command and on the wire", () => {
    expect(reportOf(error)).toMatchObject({ message: "there is no group a", hint });
    expect(toStatus(error).details).toBe("there is no group a");
  });
});

describe("An uncaught LogError", () => {
  const status = Object.assign(new Error("5 NOT_FOUND"), { code: 5, metadata: new Map() });
  const first = new LogError("LOG_NOT_FOUND", "there is no log a", {
    hint: "make it",
    cause: status,
  });
  const error = copyError(first, {});

  it("prints its message, code and hint once, and no empty fields", () => {
    for (const text of [printed(first), printed(error)]) {
      expect(text.match(/there is no log a|'LOG_NOT_FOUND'|make it/g)).toHaveLength(3);
      expect(text).not.toMatch(/undefined|metadata/);
    }
  });

  it("keeps its fields and its causes", () => {
    expect(error.cause).toBe(first);
    expect(first.cause).toBe(status);
    expect(Object.hasOwn(error, "leader")).toBe(true);
    const copy = copyError(first, { actualOffset: null, term: 0 });
    copy.cause = "replaced";
    expect(copy.cause).toBe("replaced");
    expect({ ...copy }).toMatchObject({ actualOffset: null, term: 0, hint: "make it" });
  });

  it("prints a cause that comes from the program's own code", () => {
    const cause = new SyntaxError("bad value");
    expect(printed(new LogError("INVALID_ARGUMENT", "a", { cause }))).toContain("bad value");
  });
});
