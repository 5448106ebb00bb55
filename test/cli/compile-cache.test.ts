import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { cacheFolderIn } from "../../src/cli/compile-cache.ts";

let modules = "";
beforeEach(() => {
  modules = mkdtempSync(join(tmpdir(), "balsa-cache-"));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(modules, { recursive: true });
});

describe("the folder of the compile cache", () => {
  it("is writable for this user alone, and is found again", () => {
    const folder = join(modules, ".cache/balsa");
    expect(cacheFolderIn(modules)).toBe(folder);
    expect(statSync(folder).mode & 0o222).toBe(0o200);
    expect(cacheFolderIn(modules)).toBe(folder);
  });

  it("is not created in another user's installation", () => {
    const other = statSync(modules).uid + 1;
    vi.spyOn(process as { geteuid(): number }, "geteuid").mockReturnValue(other);
    expect(cacheFolderIn(modules)).toBeUndefined();
    expect(readdirSync(modules)).toEqual([]);
  });

  it("is not used if it cannot be created", () => {
    writeFileSync(join(modules, ".cache"), "");
    expect(cacheFolderIn(modules)).toBeUndefined();
    expect(cacheFolderIn(join(modules, "missing"))).toBeUndefined();
  });
});
