import type { Mutant } from "../mutant.ts";

const KEY_INDEX = { faults: "key-index" } as const;

/** Bugs in the history of a key. */
export const KEY_INDEX_BUGS: readonly Mutant[] = [
  {
    name: "history-from-cache-only",
    title: "a lookup of a key's offsets skips the index files that are not in memory",
    source: "a cache miss that is taken for an empty result",
    breaks: "A history lacks old records, so the state that a program builds from it is wrong.",
    edits: [
      {
        file: "features/keys/history/indexed-keys.ts",
        find: "if (found === ON_DISK) isComplete = false;",
        replace: "if (found === ON_DISK) isComplete = true;",
      },
    ],
    simulation: KEY_INDEX,
  },
  {
    name: "newest-from-oldest-file",
    title: "a condition on a key is compared with the oldest index file that has the key",
    source: "the levels of a log-structured merge tree, searched in the wrong order",
    breaks: "Appends to an unchanged key are refused, and stale ones are written.",
    edits: [
      {
        file: "features/keys/history/indexed-keys.ts",
        find: "const file = this.files[at] as KeyFile;",
        replace: "const file = this.files.at(-1 - at) as KeyFile;",
      },
    ],
    simulation: KEY_INDEX,
  },
  {
    name: "silent-lost-beginning",
    title: "a tail of a key begins at the start of a trimmed log without saying so",
    source: "what a tail does in a log without an index",
    breaks: "A program takes the rest of a history for all of it.",
    edits: [
      {
        file: "client/reading/tail.ts",
        find: 'if (onTrimmed !== "skip-to-start") throw lostBeginning(',
        replace: 'if (onTrimmed === "error") throw lostBeginning(',
      },
    ],
    simulation: KEY_INDEX,
  },
];
