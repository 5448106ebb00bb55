import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import type { Plugin } from "vitest/config";
import type { Vitest } from "vitest/node";

const SOURCE = resolve(import.meta.dirname, "../../src");
const BUILT = resolve(import.meta.dirname, "../../dist");

let runner: Vitest | undefined;

/**
 * Redirects imports of `src/` to the compiled files, which Node loads itself. Otherwise Vitest
 * would transform the source again for each test file, and into slower code.
 *
 * Coverage needs the transformed source, because Vitest counts wrong lines in a compiled file.
 */
export const builtSource: Plugin = {
  name: "built-source",
  enforce: "pre",
  config: () => ({ test: { server: { deps: { external: [/\/dist\/.*\.js$/] } } } }),

  configureVitest({ vitest }) {
    runner = vitest;

    // Some tests load `dist/` themselves, and its source maps would lead into `src/`.
    const { coverage } = vitest.config;
    coverage.exclude = [...new Set([...coverage.exclude, "dist/**", "test/**"])];
  },

  resolveId(specifier, importer) {
    if (runner?.config.coverage.enabled === true) return undefined;
    if (importer === undefined || !specifier.startsWith(".")) return undefined;

    const path = relative(SOURCE, resolve(dirname(importer), specifier));
    if (path.startsWith("..")) return undefined;

    const built = join(BUILT, path.replace(/\.ts$/, ".js"));
    // The source files of the page are only bundled, so they have no compiled file.
    return existsSync(built) ? built : undefined;
  },
};
