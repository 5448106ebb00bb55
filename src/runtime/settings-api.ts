/** This file exports the stateless rules for log settings that the network services need. */
export {
  areSameSettings,
  compacts,
  deletes,
  type LogSettings,
  MIN_FITTED_SEGMENT_BYTES,
  MIN_PURGE_MS,
} from "../statemachine/settings.ts";
export { KAFKA_TOPIC_CHANGES } from "./replica/cluster-versions.ts";
