import { spawnSync } from "node:child_process";
import { describe, expect, it } from "vitest";
import { blockWith } from "./pages.ts";

/** Runs the guide's block with commands that only print themselves. `git` has this exit code. */
function stepsIfGitGives(code: number): string[] {
  const commands = `cd() { :; }; git() { return ${code}; };
    npm() { echo "$@"; }; systemctl() { echo "$1"; }`;
  const script = `${commands}\n${blockWith("docs/guide/upgrading.md", "git pull")}`;
  return spawnSync("sh", ["-c", script], { encoding: "utf8" }).stdout.split("\n").slice(0, -1);
}

describe("The steps of an upgrade", () => {
  it("leave the node running if the pull fails", () => {
    expect(stepsIfGitGives(1)).toEqual([]);
  });

  it("install while the node is stopped, without rewriting the lock file", () => {
    expect(stepsIfGitGives(0)).toEqual(["stop", "ci", "run build", "start"]);
  });
});
