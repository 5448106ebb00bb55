// This runs before each test file, so that a test gives the same result in every run and terminal.
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { afterAll, expect, inject } from "vitest";
import { endReusedProcesses } from "./cli/reused-process.ts";
import { recordCpuTime } from "./support/cpu-time.ts";
import { isolate, USER_ENVIRONMENT } from "./support/environment.ts";
import "./support/equal-bytes.ts";
import "./support/property-settings.ts";

const buildErrors = inject("buildErrors");
if (buildErrors !== undefined) throw new Error(`the build failed:\n${buildErrors}`);

const folder = mkdtempSync(join(tmpdir(), "balsa-user-"));
// The previous test file in this process left a PATH that names a deleted folder.
process.env["PATH"] = USER_ENVIRONMENT["PATH"];
isolate(process.env, folder);
const require = createRequire(import.meta.url);
const preloaded = [require.resolve("./support/quick-start.cjs")];
if (process.env["LIKE_MACOS"] === "1") {
  const standIn = require.resolve("./support/like-macos.cjs");
  require(standIn);
  preloaded.push(standIn);
}
process.env["NODE_OPTIONS"] = preloaded
  .map((path) => `--require ${JSON.stringify(path)}`)
  .join(" ");
afterAll(async () => {
  await endReusedProcesses();
  rmSync(folder, { recursive: true, force: true });
  const testFile = relative(join(import.meta.dirname, ".."), expect.getState().testPath ?? "");
  recordCpuTime(inject("project"), testFile);
});
