// This file finds the log that a URL such as `/logs/<name>/records` refers to.
import { DEFAULT_LOG_NAME, isDefaultLog } from "../../common/log-id.ts";
import {
  namesOnePartition,
  needsPartition,
  type PartitionUse,
  storedName,
  usesOnlyFirst,
} from "../../common/partition-name.ts";
import type { ServiceContext } from "../context.ts";
import { countPartitions } from "../logs.ts";

const RECORDS_PATH = /^(?:\/logs\/([^/?]*))?\/records(?:\?|$)/;

/**
 * Returns the log name as the URL spells it. Only `%40` is decoded: most libraries encode the `@`
 * before a partition number, and no other character of a name needs encoding.
 */
function nameInUrl(url = ""): string | undefined {
  const found = RECORDS_PATH.exec(url);
  return found === null ? undefined : (found[1]?.replace("%40", "@") ?? DEFAULT_LOG_NAME);
}

/** Returns the name of the log in a records URL, or undefined for any other URL. */
export function logOfUrl(url: string | undefined): string | undefined {
  const name = nameInUrl(url);
  return name && storedName(name);
}

/**
 * Returns a warning if the URL names a topic with several partitions, because the request uses only
 * partition 0.
 * @throws LogError INVALID_ARGUMENT for such a read, whose answer would be incomplete
 */
export async function otherPartitions(
  { log, node }: ServiceContext,
  url: string | undefined,
  use: PartitionUse,
): Promise<string | undefined> {
  if (isDefaultLog(log) || namesOnePartition(nameInUrl(url) ?? log.name)) return undefined;
  const partitions = await countPartitions(node, log.name);
  if (partitions <= 1) return undefined;
  if (use === "reads") throw needsPartition(log.name, partitions);
  return `the log ${log.name} ${usesOnlyFirst(log.name, partitions, use)}`;
}
