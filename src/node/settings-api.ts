/** This file exports the stateless rules for log settings that the network services need. */
export {
  areSameSettings,
  awaitsKeyRouting,
  compacts,
  deletes,
  kafkaTopicChanges,
  type LogSettings,
  looksUpKeys,
  MIN_FITTED_SEGMENT_BYTES,
  MIN_PURGE_MS,
  withKeyRouting,
} from "../statemachine/settings.ts";
