import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { translate } from "../../../scripts/lab/compile.ts";
import { judge, scenariosOf } from "../../../scripts/lab/log/judge.ts";
import { RULES } from "../../../scripts/lab/log/rules.ts";
import { type Part, PARTS } from "../../../scripts/lab/log/steps.ts";
import { MISTAKES, solution } from "./mistakes.ts";

async function failureOf(text: string, part: Part, scenario?: string) {
  const only = scenario === undefined ? undefined : { scenario, seed: 1 };
  const compiled = await translate("log.ts", text);
  return judge(compiled, part, { firstSeed: 1, seeds: 1, only }).stage.failures[0];
}

const guide = readFileSync("docs/guide/log-lab.md", "utf8");
const table = readFileSync("docs/reference/log-mistakes.md", "utf8");

describe.each(PARTS)("the part %s", (part) => {
  const [lastScript, longRun] = Object.keys(scenariosOf(part)).slice(-2);

  it("accepts the plain solution", async () => {
    expect(await failureOf(solution("plain"), part)).toBeUndefined();
  });

  it.each(["footer", "manifest"])("accepts the solution %s", async (name) => {
    for (const scenario of [lastScript, longRun])
      expect(await failureOf(solution(name), part, scenario)).toBeUndefined();
  });

  it.each(Object.entries(MISTAKES[part]))("rejects a log that %s", async (name, [rule, edits]) => {
    const scenario = rule === "Byte Limit" ? longRun : undefined;
    expect((await failureOf(solution("plain", edits), part, scenario))?.broken?.rule).toBe(rule);
    expect(table).toContain(`| \`${part}\` | ${name} | ${rule} |`);
  });
});

it("tells the story that the guide shows, and has its rules", async () => {
  const [, edits] = MISTAKES.records["does not sync the name of a new file"]!;
  const failure = await failureOf(solution("plain", edits), "records");
  expect(guide).toContain(failure?.story?.join("\n  "));
  expect(failure?.guilt).toContain('no syncDirectory() had made the creation of "0.log" durable');
  for (const rule of Object.keys(RULES)) expect(guide).toContain(rule);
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
  ["this.disk.write('a', 0, 'text')", /needs a Uint8Array, but got 'text' \(log\.ts:\d+\)/],
  ["this.disk.read('0.log', NaN, 1)", /needs a whole position of at least 0, but got NaN/],
  ["this.disk.size('absent')", /disk\.size finds no file "absent" \(log\.ts:\d+\)/],
  ["this.encode(0, null)", /append threw TypeError: .*, called from append \(log\.ts:\d+\)/],
  ["for (;;) this.disk.sync('0.log')", /append does not return: does a loop never end/],
  ["for (;;);", /append does not return: does a loop never end/],
])("explains what is wrong with %s", async (code, message) => {
  const text = solution("plain", {
    "const start = this.size;": `const start = this.size; ${code};`,
  });
  expect((await failureOf(text, "records"))?.message).toMatch(message);
});
