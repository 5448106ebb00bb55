// Finds test files by what they contain, so that no list elsewhere has to name them.
import { existsSync, globSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "../..");
const SEED_MODULE = "test/support/seed.ts";

/** A test file gets a tag from a line such as `// @module-tag macos`. */
export const TAGS = [
  { name: "macos", description: "It tests what differs on macOS: locks, processes, open files." },
  { name: "longest", description: "It takes minutes, so it begins before the other files." },
  { name: "release", description: "Some of its checks exist only in the second tier." },
  {
    name: "release-only",
    description: "It is costly and rarely breaks, so .ci/run leaves it out.",
  },
] as const;

type Tag = (typeof TAGS)[number]["name"];

const read = (path: string): string => readFileSync(resolve(ROOT, path), "utf8");

/** Returns the paths of all test files, from the root of the repository. */
export function testFiles(): string[] {
  return globSync("test/**/*.test.ts", { cwd: ROOT }).toSorted();
}

export function hasTag(test: string, tag: Tag): boolean {
  return new RegExp(`^// @module-tag ${tag}$`, "m").test(read(test));
}

export function filesWithTag(tag: Tag): string[] {
  return testFiles().filter((path) => hasTag(path, tag));
}

/** Tells whether a test imports fast-check or the seed's module, also through its helpers. */
export function takesSeed(test: string): boolean {
  const files = new Set([test]);
  // The loop also visits what it adds.
  for (const path of files) {
    if (!path.startsWith("test/") || !existsSync(join(ROOT, path))) continue;
    const text = read(path);
    if (path === SEED_MODULE || text.includes('from "fast-check"')) return true;
    for (const [, specifier = ""] of text.matchAll(/from "(\.[^"]+)"/g)) {
      files.add(join(dirname(path), specifier));
    }
  }
  return false;
}
