// Runs before each test file, so that a test gives the same verdict in every run and terminal.
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll } from "vitest";
import { isolate, USER_ENVIRONMENT } from "./support/environment.ts";
import "./support/property-settings.ts";

const folder = mkdtempSync(join(tmpdir(), "balsa-user-"));
// The PATH of the previous file in this process names a folder that is deleted.
process.env["PATH"] = USER_ENVIRONMENT["PATH"];
isolate(process.env, folder);
if (process.env["LIKE_MACOS"] === "1") {
  const require = createRequire(import.meta.url);
  const standIn = require.resolve("./support/like-macos.cjs");
  require(standIn);
  process.env["NODE_OPTIONS"] = `--require ${JSON.stringify(standIn)}`;
}
afterAll(() => rmSync(folder, { recursive: true, force: true }));
