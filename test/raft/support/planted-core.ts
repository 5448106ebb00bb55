import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { repositoryPath } from "../../../scripts/support/repository-path.ts";
import type { Edit } from "../../../scripts/mutants/mutant.ts";
import { plant } from "../../../scripts/mutants/plant.ts";
import type { Raft } from "../../../src/raft/index.ts";
import { runScenario } from "../../support/datadriven.ts";
import { Scenario } from "./scenario.ts";

/** The core, what it imports, the code that drives it, and the compiler's options. */
const NEEDED = ["src/raft", "src/common", "test/raft/search", "test/raft/support", "tsconfig.json"];

/** The core, compiled from a copy of its source in which `edits` were made. */
export async function plantedCore(edits: readonly Edit[]): Promise<typeof Raft> {
  return (await plantedModule<{ readonly Raft: typeof Raft }>("src/raft/raft.ts", edits)).Raft;
}

/** Bundles the module at `entry` with such a copy, and loads what `rewrite` makes of the bundle. */
export async function plantedModule<Module>(
  entry: string,
  edits: readonly Edit[],
  rewrite = (code: string): string => code,
): Promise<Module> {
  const copy = mkdtempSync(join(tmpdir(), "balsa-core-"));
  try {
    for (const path of NEEDED) cpSync(repositoryPath(path), join(copy, path), { recursive: true });
    plant(join(copy, "src"), edits);
    // One file loads and runs faster than many.
    const outfile = join(copy, "raft.mjs");
    const entryPoints = [join(copy, entry)];
    await build({ entryPoints, outfile, bundle: true, platform: "node", format: "esm" });
    writeFileSync(outfile, rewrite(readFileSync(outfile, "utf8")));
    return (await import(outfile)) as Module;
  } finally {
    rmSync(copy, { recursive: true });
  }
}

/** Plays one of `scenarios/`, whatever its output. @throws where a property is broken. */
export function playScenario(name: string, RaftClass: typeof Raft, checked = false): void {
  const file = fileURLToPath(new URL(`../scenarios/${name}`, import.meta.url));
  const { interpret } = new Scenario({ RaftClass, checked });
  runScenario(file, interpret, () => undefined);
}
