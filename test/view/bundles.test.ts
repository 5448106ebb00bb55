import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { transform } from "esbuild";
import { describe, expect, it } from "vitest";
import { PAGE_FOLDER } from "./support/chromium.ts";

/** A program contains `using` if esbuild's output differs for a browser that lacks it. */
async function hasUsing(program: string): Promise<boolean> {
  const written = (using: boolean) => transform(program, { supported: { using } });
  const [kept, lowered] = await Promise.all([written(true), written(false)]);
  return kept.code !== lowered.code;
}

describe("the files of the page", () => {
  const programs = readdirSync(PAGE_FOLDER)
    .filter((name) => name.endsWith(".js"))
    .map((name) => ({ name, text: readFileSync(join(PAGE_FOLDER, name), "utf8") }));

  it("have no `using`, which some browsers refuse", async () => {
    expect(await hasUsing("{using a=b()}")).toBe(true);
    expect(programs.map(({ name }) => name)).toContain("worker.js");
    for (const { name, text } of programs) expect(await hasUsing(text), name).toBe(false);
  });

  it("have no module of Node or gRPC", () => {
    for (const { name, text } of programs) {
      expect(/["'`](node:[a-z]|@grpc\/)/.exec(text)?.[0], name).toBeUndefined();
    }
  });
});
