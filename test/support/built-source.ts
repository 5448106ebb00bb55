import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import type { Plugin } from "vitest/config";

const SOURCE = resolve(import.meta.dirname, "../../src");
const BUILT = resolve(import.meta.dirname, "../../dist");

/**
 * Imports of `src/` get what the compiler has made of it, and Node loads that itself. Vitest would
 * transform the source again for each test file, into slower code.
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
    // The files of the page are only bundled.
    return existsSync(built) ? built : undefined;
  },
};
