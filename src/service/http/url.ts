// This file finds the log that a URL such as `/logs/<name>/records` refers to.
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { namesOnePartition } from "../../common/partition-name.ts";

const RECORDS_PATH = /^(?:\/logs\/([^/?]*))?\/records(?:\?|$)/;

/**
 * Returns the name of the log in a records URL, or undefined for any other URL. Only `%40` is
 * decoded: most libraries encode the `@`, and no other character of a name needs encoding.
 */
export function logOfUrl(url = ""): string | undefined {
  const found = RECORDS_PATH.exec(url);
  return found === null ? undefined : (found[1]?.replace("%40", "@") ?? DEFAULT_LOG_NAME);
}

/** Whether a records URL means all partitions of a topic, also those that are added later. */
export function meansTopic(url: string | undefined): boolean {
  const name = logOfUrl(url) ?? DEFAULT_LOG_NAME;
  return name !== DEFAULT_LOG_NAME && !namesOnePartition(name);
}
