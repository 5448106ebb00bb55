import { execFileSync } from "node:child_process";

/** Returns the files that `git add .` would stage in a new repository in this folder. */
export function stagedIn(cwd: string): readonly string[] {
  const git = (...words: string[]) =>
    execFileSync("git", words, { cwd, env: { PATH: process.env["PATH"] }, encoding: "utf8" });
  git("init", "--quiet", "--initial-branch=main");
  return git("ls-files", "--others", "--exclude-standard").split("\n").slice(0, -1);
}
