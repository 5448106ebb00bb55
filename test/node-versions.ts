import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Import, importsOf } from "./support/tidy/imports.ts";
import { readTree } from "./support/tidy/source-file.ts";

const ROOT = join(import.meta.dirname, "..");

/** These modules and functions give the same results on every version of Node. */
const NEUTRAL = /^(vitest|fast-check|zod|node:(assert.*|buffer|path|url))$/;
const NEUTRAL_FUNCTIONS =
  /^import \{ (crc32|createHash(, type Hash)?|setImmediate( as \w+)?) \} from "node:.+";$/gm;
/** Some helpers import the cipher, but use it only for a test that asks for encryption. */
const CIPHER = "src/storage/encryption/aes-gcm.ts";
const ENCRYPTS = /crypt|cipher|sealer|testKey|(OLD|NEW)_KEY/i;
/** This test only lets esbuild, which is a native program, look at the files of the page. */
const OF_BUILT_FILES = "test/view/bundles.test.ts";

function valueImportsOf(path: string): readonly Import[] {
  if (!existsSync(join(ROOT, path))) return [];
  const text = readFileSync(join(ROOT, path), "utf8").replaceAll(NEUTRAL_FUNCTIONS, "");
  return importsOf({ path, text }).filter(({ typeOnly }) => !typeOnly);
}

/** Returns the files that a test and its helpers import, and the test itself. */
function filesOf(test: string): readonly string[] {
  const files = new Set([test]);
  // The loop also visits what it adds.
  for (const path of files) {
    if (path.startsWith("src/")) continue;
    for (const { target } of valueImportsOf(path)) if (target !== undefined) files.add(target);
  }
  return [...files];
}

const isSimulator = (path: string): boolean => path.startsWith("src/sim/");

const usesNode = (path: string): boolean =>
  valueImportsOf(path).some(({ specifier, target }) => !target && !NEUTRAL.test(specifier));

/**
 * Tells whether a test can behave differently on another version of Node. It cannot if it runs on
 * the simulator, and none of its other files uses a module of Node or a package. `.ci/run` compares
 * the simulator's traces on all versions.
 */
function dependsOnNode(test: string): boolean {
  const encrypts = ENCRYPTS.test(readFileSync(join(ROOT, test), "utf8"));
  const files = filesOf(test).filter((path) => encrypts || path !== CIPHER);
  return !files.some(isSimulator) || files.some((path) => !isSimulator(path) && usesNode(path));
}

/** Returns the test files that are worth repeating on other versions of Node. */
export function testsThatUseNode(): readonly string[] {
  return readTree(ROOT, "test")
    .map(({ path }) => path)
    .filter((path) => path.endsWith(".test.ts") && path !== OF_BUILT_FILES)
    .filter(dependsOnNode);
}
