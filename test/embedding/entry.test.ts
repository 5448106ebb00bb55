import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { describe, expect, it } from "vitest";

const HOOKS = `export function resolve(name, context, next) {
  if (/^(zod|hysnappy|@aws-sdk)/.test(name)) throw new Error(name + " is loaded at once");
  return next(name, context);
}`;

const PROGRAM = `
  import { register } from "node:module";
  register(${JSON.stringify(`data:text/javascript,${encodeURIComponent(HOOKS)}`)});
  const node = await import("balsa/node");
  const { LogError } = await import("balsa");
  const { NotAppliedError } = await import("balsa/testing");
  const same = [node.LogError === LogError, node.NotAppliedError === NotAppliedError];
  console.log(JSON.stringify(same));`;

describe("The bundle of balsa/node", () => {
  it("shares its classes with the other entries, and loads no package of an unused feature", () => {
    const output = execFileSync(process.execPath, ["--input-type=module", "-e", PROGRAM]);
    expect(JSON.parse(String(output))).toEqual([true, true]);
  });

  it("defines the globals that Jest lacks before it loads anything else", () => {
    const text = readFileSync(createRequire(import.meta.url).resolve("balsa/node"), "utf8");
    expect(/^import .*/m.exec(text)?.[0]).toContain("missing-globals");
  });
});
