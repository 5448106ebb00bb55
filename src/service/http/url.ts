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

/** Returns the number of partitions that the URL means: 1 unless it has a topic's bare name. */
async function partitionsInUrl({ log, node }: ServiceContext, url?: string): Promise<number> {
  if (isDefaultLog(log) || namesOnePartition(nameInUrl(url) ?? log.name)) return 1;
  return countPartitions(node, log.name);
}

/** @throws LogError INVALID_ARGUMENT if a call would cover only partition 0 of the URL's topic */
export async function refuseWholeTopic(context: ServiceContext, url?: string): Promise<void> {
  const partitions = await partitionsInUrl(context, url);
  if (partitions > 1) throw needsPartition(context.log.name, partitions);
}

/**
 * Returns a warning if the URL names a topic with several partitions, because the request uses only
 * partition 0.
 */
export async function otherPartitions(
  context: ServiceContext,
  url: string | undefined,
  use: PartitionUse,
): Promise<string | undefined> {
  const { name } = context.log;
  const partitions = await partitionsInUrl(context, url);
  return partitions > 1 ? `the log ${name} ${usesOnlyFirst(name, partitions, use)}` : undefined;
}
