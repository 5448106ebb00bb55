import { spawnSync } from "node:child_process";
import { readdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { leaveOut } from "../support/ci-reporters.ts";
import { BALSA, RunningBalsa } from "./run-balsa.ts";
import { SingleNode } from "./single-node.ts";

const WITH_DISKS = join(import.meta.dirname, "../../scripts/disk/with-disks");
const SCRIPT = join(import.meta.dirname, "written-files.sh");
const NO_DISKS = 77;

it("keeps a new key and the files of commands through a power cut", (test) => {
  const { status, stdout, stderr } = spawnSync(WITH_DISKS, [SCRIPT, process.execPath, BALSA], {
    env: { ...process.env, CUTS: "1", MB: "1024" },
    encoding: "utf8",
    timeout: 600_000,
  });
  if (status === NO_DISKS) leaveOut(test, stderr.trim());

  expect(status, stderr).toBe(0);
  expect(stdout.trim().split("\n")).toEqual([
    "kept: the key",
    "kept: certs create, context add, certs token",
    "kept: certs renew, debug bundle, backup create",
    "kept: restore, context use, rescue",
  ]);
});

it("names the link through which a named log's files are missing", async () => {
  await using single = await SingleNode.start();
  await single.balsa(["log", "create", "orders"]);
  await single.balsa(["append", "--log", "orders", "one"]);
  single.node.child.kill();
  await single.node.finished;

  const logs = join(single.dataDirectory, "logs");
  expect(readdirSync(logs)).toHaveLength(1);
  rmSync(logs, { recursive: true });
  symlinkSync("unmounted", logs);

  const where = ["--data-dir", single.dataDirectory, "--listen-client", "127.0.0.1:0"];
  const node = new RunningBalsa(["start", ...where]);
  onTestFinished(() => void node.child.kill("SIGKILL"));
  await node.says("closed its copy");
  node.child.kill();
  await node.finished;
  expect(node.output).toContain(`${logs} is a link whose target is missing`);
});
