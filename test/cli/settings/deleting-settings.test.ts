import { describe, expect, it } from "vitest";
import {
  retentionNote,
  sizeNotes,
  unaskedDeletions,
  withImpliedLimits,
} from "../../../src/cli/settings/deleting-settings.ts";
import { assignment } from "../../../src/cli/settings/settings-text.ts";
import type { LogSettings } from "../../../src/client/index.ts";
import { deletionsBy } from "../../../src/node/config/setting-deletions.ts";
import { DEFAULT_LOG_SETTINGS } from "../../../src/statemachine/settings.ts";

const COMPACT = "cleanup.policy=compact";

function changes(text: string): Partial<LogSettings> {
  return Object.fromEntries(text.split(" ").filter(Boolean).map(assignment));
}

function settings(text: string): LogSettings {
  return { ...DEFAULT_LOG_SETTINGS, ...changes(text) } as LogSettings;
}

describe("the note on a new log", () => {
  const NONE = "retention.ms=unlimited retention.bytes=unlimited";
  const noteOn = (ofNode: string, given: string) =>
    unaskedDeletions(changes(given), settings(`${NONE} ${ofNode} ${given}`));

  it("names what the node's configuration makes it delete", () => {
    expect(noteOn(`${COMPACT},delete retention.ms=7d`, "segment.records=5")).toBe(
      "cleanup.policy=compact,delete retention.ms=7d, so it deletes " +
        "all records of a key but the newest, and records that are older than 7d",
    );
  });

  it("is left out if the user has asked for all deletions", () => {
    expect(noteOn("segment.bytes=1MiB", "")).toBeUndefined();
    expect(noteOn("retention.ms=7d", `${COMPACT},delete retention.ms=1d`)).toBeUndefined();
  });
});

describe("the note on a size limit", () => {
  it("gives the sum of a topic's partitions", () => {
    expect(sizeNotes(changes("retention.bytes=1MiB"), 6)).toEqual([
      "retention.bytes=1MiB counts for each of the 6 partitions, which makes 6MiB in all",
    ]);
    expect(sizeNotes(changes("local.retention.bytes=1GiB"), 2)).toEqual([
      expect.stringMatching(/^local.retention.bytes=1GiB .* 2GiB in all$/),
    ]);
  });

  it("is left out for one partition, and without a limit", () => {
    expect(sizeNotes(changes("retention.bytes=1MiB"), 1)).toEqual([]);
    expect(sizeNotes(changes("retention.bytes=unlimited"), 6)).toEqual([]);
  });
});

describe("the note on retention", () => {
  const DEFAULTS = "segment.ms=7d retention.ms=unlimited retention.bytes=unlimited";
  const noteOn = (before: string, given: string) =>
    retentionNote(changes(given), settings(`${DEFAULTS} ${before} ${given}`));

  it.each([
    ["", "retention.ms=7d", /after 7d to 14d, .* segment.ms is 7d$/],
    ["retention.ms=7d", "segment.ms=1d", /after 7d to 8d, .* segment.ms is 1d$/],
    ["", "retention.ms=1h", /after 1h to 7d1h, /],
    ["segment.ms=unlimited", "retention.ms=7d", /after 7d or later, .* is unlimited$/],
    [`${COMPACT},delete`, "retention.ms=7d", /after 7d or later, .* compacted files$/],
    ["retention.bytes=1GiB", "retention.ms=7d", /retention.bytes may delete it earlier$/],
    ["retention.keep.unprocessed=true", "retention.ms=7d", /unprocessed record stays longer$/],
  ])("says when a record is deleted, with '%s' and the new '%s'", (before, given, note) => {
    expect(noteOn(before, given)).toMatch(note);
  });

  it.each([
    ["retention.ms=7d", "retention.ms=unlimited"],
    ["retention.ms=7d", "segment.bytes=1MiB"],
    ["", "segment.ms=1d"],
  ])("is absent with '%s' and the new '%s'", (before, given) => {
    expect(noteOn(before, given)).toBeUndefined();
  });
});

describe("a change of settings", () => {
  it.each([
    ["", "retention.ms=7d", /older than 7d/],
    ["retention.bytes=2GiB", "retention.bytes=1GiB", /down to 1GiB/],
    ["key.index=true", "key.index=true retention.ms=1d", /older than 1d; .* --on-trimmed/],
    ["", COMPACT, /all records of a key but the newest/],
    [`${COMPACT} min.compaction.lag.ms=1h`, COMPACT, /all records of a key but the newest/],
    [COMPACT, `${COMPACT} delete.retention.ms=1s`, /^tombstones/],
    [COMPACT, `${COMPACT} max.compaction.lag.ms=1d`, /jobs that have not run/],
  ])("deletes records if it goes from '%s' to '%s'", (before, after, records) => {
    const deletions = deletionsBy(settings(before), settings(after));
    expect(deletions.map((one) => one.records).join()).toMatch(records);
  });

  it.each([
    ["retention.ms=1h", "retention.ms=7d"],
    ["retention.ms=1h", "retention.ms=unlimited"],
    ["retention.ms=1h", "retention.ms=1h segment.bytes=1MiB"],
    [COMPACT, "cleanup.policy=delete"],
    [`${COMPACT} max.compaction.lag.ms=7d`, `${COMPACT} max.compaction.lag.ms=1d`],
    [COMPACT, "cleanup.policy=compact,delete"],
    ["", "delete.retention.ms=1s local.retention.ms=1s"],
  ])("deletes no records if it goes from '%s' to '%s'", (before, after) => {
    expect(deletionsBy(settings(before), settings(after))).toEqual([]);
  });

  it.each([
    ["segment.bytes=8MiB", "retention.bytes=2MiB", ""],
    ["local.retention.bytes=2GiB", "retention.bytes=1GiB", "local.retention.bytes=1GiB"],
    ["local.retention.ms=7d", "retention.ms=1d", "local.retention.ms=1d"],
    ["local.retention.ms=7d", "retention.bytes=unlimited retention.ms=unlimited", ""],
  ])("goes from '%s' to '%s' and also sets '%s'", (before, given, implied) => {
    const all = withImpliedLimits(settings(before), changes(given));
    expect(all).toEqual(changes(`${given} ${implied}`));
  });
});
