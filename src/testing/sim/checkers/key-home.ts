import { partitionOf } from "../../../common/partition-name.ts";
import { KEYED_TOPIC } from "../clients/keyed-topic.ts";
import { defineCheck } from "./check.ts";

export const keyHome = defineCheck({
  name: "key-home",
  id: "K55 home of a key",
  sentence:
    "In a topic with `key.routing=hash`, a key is written only to the partition of its hash.",
  skips: ({ namedLogs }) => [namedLogs === undefined && "the run had no named logs"],
  check({ namedLogs }, found) {
    for (const { name, record } of namedLogs?.logs ?? []) {
      const { partition, topic } = partitionOf(name);
      if (topic !== KEYED_TOPIC.name) continue;

      const own: readonly string[] = KEYED_TOPIC.keys[partition] ?? [];
      for (const { keys = [], offset } of record.appends) {
        const stray = keys.find((key) => key !== undefined && !own.includes(key));
        if (offset === undefined || stray === undefined) continue;
        found.add(`partition ${partition} of ${topic} has accepted the key ${stray}`, { offset });
      }
    }
  },
});
