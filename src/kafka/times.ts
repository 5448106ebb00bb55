import type { ReplicaApi } from "../runtime/replica/replica-api.ts";

/** Kafka's timestamp for a time that is unknown. */
export const NO_TIME = -1;

export interface TimedOffset {
  readonly offset: number;
  readonly timestamp: number;
}

/** Whether the Kafka port stores and serves the producers' timestamps in this log. */
export function usesCreateTime({ settings }: ReplicaApi): boolean {
  return settings.current()?.messageTimestampType === "CreateTime";
}
