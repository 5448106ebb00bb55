/** This file exports the rules for log settings that the network ports need. They have no state. */
export {
  areSameSettings,
  compacts,
  deletes,
  type LogSettings,
  MAX_KAFKA_MESSAGE_BYTES,
  MAX_SETTING_MS,
  MIN_FITTED_SEGMENT_BYTES,
  MIN_PURGE_MS,
} from "../statemachine/settings.ts";
export { kafkaTopicChanges } from "./replica/features.ts";
