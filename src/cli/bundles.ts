/**
 * The commands of each small bundle. Such a bundle is one file, which V8 scans whole, so commands
 * that need much other code stay in `all`. The files of a command `x` must be named `commands/x.ts`
 * or `commands/x-*.ts`.
 */
export const SMALL_BUNDLES: Readonly<Record<string, readonly string[]>> = {
  node: ["start"],
  client: [
    ...["append", "tail", "get", "kv", "log", "group", "queue", "producer", "context"],
    ...["status", "wait", "check", "members", "version"],
  ],
};

/** Returns the name of the smallest bundle that can run this command line. */
export function bundleFor(words: readonly string[]): string {
  if (words.every((word) => word === "--help" || word === "--version")) return "client";
  const [first = ""] = words;
  return Object.entries(SMALL_BUNDLES).find(([, names]) => names.includes(first))?.[0] ?? "all";
}
