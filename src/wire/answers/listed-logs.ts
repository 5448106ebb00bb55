import { type WithPartitionName, withPartitionNames } from "../../common/stored-name.ts";
import type { ListLogsResponse, WireListedLog } from "../messages/log-messages.ts";

export type ListedLog = WithPartitionName<WireListedLog>;

export interface ListedLogs extends Omit<ListLogsResponse, "logs"> {
  readonly logs: readonly ListedLog[];
}

/** Decodes the answer of `ListLogs`. */
export function listedLogs(answer: ListLogsResponse): ListedLogs {
  return { ...answer, logs: withPartitionNames(answer.logs) };
}
