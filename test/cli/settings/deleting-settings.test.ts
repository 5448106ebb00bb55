import { describe, expect, it } from "vitest";
import { deletionsBy } from "../../../src/cli/settings/deleting-settings.ts";
import { assignment } from "../../../src/cli/settings/settings-text.ts";
import type { LogSettings } from "../../../src/client/index.ts";
import { DEFAULT_LOG_SETTINGS } from "../../../src/statemachine/settings.ts";

const COMPACT = "cleanup.policy=compact";

function settings(text: string): LogSettings {
  const changes = Object.fromEntries(text.split(" ").filter(Boolean).map(assignment));
  return { ...DEFAULT_LOG_SETTINGS, ...changes } as LogSettings;
}

describe("a change of settings", () => {
  it.each([
    ["", "retention.ms=7d", /older than 7d/],
    ["retention.bytes=2GiB", "retention.bytes=1GiB", /down to 1GiB/],
    ["", COMPACT, /all records of a key but the newest/],
    [`${COMPACT} min.compaction.lag.ms=1h`, COMPACT, /all records of a key but the newest/],
    [COMPACT, `${COMPACT} delete.retention.ms=1s`, /^tombstones/],
  ])("from '%s' to '%s' deletes records", (before, after, records) => {
    expect(deletionsBy(settings(before), settings(after)).join()).toMatch(records);
  });

  it.each([
    ["retention.ms=1h", "retention.ms=7d"],
    ["retention.ms=1h", "retention.ms=unlimited"],
    ["retention.ms=1h", "retention.ms=1h segment.bytes=1MiB"],
    [COMPACT, "cleanup.policy=delete"],
    [COMPACT, "cleanup.policy=compact,delete"],
    ["", "delete.retention.ms=1s local.retention.ms=1s"],
  ])("from '%s' to '%s' deletes none", (before, after) => {
    expect(deletionsBy(settings(before), settings(after))).toEqual([]);
  });
});
