import type { LogSettings } from "../../client/index.ts";
import { topicOf } from "../../common/topics.ts";
import type { ResolvedSetting } from "../../node/config/config.ts";
import { settingText } from "../../common/text/quantity.ts";
import { logFlags, partitionsIn, withLog } from "../connection/cluster-logs.ts";
import { defineCommand } from "../command.ts";
import { configFlags, configFlagsIn } from "../arguments/config-flags.ts";
import { confirmDeletions } from "../settings/confirm-deletions.ts";
import { notesOn, sizeNotes, withImpliedLimits } from "../settings/deleting-settings.ts";
import { loadConfig } from "../../server/node-config.ts";
import { type Column, type OutputFormat, printObject, printRows } from "../output/output.ts";
import {
  assignment,
  SETTING_NAMES,
  settingKey,
  type SettingName,
  settingNamed,
  valueText,
} from "../settings/settings-text.ts";
import { say } from "../output/terminal.ts";

export const print = defineCommand({
  details:
    "Takes the flags of `balsa start`. The YAML that it prints can be used as a file; --origins\n" +
    "shows where each setting was set: file and line, variable, flag or default.",
  flags: {
    origins: { type: "boolean", describe: "Show where each value comes from" },
    ...configFlags,
  },
  examples: [
    ["config print --config cluster/n1.yaml", "as YAML"],
    ["config print --config cluster/n1.yaml --origins", "as a table with origins"],
  ],
  async run(args) {
    const { writeOut, origins } = args;
    const { notices, settings } = await loadConfig(configFlagsIn(args));
    for (const notice of notices) say(`balsa: ${notice}`);
    if (origins === true || writeOut === "simple") {
      return printRows(writeOut, settings, [
        { header: "KEY", value: ({ key }) => key },
        { header: "VALUE", value: ({ value }) => settingText(value) },
        { header: "ORIGIN", value: ({ origin }) => origin },
      ]);
    }
    // yaml is CommonJS, so its part of the bundle has only a default export.
    const { stringify } = (await import("yaml")).default;
    const object = Object.fromEntries(settings.map(({ key, value }) => [key, value]));
    await printObject(writeOut, object, stringify(sectionsOf(settings), { lineWidth: 0 }));
  },
});

/**
 * Groups the settings by section, as the files in `cluster/` do. The rest of each key keeps its
 * dots.
 */
function sectionsOf(settings: readonly ResolvedSetting[]): object {
  const sections: Record<string, Record<string, unknown>> = {};
  for (const { key, value } of settings) {
    const dot = key.indexOf(".");
    const section = (sections[key.slice(0, dot)] ??= {});
    // Convert booleans and integers, so that YAML prints them without quotes.
    const isPlain = typeof value === "string" && /^(true|false|0|-?[1-9]\d*)$/.test(value);
    section[key.slice(dot + 1)] = isPlain ? JSON.parse(value) : value;
  }
  return sections;
}

function settingKeys(): readonly string[] {
  return [...SETTING_NAMES.keys()];
}

export const get = defineCommand({
  details:
    "The configuration of the first leader proposed them; since then they are replicated. Keys\n" +
    "are those of the file without log.: segment.bytes, retention.ms, snapshot.max.interval …",
  positionals: {
    key: { many: true, complete: settingKeys, describe: "Keys; default: all" },
  },
  flags: logFlags,
  examples: [
    ["config get", "all of them"],
    ["config get retention.bytes -w simple", "one, for a script"],
  ],
  async run(args) {
    const names = args.key.length > 0 ? args.key.map(settingNamed) : SETTING_NAMES.values();
    const settings = await withLog(args, ({ admin }) => admin.settings());
    await printSettings(args.writeOut, rowsOf(names, settings));
  },
});

export const set = defineCommand({
  details:
    "Writes an entry to the log, so all nodes change at the same point of it. Settings that are\n" +
    "not named stay. `unlimited` or -1 removes a limit, such as segment.ms or retention.*.\n" +
    "A retention below segment.bytes or local.retention.* lowers those too, and shows them.\n" +
    "retention.bytes counts for each partition.\n" +
    "On a terminal it asks first if the settings let the nodes delete records. In a script, a\n" +
    "change that deletes records at once needs --yes.\n" +
    "Retention deletes whole segments, so a record stays for up to retention.ms plus segment.ms.",
  positionals: {
    setting: {
      many: true,
      required: true,
      complete: settingKeys,
      describe: "key=value, as in the file without log.",
    },
  },
  flags: { yes: { alias: "y", type: "boolean", describe: "Do not ask" }, ...logFlags },
  examples: [
    ["config set retention.bytes=8MiB segment.bytes=1MiB", "both at once"],
    ["config set retention.ms=7d segment.ms=1d", "a record goes after 7 to 8 days"],
    ["config set retention.ms=unlimited", "keep records of any age"],
  ],
  async run(args) {
    const given = Object.fromEntries(args.setting.map(assignment)) as Partial<LogSettings>;
    const { before, after, changes, partitions } = await withLog(args, async (log, client) => {
      const current = await log.admin.settings();
      const wanted = withImpliedLimits(current, given);
      const confirmDeletion = args.yes || (await confirmDeletions(client, log, wanted));

      const changed = await log.admin.changeSettings(wanted, { confirmDeletion });
      // The change is made, so a failure to count the partitions must not fail the command.
      const limitsSize = "retentionBytes" in given || "localRetentionBytes" in given;
      const found = limitsSize ? await partitionsIn(client, topicOf(log.name)).catch(() => []) : [];
      return { before: current, after: changed, changes: wanted, partitions: found.length };
    });

    const names = [...SETTING_NAMES.values()].filter(
      (name) => name in changes || (name === "keyRouting" && after[name] !== before[name]),
    );
    await printSettings(args.writeOut, rowsOf(names, after), rowsOf(names, before));
    const notes = [...notesOn(given, after), ...sizeNotes(changes, partitions)];
    for (const note of notes) say(`balsa: ${note}`);
    if (given.keyRouting !== "any" && after.keyRouting === "any" && before.keyRouting !== "any") {
      say(NOT_HASHED);
    }
  },
});

const NOT_HASHED =
  "balsa: the keys of this topic may be in any partition, so calls by key must name one " +
  "(docs/reference/keys-and-values.md#keys-in-a-topic)";

interface Row {
  readonly key: string;
  readonly value: string;
}

function rowsOf(names: Iterable<SettingName>, settings: LogSettings): readonly Row[] {
  return [...names].map((name) => ({
    key: settingKey(name),
    value: valueText(name, settings[name]),
  }));
}

/** Prints the settings as a table, or for scripts as one JSON object that maps keys to values. */
async function printSettings(
  format: OutputFormat,
  rows: readonly Row[],
  before?: readonly Row[],
): Promise<void> {
  if (format === "json" || format === "ndjson") {
    return printObject(format, Object.fromEntries(rows.map(({ key, value }) => [key, value])), "");
  }

  const columns: Column<Row>[] = [
    { header: "KEY", value: ({ key }) => key },
    { header: "VALUE", value: ({ value }) => value },
  ];
  if (before !== undefined) {
    columns.push({
      header: "BEFORE",
      value: (row) => before.find(({ key }) => key === row.key)?.value ?? "-",
    });
  }
  await printRows(format, rows, columns);
}
