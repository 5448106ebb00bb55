import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, it } from "vitest";
import { install } from "../../../src/labs/run/data.ts";

const withLog = (code: string, file = "log.ts") => ({
  raft: { file: "raft.ts", code: "", map: "" },
  log: { file, code, map: "" },
});

let folder = "";
const has = (name: string) => existsSync(join(folder, name, "n1"));

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa-lab-data-"));
  install(folder, withLog("first"), false);
  mkdirSync(join(folder, "data/n1"), { recursive: true });
  return () => rmSync(folder, { recursive: true });
});

it("keeps the data, and copies it once for each change of the code", () => {
  for (const code of ["first", "second", "second", "third"]) install(folder, withLog(code), false);
  expect(["data", "data-copy-2", "data-copy-3"].map(has)).toEqual([true, true, false]);
});

it.each([false, true])("keeps the student's data from our log, with --fresh %s", (isFresh) => {
  install(folder, withLog("ours", "test/labs/log/solutions/plain.ts"), isFresh);
  expect(has("data")).toBe(false);
  mkdirSync(join(folder, "data"));
  install(folder, withLog("second"), false);
  expect(has("data")).toBe(true);
});

it("deletes the data with --fresh", () => {
  install(folder, withLog("second"), true);
  expect(has("data")).toBe(false);
});
