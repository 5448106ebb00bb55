import type { Client, Log, LogSettings } from "../../client/index.ts";
import { topicOf } from "../../common/topics.ts";
import { deletionsBy } from "../../node/config/setting-deletions.ts";
import { partitionsIn } from "../connection/cluster-logs.ts";
import { pluralize } from "../output/numbers.ts";
import { confirm } from "../output/terminal.ts";

/**
 * Asks on a terminal if the settings let the nodes delete records, now or later. Returns whether
 * the user has agreed. Without that, the leader refuses a change that deletes records at once.
 * @throws Failure if the user declines
 */
export async function confirmDeletions(
  client: Client,
  log: Log,
  wanted: Partial<LogSettings>,
): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return false;
  const partitions = await partitionsIn(client, log.name);
  const isOne = partitions.length <= 1;

  const deletions = new Set<string>();
  let offsets = 0;
  for (const one of isOne ? [log] : partitions.map(({ name }) => client.log(name))) {
    // Each partition's settings are read, because an interrupted change may have left the
    // partitions with different ones.
    const current = await one.admin.settings();
    const own = deletionsBy(current, { ...current, ...wanted });
    if (own.length === 0) continue;

    const { highWatermark, logStartOffset } = await one.offsets();
    if (highWatermark === logStartOffset) continue;
    offsets += highWatermark - logStartOffset;
    for (const { records } of own) deletions.add(records);
  }
  if (deletions.size === 0) return false;

  const where = isOne ? "" : ` in ${partitions.length} partitions`;
  await confirm(
    `The log ${topicOf(log.name)} has ${pluralize(offsets, "offset")}${where}. ` +
      `With these settings, every node deletes for good${isOne ? "" : ", in each partition"}:\n` +
      `${[...deletions].map((records) => `  - ${records}\n`).join("")}Change the settings?`,
    "nothing was changed",
    "--yes changes the settings without a question",
  );
  return true;
}
