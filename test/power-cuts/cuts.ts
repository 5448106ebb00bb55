import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "vitest";
import { leaveOut } from "../support/ci-reporters.ts";

const WITH_DISKS = join(import.meta.dirname, "../../scripts/disk/with-disks");
const EXIT_NO_DISKS = 77;
/** The disks are a little slow, so that a cut often finds writes that no flush has covered. */
const DISKS = { CUTS: "1", MB: "1024", WRITE_US: "100", FLUSH_US: "500" };

interface Cuts {
  readonly script?: "run.mjs" | "run-open.mjs";
  readonly fileSystem: "ext4" | "xfs";
  readonly count: number;
  /** The position in `MOMENTS` of the first cut. */
  readonly first?: number;
  /** A command that wraps the nodes. */
  readonly under?: readonly string[];
}

/** Runs a script on emulated disks, or leaves the test out if this machine has none. */
export async function cutPower(test: TestContext, cuts: Cuts) {
  const { fileSystem, count, first = 0, under = [], script = "run.mjs" } = cuts;
  const run = [process.execPath, join(import.meta.dirname, script), `${count}`, `${first}`];
  const env = { ...process.env, ...DISKS, FS: fileSystem };
  const child = spawn(WITH_DISKS, [...under, ...run], { env });

  const [stdout, stderr] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "exit"),
  ]);
  if (child.exitCode === EXIT_NO_DISKS) leaveOut(test, stderr.trim());
  return { code: child.exitCode, output: stdout + stderr };
}
