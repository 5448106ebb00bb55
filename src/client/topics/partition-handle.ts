import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { exactName } from "../../common/partition-name.ts";
import type { Log } from "../log.ts";
import type { Client } from "../log-client.ts";

/**
 * Opens one partition. Even if it is the only one of its topic, the handle never asks for others,
 * so its calls need no majority for the default log.
 */
export function partitionHandle(client: Client, name: string, id?: string): Log {
  return name === DEFAULT_LOG_NAME ? client : client.log(exactName(name), { id });
}
