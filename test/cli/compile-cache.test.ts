import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { privateCacheFolder } from "../../src/cli/compile-cache.ts";

let home = "";
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), "balsa-cache-"));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(home, { recursive: true });
});

describe("the folder of the compile cache", () => {
  it("is created for this user alone, and is found again", () => {
    const folder = join(home, ".cache/balsa");
    expect(privateCacheFolder(join(home, ".cache"))).toBe(folder);
    expect(statSync(folder).mode & 0o777).toBe(0o700);
    expect(privateCacheFolder(join(home, ".cache"))).toBe(folder);
  });

  it.each([".", "balsa"])("is not used if others can write to %s", (name) => {
    mkdirSync(join(home, "balsa"), { mode: 0o700 });
    chmodSync(join(home, name), 0o777);
    expect(privateCacheFolder(home)).toBeUndefined();
  });

  it("is not created in another user's home", () => {
    vi.spyOn(process as { geteuid(): number }, "geteuid").mockReturnValue(statSync(home).uid + 1);
    expect(privateCacheFolder(join(home, ".cache"))).toBeUndefined();
    expect(readdirSync(home)).toEqual([]);
  });

  it("is not used if it cannot be created", () => {
    writeFileSync(join(home, "balsa"), "");
    expect(privateCacheFolder(home)).toBeUndefined();
  });
});
