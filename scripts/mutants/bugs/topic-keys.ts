import type { Mutant } from "../mutant.ts";

const TOPIC_KEYS = { faults: "topic-keys" } as const;

/** Bugs in the keys of a topic with several partitions. */
export const TOPIC_KEY_BUGS: readonly Mutant[] = [
  {
    name: "stray-key-accepted",
    title: "a leader accepts a key that belongs in another partition",
    source: "Balsa 0.13.0",
    breaks: "A tombstone misses the value, so the deleted key comes back after a compaction.",
    edits: [
      {
        file: "features/keys/stray-keys.ts",
        find: "if (partitions === 1) return undefined;",
        replace: "if (partitions >= 1) return undefined;",
      },
    ],
    simulation: TOPIC_KEYS,
  },
  {
    name: "get-asks-first-partition",
    title: "a get in a topic asks partition 0, whatever the key is",
    source: "a topic's name that is taken for its first partition",
    breaks: "Most keys seem not to exist.",
    edits: [
      {
        file: "client/topics/topic.ts",
        find: "known.length === 1 ? 0 :",
        replace: "known.length >= 1 ? 0 :",
      },
    ],
    simulation: TOPIC_KEYS,
  },
  {
    name: "watch-misses-dropped-tombstone",
    title: "a watch notices dropped tombstones only in partition 0",
    source: "a Kafka consumer that is slower than delete.retention.ms",
    breaks: "A program's copy of the keys keeps a deleted one.",
    edits: [
      {
        file: "client/reading/view.ts",
        find: "check: deletionCheck(isFromFirst),",
        replace: "check: at === 0 ? deletionCheck(isFromFirst) : undefined,",
      },
    ],
    simulation: TOPIC_KEYS,
  },
];
