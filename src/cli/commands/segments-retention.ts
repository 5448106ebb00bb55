import type { LogSettings } from "../../client/index.ts";
import { type LogIndex, LogIndex as Index, type Offset } from "../../common/brand.ts";
import { parseDurationMs, parseSizeBytes } from "../../runtime/config/quantity.ts";
import {
  bytesOf,
  decideRetention,
  type RetentionInput,
} from "../../runtime/replica/truncation/retention.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import { inOnePartition } from "../arguments/log-flag.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { sizeText } from "../../common/event-text.ts";
import { settingsFrom } from "../../statemachine/settings.ts";
import { pluralize } from "../output/numbers.ts";
import { printRows } from "../output/output.ts";
import {
  deletionText,
  reasonText,
  findSegments,
  isPath,
  type SegmentView,
} from "../directories/segment-view.ts";
import { firstYoung } from "../settings/first-young.ts";
import { settingKey, valueText } from "../settings/settings-text.ts";
import { say } from "../output/terminal.ts";

export const retention = defineCommand({
  details:
    "Retention needs no command: the leader checks every second. --dry-run shows what it would\n" +
    "delete now, perhaps with other settings, and changes nothing.",
  positionals: { node: { describe: "Node (n1); default: the leader" } },
  flags: {
    "dry-run": { type: "boolean", describe: "Only what would be deleted now" },
    "retention-bytes": {
      read: parseSizeBytes,
      describe: "With --dry-run: in place of the setting",
    },
    "retention-ms": {
      read: parseDurationMs,
      describe: "With --dry-run: in place of the setting",
    },
    ...logFlags,
  },
  examples: [
    ["segments retention", "of the leader, which decides"],
    ["segments retention --dry-run --retention-bytes 1GiB", "before it is set"],
  ],
  async run(args) {
    const { node: where, dryRun, retentionBytes, retentionMs, writeOut } = args;
    if (where !== undefined && isPath(where)) {
      throw invalidValue("<node>", "a directory has no policy; name a node (n1)");
    }
    if (!dryRun && (retentionBytes ?? retentionMs) !== undefined) {
      throw invalidValue(
        retentionBytes === undefined ? "--retention-ms" : "--retention-bytes",
        "is for --dry-run",
        "`balsa config set retention.bytes=…` changes it, and deletes what --dry-run shows",
      );
    }

    const { segments } = await findSegments({ ...args, where });
    const current = await withLog(args, ({ admin }) => admin.settings());
    const settings: LogSettings = {
      ...current,
      retentionBytes: retentionBytes ?? current.retentionBytes,
      retentionMs: retentionMs ?? current.retentionMs,
    };

    const youngFrom = dryRun
      ? await withLog(inOnePartition(args), (log) => firstYoung(log, settings.retentionMs))
      : 0;
    const rows = dryRun
      ? expiredNow(withAges(segments, current), settings, youngFrom)
      : segments.map(rowOf);
    await printRows(writeOut, rows, [
      { header: "BASE", align: "right", value: ({ baseOffset }) => baseOffset },
      { header: "NEXT", align: "right", value: ({ nextOffset }) => nextOffset },
      { header: "BYTES", align: "right", value: ({ bytes }) => bytes },
      { header: "STATE", value: ({ state }) => state },
      { header: "WHY", value: ({ reason }) => reason, inTable: reasonText },
      { header: "GOES", value: deletionText },
      { header: "BECAUSE", value: ({ explanation }) => explanation },
    ]);

    if (writeOut !== "table") return;
    const waits = settings.retentionKeepUnprocessed ? (["retentionKeepUnprocessed"] as const) : [];
    const names = ["cleanupPolicy", "retentionBytes", "retentionMs", ...waits] as const;
    say(names.map((name) => `${settingKey(name)}=${valueText(name, settings[name])}`).join("  "));
    if (dryRun) say(totalOf(rows));
  },
});

type Row = ReturnType<typeof rowOf>;

function rowOf(segment: SegmentView) {
  const { baseOffset, nextOffset, bytes, state, goesAt } = segment;
  const { reason = "-", explanation = "-" } = segment;
  return { baseOffset, nextOffset, bytes, state, reason, explanation, goesAt };
}

/** Replaces each last timestamp with the time from which the node counts the segment's age. */
function withAges(
  segments: readonly SegmentView[],
  { retentionMs }: LogSettings,
): readonly SegmentView[] {
  if (typeof retentionMs !== "number") return segments;
  return segments.map((one) =>
    one.goesAt === undefined ? one : { ...one, lastTimestamp: one.goesAt - retentionMs },
  );
}

/**
 * Returns the segments that would be deleted with these settings. It uses the same function as the
 * nodes.
 * @param youngFrom the offset of the first record that is younger than `retention.ms`
 */
function expiredNow(
  segments: readonly SegmentView[],
  settings: LogSettings,
  youngFrom: number,
): readonly Row[] {
  const compacted = segments.filter(({ state }) => state === "compacted");
  const remote = segments.filter(({ state }) => state === "remote");
  const local = segments.filter((one) => !compacted.includes(one) && !remote.includes(one));

  const last = Index(Math.max(0, ...segments.map(({ lastIndex }) => lastIndex)));
  const offset = segments.find(
    ({ unprocessedBytes }) => unprocessedBytes !== undefined,
  )?.baseOffset;
  const sizes = new Map(segments.map(({ file, unprocessedBytes }) => [file, unprocessedBytes]));

  const input: RetentionInput = {
    settings: settingsFrom(({ name }) => settings[name] ?? undefined),
    segments: local as unknown as SegmentStatus[],
    remote: remote as unknown as SegmentStatus[],
    compacted: compacted as unknown as SegmentStatus[],
    compactedTo: (compacted.at(-1)?.lastIndex ?? 0) as LogIndex,
    snapshotMark: { index: last, timestamp: 0 },
    periods: [],
    // Later entries without records, such as a group's commits, do not keep a segment.
    minAgeMs: (at) => (at < youngFrom ? (settings.retentionMs ?? undefined) : undefined),
    logStartOffset: 0 as Offset,
    appliedIndex: last,
    nowMs: Date.now(),
    followers: [],
    unprocessed: () => (offset === undefined ? undefined : { offset, by: "unknown" }),
    recordBytes: ({ file }) => sizes.get(file),
  };

  // The leader seals an active segment that is too old, and decides again a moment later.
  const sealed = input.segments.map((one) => ({ ...one, state: "sealed" as const }));
  const rolls = decideRetention(input).roll !== undefined;
  const { expired } = decideRetention(rolls ? { ...input, segments: sealed } : input);

  return expired.map(({ segment, why }) => ({
    ...rowOf(segment),
    reason: "goes next",
    explanation: `${why} no longer keeps it`,
    goesAt: undefined,
  }));
}

function totalOf(deleted: readonly Row[]): string {
  const last = deleted.at(-1);
  if (last === undefined) return "nothing would be deleted";
  const bytes = bytesOf(deleted);
  return (
    `would be deleted: ${pluralize(deleted.length, "segment")}, ${sizeText(bytes)}; ` +
    `the log would start at ${last.nextOffset}`
  );
}
