import { syncBuiltinESMExports } from "node:module";
import os, { tmpdir } from "node:os";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { readContexts } from "../../src/cli/connection/contexts.ts";
import { loadConfig } from "../../src/server/node-config.ts";

// Node throws this if HOME is not set and the user's id is not in /etc/passwd.
beforeEach(() => {
  vi.spyOn(os, "homedir").mockImplementation(() => {
    throw new Error("uv_os_homedir returned ENOENT");
  });
  syncBuiltinESMExports();
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  syncBuiltinESMExports();
});

describe("a user without a home directory", () => {
  it("has no contexts", () => {
    vi.stubEnv("XDG_CONFIG_HOME", undefined);

    expect(readContexts()).toEqual({ contexts: {} });
  });

  it("can configure a node", async () => {
    await expect(loadConfig({ "data-dir": tmpdir() }, tmpdir(), {})).resolves.toBeDefined();
  });
});
