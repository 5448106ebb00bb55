import type { Client, Log, LogSettings } from "../../client/index.ts";
import type { DeletingSetting } from "../../common/log-settings.ts";
import { exactName } from "../../common/partition-name.ts";
import { topicOf } from "../../common/topics.ts";
import { countOverLimit } from "../../runtime/replica/truncation/deletable-segments.ts";
import { partitionsIn } from "../connection/cluster-logs.ts";
import { EXIT, Failure } from "../failure.ts";
import { pluralize } from "../output/numbers.ts";
import { confirm } from "../output/terminal.ts";
import { deletionsBy } from "./deleting-settings.ts";
import { firstYoung } from "./first-young.ts";

/** A record that expires within this time counts as deleted at once: nobody could step in. */
const AT_ONCE_MS = 60_000;

const HINT = "--yes changes the settings without a question";

/**
 * Asks on a terminal if the settings let the nodes delete records, now or later. A script cannot
 * answer, so it is refused, but only if records would be deleted at once.
 * @throws Failure unless the change may go on
 */
export async function confirmDeletions(
  client: Client,
  log: Log,
  wanted: Partial<LogSettings>,
): Promise<void> {
  const canAsk = process.stdin.isTTY && process.stderr.isTTY;
  const partitions = await partitionsIn(client, log.name);
  const isOne = partitions.length <= 1;

  const deletions = new Set<string>();
  let offsets = 0;
  for (const one of isOne ? [log] : partitions.map(({ name }) => client.log(exactName(name)))) {
    // Each partition's settings are read, because an interrupted change may have left the
    // partitions with different ones.
    const current = await one.admin.settings();
    const after = { ...current, ...wanted };
    const own = deletionsBy(current, after);
    if (own.length === 0) continue;

    const { highWatermark, logStartOffset } = await one.offsets();
    if (highWatermark === logStartOffset) continue;
    offsets += highWatermark - logStartOffset;
    for (const { records, setting } of own) {
      if (canAsk || (await deletesAtOnce(one, setting, after))) deletions.add(records);
    }
  }
  if (deletions.size === 0) return;

  const where = isOne ? "" : ` in ${partitions.length} partitions`;
  const has = `log ${topicOf(log.name)} has ${pluralize(offsets, "offset")}${where}`;
  if (!canAsk) {
    const what = `these settings would at once delete ${[...deletions].join(", and ")}`;
    const message = `nothing was changed: the ${has}, and ${what}`;
    throw new Failure(EXIT.invalidValue, "INVALID_ARGUMENT", message, HINT);
  }

  await confirm(
    `The ${has}. ` +
      `With these settings, every node deletes for good${isOne ? "" : ", in each partition"}:\n` +
      `${[...deletions].map((records) => `  - ${records}\n`).join("")}Change the settings?`,
    "nothing was changed",
    HINT,
  );
}

/**
 * Returns whether the log has records that the changed `setting` no longer keeps. It reads no keys,
 * so every record that is old enough for a compaction counts.
 */
async function deletesAtOnce(
  log: Log,
  setting: DeletingSetting,
  after: LogSettings,
): Promise<boolean> {
  const { logStartOffset, segments } = await log.admin.segments();
  const oldest = segments.find((one) => one.nextOffset > Math.max(one.baseOffset, logStartOffset));
  if (oldest === undefined) return false;

  const areOld = async (endOffset: number, ageMs: number | null): Promise<boolean> =>
    ageMs !== null &&
    (ageMs <= AT_ONCE_MS || (await firstYoung(log, ageMs - AT_ONCE_MS)) >= endOffset);
  const isTooOld = () => areOld(oldest.nextOffset, after.retentionMs);

  // An active segment above the limit ends with the next append, and is deleted soon after it.
  const limit = after.retentionBytes ?? Number.POSITIVE_INFINITY;
  const isTooLarge =
    countOverLimit(segments, limit) > segments.indexOf(oldest) ||
    (segments.at(-1)?.bytes ?? 0) > limit;

  if (setting === "retentionMs") return isTooOld();
  if (setting === "retentionBytes") return isTooLarge;
  if (setting === "retentionKeepUnprocessed") return isTooLarge || isTooOld();

  // The other settings concern tombstones, which must first be old enough for a compaction.
  const staysMs = setting === "minCompactionLagMs" ? 0 : after.deleteRetentionMs;
  return areOld(logStartOffset + 1, Math.max(after.minCompactionLagMs, staysMs));
}
