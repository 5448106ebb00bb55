import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import type { Plugin } from "vitest/config";

const SOURCE = resolve(import.meta.dirname, "../../src");
const BUILT = resolve(import.meta.dirname, "../../dist");

/**
 * Redirects imports of `src/` to the compiled files, which Node loads itself. Otherwise Vitest
 * would transform the source again for each test file, and into slower code.
 */
export const builtSource: Plugin = {
  name: "built-source",
  enforce: "pre",
  config: () => ({ test: { server: { deps: { external: [/\/dist\/.*\.js$/] } } } }),
  resolveId(specifier, importer) {
    if (importer === undefined || !specifier.startsWith(".")) return undefined;
    const path = relative(SOURCE, resolve(dirname(importer), specifier));
    if (path.startsWith("..")) return undefined;
    const built = join(BUILT, path.replace(/\.ts$/, ".js"));
    // The source files of the page are only bundled, so they have no compiled file.
    return existsSync(built) ? built : undefined;
  },
};
