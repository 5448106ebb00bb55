import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { repositoryPath } from "../../support/repository-path.ts";
import { scriptPath } from "../child.ts";

/** A Raft library, with a program that keeps a map on it as `map-node.ts` does. */
export interface Library {
  readonly name: string;
  readonly command: (nodeFlags: readonly string[]) => readonly string[];
}

export const BALSA_NODE: Library = {
  name: "balsa/node",
  command: (nodeFlags) => [process.execPath, ...nodeFlags, scriptPath("machines/map-node")],
};

/** Builds the programs of the other libraries in `directory`. Without Go, it says so. */
export function buildLibraries(directory: string): readonly Library[] {
  const cwd = repositoryPath("scripts/bench/peers/hashicorp-raft");
  const go = (...words: string[]): string => execFileSync("go", words, { cwd, encoding: "utf8" });
  const program = resolve(directory, "hashicorp-raft");
  try {
    go("build", "-o", program);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    console.error("hashicorp/raft is not measured: get Go from go.dev, and put it on the PATH.");
    return [];
  }
  const version = go("list", "-m", "-f", "{{.Version}}", "github.com/hashicorp/raft").trim();
  return [{ name: `hashicorp/raft ${version}`, command: () => [program] }];
}
