// @module-tag release-only
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { compile, translate } from "../../../src/labs/compile.ts";
import { gradePart, scenariosOf } from "../../../src/labs/log/grade.ts";
import { inspect, NOTHING, promisesOf } from "../../../src/labs/log/model.ts";
import { RULES } from "../../../src/labs/log/rules.ts";
import { type Part, PARTS } from "../../../src/labs/log/steps.ts";
import { byTier } from "../../support/seed.ts";
import { ENDLESS, graded } from "../graded.ts";
import { MISTAKES, solution } from "./mistakes.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

async function failureOf(text: string, part: Part, scenario?: string) {
  const only = scenario === undefined ? undefined : { scenario, seed: 1 };
  const compiled = await translate("log.ts", text);
  const selection = { firstSeed: 1, seeds: 1, only };
  return graded([text, part, selection], () => gradePart(compiled, part, selection));
}

const guide = readFileSync("docs/guide/log-lab.md", "utf8");
const table = readFileSync("test/labs/log/README.md", "utf8");

const FUNCTIONS: Readonly<Record<Part, readonly string[]>> = {
  records: ["append", "read", "nextOffset"],
  segments: [],
  truncation: ["firstOffset", "truncateFrom", "saveSnapshot", "snapshot"],
  compaction: ["compact"],
};

const DESIGNS = ["footer", "manifest"];

/** Tier one gives each part the plain solution, and the first parts one of the other designs. */
function designsOf(part: Part): readonly string[] {
  return byTier(
    DESIGNS.filter((_, at) => PARTS[at] === part),
    DESIGNS,
  );
}

/** The last parts cost the most. In tier one, these scenarios stand for all of their runs. */
const SOME_SCENARIOS: Partial<Record<Part, readonly string[]>> = {
  truncation: ["cut-segments", "snapshots", "odd-states", "many-snapshots"],
  compaction: ["deletion-behind-a-snapshot", "three-compactions", "deleted-keys"],
};

const MISREADS = /^openLog\(\) +<-- mishandles the incomplete write to "0.log"/;
const KEEPS_TAIL = /^openLog\(\) +<-- leaves the bytes .* in "0.log"/;

/** The line of the timeline that has the arrow. */
const GUILTY: Readonly<Record<string, RegExp>> = {
  "has no checksum": MISREADS,
  "takes zeros for a record": MISREADS,
  "expects a whole header": MISREADS,
  "does not cut a torn tail": KEEPS_TAIL,
  "appends behind a torn tail": KEEPS_TAIL,
  "appends behind a header without its record": KEEPS_TAIL,
  "does not sync the cut of a torn tail": /^ +truncate\("0.log", 0\) +<-- not durable/,
  "does not sync what a start shows": /^openLog\(\) +<-- does not make write\(.* durable/,
  "does not sync the directory at a start": /^openLog\(\) +<-- does not make the creation/,
  "rewrites the file in a recovery": /^ +write\("0.log".* +<-- a power cut during/,
  "overwrites the snapshot in place": /^ +write\("snapshot".* +<-- a power cut during/,
  "uses a temporary file that is left over": /^openLog\(\) +<-- leaves .* in "temporary"/,
  "keeps the tail of a killed compaction's file": /^openLog\(\) +<-- leaves .* in "compacted"/,
  "deletes segments before the snapshot is durable": /^ +remove\("0.log"\) +<-- a crash/,
  "does not sync the removals of a cut": /^ +remove\("4.log"\) +<-- not durable/,
  "keeps the old index of a new segment": /^ +rename\(.*"0.log"\) +<-- a crash/,
};

describe.each(PARTS)("the part %s", (part) => {
  const [lastScript, longRun] = Object.keys(scenariosOf(part)).slice(-2);

  it("accepts the plain solution without the functions of later parts", async () => {
    const names = PARTS.slice(0, PARTS.indexOf(part) + 1).flatMap((one) => FUNCTIONS[one]);
    const functions = names.map((name) => `${name}: log.${name}.bind(log)`).join();
    const text = solution("plain", {
      "return new PlainLog(start);": `const log = new PlainLog(start); return { ${functions} };`,
    });
    for (const scenario of byTier(SOME_SCENARIOS[part], undefined) ?? [undefined]) {
      expect(await failureOf(text, part, scenario)).toBeUndefined();
    }
  });

  it.each(designsOf(part))("accepts the solution %s", async (name) => {
    for (const scenario of [lastScript, longRun]) {
      expect(await failureOf(solution(name), part, scenario)).toBeUndefined();
    }
  });

  it.each(Object.entries(MISTAKES[part]))("rejects a log that %s", async (name, mistake) => {
    const [rule, edits, scenario = rule === "Byte Limit" ? longRun : undefined] = mistake;
    const {
      broken,
      guilt,
      story = [],
    } = (await failureOf(solution("plain", edits), part, scenario)) ?? {};

    expect(broken?.rule).toBe(rule);
    expect(table).toContain(`| \`${part}\` | ${name} | ${rule} |`);

    const count = (pattern: RegExp): number => story.filter((line) => pattern.test(line)).length;
    // Three compactions need three segments and two crashes.
    const [lines, calls] = scenario === "three-compactions" ? [40, 6] : [25, 5];
    expect(story.length).toBeLessThanOrEqual(lines);
    expect(count(/^(append|truncateFrom|saveSnapshot|compact)\(/)).toBeLessThanOrEqual(calls);

    const hasCrash = count(/^-- /) > 0;
    expect([count(/<--/), guilt !== undefined]).toEqual([Number(hasCrash), hasCrash]);
    const marked = story.find((line) => line.includes("<--")) ?? "";
    if (name in GUILTY) expect(marked).toMatch(GUILTY[name]!);
    else expect(marked.includes("<-- not durable")).toBe(count(/^-- The power fails/) > 0);
    // The guilty start is the one after the first crash, whose two lines come before it.
    if (marked.startsWith("openLog")) {
      expect(story.indexOf(marked)).toBe(story.findIndex((line) => line.startsWith("-- ")) + 2);
    }
  });
});

it("expects guilty steps only of known mistakes", () => {
  const names = Object.values(MISTAKES).flatMap((ofPart) => Object.keys(ofPart));
  expect(names).toEqual(expect.arrayContaining(Object.keys(GUILTY)));
});

it.each(designsOf("compaction"))("accepts three compactions of the solution %s", async (name) => {
  expect(await failureOf(solution(name), "compaction", "three-compactions")).toBeUndefined();
});

it.each([
  [
    "truncation",
    "removes the oldest segment of a cut first",
    /@4 is gone, .* record at @8 is there/,
  ],
  ["records", "does not sync the cut of a torn tail", /old record b="v1…" at @1, .* crash took/],
  ["truncation", "does not sync the removals of a cut", /or earlier: at @0 it has no record/],
] as const)("names the evidence in %s against a log that %s", async (part, name, message) => {
  const [, edits, scenario] = MISTAKES[part][name]!;
  expect((await failureOf(solution("plain", edits), part, scenario))?.message).toMatch(message);
});

it.each([
  [
    "for (let i = 0; i < 20; i++) this.disk.list(); this.disk.remove('absent')",
    ['  remove("absent") fails', '  throws Error: disk.remove finds no file "absent"'],
  ],
  [
    "try { this.disk.size('absent'); } catch { throw new RangeError('mine'); }",
    [expect.stringMatching(/^append\(/), "  throws RangeError: mine"],
  ],
])("ends the timeline with what is thrown by %s", async (code, lines) => {
  const text = solution("plain", {
    "const start = this.size;": `const start = this.size; ${code};`,
  });
  expect((await failureOf(text, "records"))?.story?.slice(-2)).toEqual(lines);
});

describe("a cut of a log with one record, which the log still counts", () => {
  const record = { key: "a", value: "1" };
  const [, appended] = promisesOf({ type: "append", records: [record] }, NOTHING);
  const [during, after] = promisesOf({ type: "truncateFrom", offset: 0 }, appended);

  it("has left a gap before the end, if it crashed and the record is gone", () => {
    expect(() => inspect((name) => (name === "read" ? undefined : 1), during, false)).toThrow(
      'The record a="1" at @0 is gone, although nextOffset() is 1.',
    );
  });

  it("is named, if it returned and the record is there", () => {
    expect(() => inspect((name) => (name === "read" ? record : 1), after, false)).toThrow(
      'the old record a="1" at @0, which truncateFrom took, is back.',
    );
  });
});

it("shows where a long value differs", async () => {
  const text = solution("plain", { 'encode(value ?? "")': "encode(value?.slice(0, 45))" });
  expect((await failureOf(text, "records"))?.message).toContain(
    'after 45 characters, the value has "" in place of "..."',
  );
});

it("accepts one file in untyped JavaScript for the records, and for nothing more", async () => {
  const text = readFileSync("test/labs/log/solutions/one-file.txt", "utf8");
  expect(await failureOf(text, "records")).toBeUndefined();
  expect((await failureOf(text, "segments", "long-log"))?.broken?.rule).toBe("Byte Limit");
});

it("tells the timeline that the guide shows, and has its rules", async () => {
  const [, edits] = MISTAKES.records["does not sync the name of a new file"]!;
  const failure = await failureOf(solution("plain", edits), "records");
  expect(guide).toContain(failure?.story?.join("\n  "));
  expect(failure?.guilt).toContain('no syncDirectory() had made the creation of "0.log" durable');
  for (const rule of Object.keys(RULES)) expect(guide).toContain(rule);
});

it("tells how to get past the type errors of plain JavaScript", async () => {
  const folder = temporaryFolder();
  const [path, text] = [join(folder, "log.ts"), "class A { f() { this.b = Buffer; } }"];
  writeFileSync(path, text);
  expect(await compile(path, text, false)).toEqual([
    expect.stringMatching(/^log\.ts:1: Property 'b' .* the line: \/\/ @ts-nocheck$/),
    "log.ts:1: Cannot find name 'Buffer'. A lab cannot use the globals of Node.js.",
  ]);
});

it("accepts module variables, a reused buffer, CRLF and a BOM", async () => {
  const text = solution("plain", {
    "this.disk = disk;": "this.disk = disk; if (++starts > 1) throw 0;",
    "this.disk.write(this.active, start, joined(frames));":
      "const bytes = joined(frames); this.disk.write(this.active, start, bytes); bytes.fill(7);",
  });
  const saved = `\uFEFFlet starts = 0;\n${text}`.replaceAll("\n", "\r\n");
  expect(await failureOf(saved, "records", "one-record")).toBeUndefined();
});

it.each([
  ["(async () => {})()", /write no async, await or promises \(log\.ts:\d+\)/],
  ["Buffer.from('a')", /uses Buffer, but .* Uint8Array \(log\.ts:\d+\)/],
  ["this.disk.write('a', 0, 'text')", /needs a Uint8Array, but got 'text' \(log\.ts:\d+\)/],
  ["this.disk.read('0.log', NaN, 1)", /needs a whole position of at least 0, but got NaN/],
  [
    "this.disk.write('a', 1, new Uint8Array(2 ** 24))",
    /end .* from 0 to 16777216, but got 16777217/,
  ],
  ["(function f() { f(); })()", /append threw RangeError: Maximum call stack .*\(log\.ts:\d+\)/],
  ["this.disk.size('absent')", /disk\.size finds no file "absent" \(log\.ts:\d+\)/],
  ["this.encode(0, null)", /append threw TypeError: .*, called from append \(log\.ts:\d+\)/],
  ["for (;;) this.disk.sync('0.log')", /append does not return: does a loop never end/],
  [`for (;;); ${ENDLESS}`, /append does not return: does a loop never end/],
])("explains what is wrong with %s", async (code, message) => {
  const text = solution("plain", {
    "const start = this.size;": `const start = this.size; ${code};`,
  });
  expect((await failureOf(text, "records"))?.message).toMatch(message);
});
