import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type * as embedding from "../../src/embedding/create-node.ts";
import type * as library from "../../src/index.ts";
import type * as testing from "../../src/testing/index.ts";
import { makeOnce } from "./make-once.ts";

/** The releases, oldest first, and the cluster version of each. */
export const RELEASES = [
  { commit: "da35ebd", clusterVersion: 1 },
  { commit: "58ebfe4e", clusterVersion: 5 },
  { commit: "daa994e0", clusterVersion: 7 },
  { commit: "727ea1a4", clusterVersion: 8 },
  { commit: "1a9a60fe", clusterVersion: 9 },
  { commit: "50c5a4a1", clusterVersion: 10 },
  { commit: "9aa2f0c4", clusterVersion: 11 },
  { commit: "2fdcd24d", clusterVersion: 11 },
  { commit: "bdace309", clusterVersion: 12 },
  { commit: "205b0aab", clusterVersion: 12 },
  { commit: "1333caec", clusterVersion: 13 },
  { commit: "965dfad4", clusterVersion: 13 },
] as const;

/** The exports of the package. An old release has only some of them. */
export type Library = typeof library;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The builds are below `node_modules`, so that the old programs find their packages. */
const BUILDS = join(ROOT, "node_modules/.cache/balsa-releases");
/**
 * These scripts build a release's bundled program, which starts faster than the compiler's output.
 */
const BUILD_STEPS = [
  "scripts/build-schemas.mjs",
  "scripts/build-program.mjs",
  "scripts/build-testing.mjs",
  "scripts/build-entries.mjs",
];
/** The compiler makes the same JavaScript of a module without reading what it imports. */
const WITHOUT_TYPES = { declaration: false, noResolve: true, lib: ["es5"], types: [] };
/**
 * The configuration for building a release. It lies below `node_modules`, where the compiler emits
 * no excluded file, even if the program imports it.
 */
const tsconfig = (withTypes: boolean) => ({
  extends: "./tsconfig.json",
  compilerOptions: {
    noCheck: true,
    sourceMap: false,
    jsx: "preserve",
    ...(!withTypes && WITHOUT_TYPES),
  },
  exclude: [],
});

/** A built package, as its users load it. */
class Build {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  /** The script that `node` runs to start the release. */
  get program(): string {
    // The first release had no bundle.
    const bundle = join(this.directory, "dist/bin/balsa.js");
    return existsSync(bundle) ? bundle : join(this.directory, "dist/cli/main.js");
  }

  library(): Promise<Library> {
    return import(pathToFileURL(join(this.directory, "dist/index.js")).href) as Promise<Library>;
  }

  /** Loads the release's `balsa/node`. */
  embedding(): Promise<typeof embedding> {
    const path = createRequire(join(this.directory, "package.json")).resolve("balsa/node");
    return import(pathToFileURL(path).href) as Promise<typeof embedding>;
  }

  /** Loads the release's `balsa/testing`, whose file has moved between releases. */
  testing(): Promise<typeof testing> {
    const path = createRequire(join(this.directory, "package.json")).resolve("balsa/testing");
    return import(pathToFileURL(path).href) as Promise<typeof testing>;
  }
}

/** An earlier release. It is built from this repository's history when it is first needed. */
export class PreviousRelease extends Build {
  constructor(commit: string, { withTypes = false } = {}) {
    super(join(BUILDS, withTypes ? `${commit}.typed` : commit));
    makeOnce(this.directory, (draft) => build(commit, draft, withTypes));
  }
}

/** The tests of behaviour use this checkout, or the release whose commit `ON_RELEASE` names. */
export function buildUnderTest(): Build {
  const commit = process.env["ON_RELEASE"];
  return commit === undefined ? new Build(ROOT) : new PreviousRelease(commit);
}

function build(commit: string, directory: string, withTypes: boolean): void {
  const paths = ["src", "proto", "cluster", "scripts", "package.json", "tsconfig.json"];
  const input = execFileSync("git", ["archive", commit, ...paths], {
    cwd: ROOT,
    maxBuffer: 64 << 20,
  });
  execFileSync("tar", ["-x", "-C", directory], { input });
  const compiler = join(ROOT, "node_modules/.bin/tsc");
  writeFileSync(join(directory, "tsconfig.release.json"), JSON.stringify(tsconfig(withTypes)));
  execFileSync(compiler, ["-p", "tsconfig.release.json", "--singleThreaded"], {
    cwd: directory,
    stdio: "inherit",
  });
  for (const script of BUILD_STEPS.filter((path) => existsSync(join(directory, path)))) {
    // No test reads the source maps, which take much of the bundler's time.
    const path = join(directory, script);
    writeFileSync(path, readFileSync(path, "utf8").replace("sourcemap: true", "sourcemap: false"));
    execFileSync(process.execPath, [script], { cwd: directory, stdio: "inherit" });
  }
}
