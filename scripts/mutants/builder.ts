import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryPath } from "../support/repository-path.ts";
import type { Mutant } from "./mutant.ts";
import { plant, staleEdits } from "./plant.ts";
import { runTest } from "./run-test.ts";

/** The program that runs seeds; compiled together with the copy that it judges. */
const SEED_RUN = "scripts/mutants/seed-run";
const SCRIPTS = [
  `${SEED_RUN}.ts`,
  ...["mutant", "seed-report", "watch-cores"].map((name) => `scripts/mutants/${name}.ts`),
];
const NEEDED = ["src", "package.json", "tsconfig.json", ...SCRIPTS];

/** A compiled mutant, or why there is none. */
export type Built =
  | { readonly kind: "built"; readonly seedRun: string }
  | { readonly kind: "stale"; readonly reasons: readonly string[] };

/** Compiles changed copies of the source. The project itself is only read. */
export class MutantBuilder {
  readonly #folder = mkdtempSync(join(tmpdir(), "balsa-mutants-"));
  /** The compiled source without a mutant. From it, the compiler redoes only what differs. */
  #unchangedDist: string | undefined;
  readonly #failingAnyway = new Map<string, Promise<readonly string[]>>();
  readonly #checksTypes: boolean;

  /** Without `checksTypes`, only the edited files are compiled. The others come from `dist/`. */
  constructor({ checksTypes = true } = {}) {
    this.#checksTypes = checksTypes;
  }

  /** A copy of `src/` with the mutant's edits, compiled; without a mutant: as it is. */
  async build(mutant?: Mutant): Promise<Built> {
    const stale = mutant === undefined ? [] : staleEdits(repositoryPath("src"), mutant.edits);
    if (stale.length > 0) return { kind: "stale", reasons: stale };
    const copy = this.#copyOf(mutant);
    this.#copySource(copy);
    plant(join(copy, "src"), mutant?.edits ?? []);
    const dist = join(copy, "dist");
    if (!this.#checksTypes) copyCompiledSource(join(dist, "src"));
    else if (mutant !== undefined && this.#unchangedDist !== undefined) {
      cpSync(this.#unchangedDist, dist, { recursive: true });
    }
    const touched = mutant?.edits.map(({ file }) => `src/${file}`) ?? [];
    const output = await compile(copy, this.#checksTypes ? TSCONFIG : withoutTypes(touched));
    if (mutant === undefined) this.#unchangedDist = dist;
    // Errors in other files do not concern the bug, and the compiler emits in spite of them.
    const errors = output.filter((line) => touched.some((file) => line.startsWith(`${file}(`)));
    if (errors.length > 0) return { kind: "stale", reasons: errors };
    return { kind: "built", seedRun: join(dist, `${SEED_RUN}.js`) };
  }

  /** Returns the tests of `file` that fail on the built mutant, but not on the unchanged source. */
  async failingTests(mutant: Mutant, file: string): Promise<readonly string[]> {
    const control = this.#failingAnyway.get(file) ?? runTest(this.#copyOf(), file);
    this.#failingAnyway.set(file, control);
    const anyway = await control;
    return (await runTest(this.#copyOf(mutant), file)).filter((title) => !anyway.includes(title));
  }

  #copyOf(mutant?: Mutant): string {
    return join(this.#folder, mutant?.name ?? "unchanged");
  }

  /** Deletes the copy of a mutant. */
  clear({ name }: Mutant): void {
    rmSync(join(this.#folder, name), { recursive: true, force: true });
  }

  close(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #copySource(copy: string): void {
    rmSync(copy, { recursive: true, force: true });
    mkdirSync(join(copy, "scripts/mutants"), { recursive: true });
    for (const path of NEEDED) cpSync(repositoryPath(path), join(copy, path), { recursive: true });
    symlinkSync(repositoryPath("node_modules"), join(copy, "node_modules"));
  }
}

/** Copies the modules that the build has made of `src/`. */
function copyCompiledSource(target: string): void {
  const dist = repositoryPath("dist");
  // Tests may be writing the examples meanwhile.
  const others = ["bin", "examples", "page", "scripts"].map((name) => join(dist, name));
  const filter = (path: string) => !others.includes(path) && !/\.(map|d\.ts)$/.test(path);
  cpSync(dist, target, { recursive: true, filter });
}

/** Code that an edit leaves unused is not an error. */
const TSCONFIG = {
  extends: "./tsconfig.json",
  compilerOptions: {
    rootDir: ".",
    outDir: "dist",
    incremental: true,
    tsBuildInfoFile: "dist/.tsbuildinfo",
    // Only the errors of edited files count, so most other files need no second check.
    assumeChangesOnlyAffectDirectDependencies: true,
    declaration: false,
    sourceMap: false,
    noUnusedLocals: false,
    noUnusedParameters: false,
  },
  include: [`${SEED_RUN}.ts`],
};

/** Compiles these files and the scripts, without reading what they import. */
function withoutTypes(files: readonly string[]): object {
  const unchecked = { incremental: false, noCheck: true, noResolve: true, lib: ["es5"], types: [] };
  const compilerOptions = { ...TSCONFIG.compilerOptions, ...unchecked };
  return { ...TSCONFIG, compilerOptions, include: [...SCRIPTS, ...files] };
}

/** @returns the compiler's errors, one line each. */
function compile(folder: string, tsconfig: object): Promise<readonly string[]> {
  writeFileSync(join(folder, "tsconfig.mutant.json"), JSON.stringify(tsconfig));
  const tsc = repositoryPath("node_modules/typescript/bin/tsc");
  const args = [tsc, "-p", "tsconfig.mutant.json", "--pretty", "false", "--singleThreaded"];
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd: folder, maxBuffer: 1 << 26 }, (_error, stdout) =>
      resolve(stdout.split("\n").filter((line) => line !== "")),
    );
  });
}
