import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryPath } from "../../scripts/support/repository-path.ts";
import { IS_SECOND_TIER } from "./seed.ts";

/** This stands in for the build. Like the build, it fails if its tools are not installed. */
const COPYING_BUILD = `import { cpSync } from "node:fs";
import "esbuild";
import "typescript";

process.chdir(import.meta.dirname + "/..");
cpSync("built", "dist", { recursive: true });
`;

/**
 * Copies the current files to `target`, with nothing installed and no `dist/`. In tier one, the
 * build of the copy does not compile, but delivers what the build of this checkout has made.
 * `.ci/first-minutes` shows that a clean clone compiles.
 */
export function copyCheckout(target: string): void {
  const list = ["ls-files", "--cached", "--others", "--exclude-standard"];
  const files = execFileSync("git", list, { cwd: repositoryPath("."), encoding: "utf8" });
  for (const file of files.trimEnd().split("\n"))
    if (existsSync(repositoryPath(file))) cpSync(repositoryPath(file), join(target, file));
  if (IS_SECOND_TIER) return;
  // Tests may be writing to these folders meanwhile.
  const others = ["dist/examples", "dist/scripts"].map((path) => repositoryPath(path));
  const filter = (path: string) => !others.includes(path) && !path.endsWith(".map");
  cpSync(repositoryPath("dist"), join(target, "built"), { recursive: true, filter });
  writeFileSync(join(target, "scripts/build.mjs"), COPYING_BUILD);
  keepOnlyBuildTools(join(target, "package.json"));
}

/** The tools of the tests take longer to install than all other packages. */
function keepOnlyBuildTools(path: string): void {
  const manifest = JSON.parse(readFileSync(path, "utf8"));
  const { esbuild, typescript } = manifest.devDependencies;
  writeFileSync(path, JSON.stringify({ ...manifest, devDependencies: { esbuild, typescript } }));
}
