import { readFileSync, rmSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { callSite, sourceLineOf } from "../../src/testing/call-site.ts";
import type { ProgramRecorder } from "../../src/testing/program-recorder.ts";
import { TestRecorder } from "../../src/testing/recorder.ts";
import { valuesText } from "../../src/testing/value-text.ts";

const order = { offset: 7, term: 1, key: null, value: Buffer.from("tea"), headers: new Map() };

/** Returns the lines of the timeline without their times. */
function timelineAfter(act: (program: ProgramRecorder, recorder: TestRecorder) => void): string[] {
  let nowMs = 0;
  const recorder = new TestRecorder({ seed: 1, nodes: [], nowMs: () => nowMs++, events: () => [] });
  act(recorder.program("shop"), recorder);
  const lines = recorder.explain().split("\n");
  rmSync(lines.at(-1)?.split(" --open ")[1] ?? "", { recursive: true });
  return lines.slice(1, -1).map((line) => line.replace(/^ *[\d.]+ s {2}/, ""));
}

describe("the timeline of a program", () => {
  it("has its steps in order, with the values that they had at the time", () => {
    const lines = timelineAfter((program) => {
      const row = { paid: false };
      program.received("tail", { done: false, value: order });
      program.received("append", { offset: 8, term: 1 });
      program.called("db.save", [row]).returned(1);
      row.paid = true;
      for (let at = 0; at < 3; at++) program.called("mail.send", []).threw(new Error("busy"));
      program.received("work", order);
      program.crashed({ when: "after mail.send()" });
    });
    expect(lines).toEqual([
      'shop receives offset 7: "tea"',
      "shop calls db.save({paid: false}), which returns 1",
      "3 times until 0.004 s: shop calls mail.send(), which throws Error: busy",
      'shop receives offset 7: "tea"',
      "The program shop crashes after mail.send()",
    ]);
  });

  it("stays short, and keeps the steps on both sides of a crash", () => {
    const lines = timelineAfter((program, recorder) => {
      for (let at = 0; at < 1000; at++) {
        program.called("db.save", [at]);
        if (at % 100 === 0) recorder.did({ verb: "heal" });
        if (at === 450) program.crashed();
      }
    });
    expect(lines.length).toBeLessThanOrEqual(40);
    expect(lines.join("\n")).toMatch(/\(449\)\n.*\(450\)\n.* crashes\n.*\(451\)/);
    expect(lines.at(-5)).toMatch(/^91 deliveries and calls until .* are left out$/);
  });

  it("says that it has dropped old calls, and keeps an old crash", () => {
    const lines = timelineAfter((program) => {
      program.crashed();
      for (let at = 0; at <= 20_000; at++) program.called("db.poll", []);
    });
    expect(lines.join("\n")).toMatch(/^.* crashes\n.* too many to keep\n10000 times .*$/);
  });
});

describe("the text of a value", () => {
  const cyclic: Record<string, unknown> = {};
  cyclic["self"] = cyclic;
  const fail = (): never => {
    throw new Error("the user's code has run");
  };
  const getter = Object.defineProperty({}, "a", { get: fail, enumerable: true });

  it.each<readonly [string, unknown]>([
    ["{self: [circular]}", cyclic],
    [String.raw`{a\n: "\u001b[2J\u202e"}`, { "a\n": "\u001B[2J\u202E" }],
    [String.raw`"\xff\u0000"`, Uint8Array.of(255, 0)],
    [`"${"😀".repeat(39)}…`, "😀".repeat(1e6)],
    [`"${"€".repeat(79)}…`, Buffer.from("€".repeat(1000))],
    [`[${"undefined, ".repeat(7)}un…`, Object.assign([], { length: 2 ** 31 })],
    ["[[1, Symbol(a)]]", new Map([[1n, Symbol("a")]])],
    ["{a: [getter]}", getter],
    ["[object]", new Proxy({}, { has: fail, ownKeys: fail })],
    ["[unreadable]", Object.defineProperty(new Error(), "name", { get: fail })],
  ])("can be %s", (text, value) => expect(valuesText([value])).toBe(text));
});

describe("the source line of a call", () => {
  it("is the line of the caller", () => {
    const [file = "", line] = sourceLineOf(callSite())?.split(":") ?? [];
    expect(readFileSync(file, "utf8").split("\n")[Number(line) - 1]).toContain("(callSite())");
  });

  it("is not in a library, and may have spaces and brackets in its path", () => {
    const libraries = "Error\n at a (node:events:1:1)\n at b (/shop/node_modules/orm/b.js:2:2)\n";
    expect(sourceLineOf({ stack: libraries })).toBeUndefined();
    for (const frame of ["/a (b)/c.js:3:4", "async pay (file:///a%20(b)/c.js:3:4)"]) {
      expect(sourceLineOf({ stack: `${libraries} at ${frame}` })).toBe("/a (b)/c.js:3");
    }
  });
});
