import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as embedding from "../../src/embedding/create-node.ts";
import type * as library from "../../src/index.ts";
import { USER_ENVIRONMENT } from "./environment.ts";
import { makeOnce } from "./make-once.ts";
import { LAST_RELEASE } from "./samples/releases.ts";

/** The exports of the package. An old release has only some of them. */
export type Library = typeof library;

const ROOT = join(import.meta.dirname, "../..");
/** The builds are below `node_modules`, so that their scripts find the bundler. */
const BUILDS = join(ROOT, "node_modules/.cache/balsa-releases");
const PACKAGE_FILES = ["package.json", "package-lock.json"];
const INSTALL = ["ci", "--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit"];
/**
 * These scripts build a release's bundled program, which starts faster than the compiler's output.
 */
const BUILD_STEPS = [
  "scripts/build-schemas.mjs",
  "scripts/build-program.mjs",
  "scripts/build-testing.mjs",
  "scripts/build-entries.mjs",
];
/**
 * The configuration for building a release. It lies below `node_modules`, where the compiler emits
 * no excluded file, even if the program imports it.
 */
const TSCONFIG = {
  extends: "./tsconfig.json",
  compilerOptions: {
    noCheck: true,
    sourceMap: false,
    jsx: "preserve",
    // The compiler makes the same JavaScript of a module without reading what it imports.
    declaration: false,
    noResolve: true,
    lib: ["es5"],
    types: [],
  },
  exclude: [],
};

/** A release with its own packages, which is built from git when it is first needed. */
export class PreviousRelease {
  readonly directory: string;

  constructor(commit = LAST_RELEASE.commit) {
    this.directory = join(BUILDS, commit);
    makeOnce(this.directory, (draft) => build(commit, draft));
  }

  /** The script that `node` runs to start the release. */
  get program(): string {
    // The first release had no bundle.
    const bundle = join(this.directory, "dist/bin/balsa.js");
    return existsSync(bundle) ? bundle : join(this.directory, "dist/cli/main.js");
  }

  /** The folder with the compiler's output. Up to 0.12.0, that was `dist`. */
  get compiled(): string {
    const folder = join(this.directory, "build");
    return existsSync(folder) ? folder : join(this.directory, "dist");
  }

  library(): Promise<Library> {
    return import(pathToFileURL(join(this.compiled, "index.js")).href) as Promise<Library>;
  }

  /** Loads the release's `balsa/node`. */
  embedding(): Promise<typeof embedding> {
    const path = createRequire(join(this.directory, "package.json")).resolve("balsa/node");
    return import(pathToFileURL(path).href) as Promise<typeof embedding>;
  }
}

function build(commit: string, directory: string): void {
  const paths = ["src", "proto", "cluster", "scripts", "tsconfig.json", ...PACKAGE_FILES];
  const input = execFileSync("git", ["archive", commit, ...paths], {
    cwd: ROOT,
    maxBuffer: 64 << 20,
  });
  execFileSync("tar", ["-x", "-C", directory], { input });
  execFileSync("npm", INSTALL, { cwd: directory, env: USER_ENVIRONMENT });

  const compiler = join(ROOT, "node_modules/.bin/tsc");
  writeFileSync(join(directory, "tsconfig.release.json"), JSON.stringify(TSCONFIG));
  execFileSync(compiler, ["-p", "tsconfig.release.json", "--singleThreaded"], {
    cwd: directory,
    stdio: "inherit",
  });
  for (const name of readdirSync(join(directory, "scripts"))) {
    if (name.endsWith(".mjs")) adapt(join(directory, "scripts", name));
  }
  for (const script of BUILD_STEPS.filter((path) => existsSync(join(directory, path)))) {
    execFileSync(process.execPath, [script], { cwd: directory, stdio: "inherit" });
  }
}

function adapt(script: string): void {
  const text = readFileSync(script, "utf8")
    // No test reads the source maps, which take much of the bundler's time.
    .replace("sourcemap: true", "sourcemap: false")
    // Node runs no TypeScript below `node_modules`.
    .replaceAll(/from "\.\.\/src\/(.+)\.ts"/g, 'from "../build/$1.js"');
  writeFileSync(script, text);
}
