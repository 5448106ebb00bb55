// The program of a release is its file in `programs` and the files of all earlier releases. The
// programs are compiled, and never run. A comment "Refused since COMMIT" marks a known break in the
// next line. Until a release has a commit, its breaks are marked "Refused since the next release".
import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import { blocksOf } from "../manual/pages.ts";
import { PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";

/** The text of each file, by its name. */
type Files = Readonly<Record<string, string>>;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const COMMITS = RELEASES.map(({ commit }) => commit);
const FLAGS = [
  "--noEmit --strict --exactOptionalPropertyTypes --skipLibCheck --allowImportingTsExtensions",
  "--module nodenext --target es2022 --lib es2022 --types node --singleThreaded --pretty false",
].flatMap((line) => line.split(" "));

function programsOf(commits: readonly string[]): Files {
  const textOf = (name: string) => fs.readFileSync(join(import.meta.dirname, "programs", name));
  const names = commits.map((commit) => `${commit}.ts`);
  return Object.fromEntries(names.map((name) => [name, String(textOf(name))]));
}

/** Returns the places, as `file:line`, that are marked as refused since one of these releases. */
function knownBreaks(files: Files, releases: readonly string[]): string[] {
  const isMark = (line: string) => releases.some((one) => line.includes(`Refused since ${one}`));
  return Object.entries(files).flatMap(([name, text]) =>
    text.split("\n").flatMap((line, at) => (isMark(line) ? `${name}:${at + 2}` : [])),
  );
}

/** Compiles the files in a project that has the package in `directory` installed. */
function compile(files: Files, directory: string): string {
  const project = fs.mkdtempSync(join(tmpdir(), "balsa-programs-"));
  onTestFinished(() => fs.rmSync(project, { recursive: true }));
  fs.mkdirSync(join(project, "node_modules"));
  fs.symlinkSync(directory, join(project, "node_modules/balsa"));
  fs.symlinkSync(join(ROOT, "node_modules/@types"), join(project, "node_modules/@types"));
  fs.writeFileSync(join(project, "package.json"), '{ "type": "module" }');
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(join(project, name), text);

  const words = [join(ROOT, "node_modules/typescript/bin/tsc"), ...FLAGS, ...Object.keys(files)];
  const { stdout, stderr } = spawnSync(process.execPath, words, { cwd: project, encoding: "utf8" });
  return stdout + stderr;
}

/** Expects an error at each of these places, and no other output of the compiler. */
function expectErrorsAt(places: readonly string[], output: string): void {
  // The further lines of an error are indented.
  const errors = output.split(/\n(?! )/).filter((error) => error !== "");
  const placeOf = (error: string) => /^(.+?)\((\d+),/.exec(error)?.slice(1).join(":") ?? "";

  expect(errors.filter((error) => !places.includes(placeOf(error)))).toEqual([]);
  expect(new Set(errors.map(placeOf))).toEqual(new Set(places));
}

describe("today's declarations", () => {
  it("compile the manual's mock and every release's program, except for the known breaks", () => {
    const [mock] = blocksOf("docs/reference/versions.md");
    expect(mock?.language).toBe("ts");
    const files = { ...programsOf(COMMITS), "mock.ts": mock?.text ?? "" };

    expectErrorsAt(knownBreaks(files, [...COMMITS, "the next release"]), compile(files, ROOT));
  });
});

// This proves that each program was valid in its release, and that each mark names the right one.
describe.each(byTier([], COMMITS))("the declarations of release %s", (commit) => {
  it("compile its program, and the earlier ones except for the breaks until then", () => {
    const released = COMMITS.slice(0, COMMITS.indexOf(commit) + 1);
    const files = programsOf(released);
    const { directory } = new PreviousRelease(commit, { withTypes: true });

    expect(knownBreaks(programsOf([commit]), released)).toEqual([]);
    expectErrorsAt(knownBreaks(files, released), compile(files, directory));
  });
});
