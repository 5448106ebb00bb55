import { checkTopicName } from "../../../common/log-id.ts";

/**
 * The compacted topic of a run with `keyedTopic`. The keys of each partition are written out, so
 * that the checks do not ask the code that they judge. The last one is written so rarely that its
 * tombstone has time to be dropped.
 */
export const KEYED_TOPIC = {
  name: checkTopicName("people"),
  partitions: 3,
  keys: [
    ["k2", "k5", "k11", "k12"],
    ["k3", "k4", "k6", "k7"],
    ["k1", "k8", "k9", "k13"],
  ],
} as const;
