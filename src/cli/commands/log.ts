import type { Client, LogInfo, LogSettings, TopicInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { checkTopicName, DEFAULT_LOG, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionOf, type TopicName } from "../../common/partition-name.ts";
import { groupByKey, movedKeysText, type NonEmptyArray, topicOf } from "../../common/topics.ts";
import type { WireListedLog } from "../../wire/messages/log-messages.ts";
import {
  type ClusterArguments,
  clusterFlags,
  leaderOf,
  withClient,
} from "../connection/cluster-client.ts";
import { askLogs, partitionsIn } from "../connection/cluster-logs.ts";
import { askReaders } from "../connection/log-readers.ts";
import { defineCommand, integer } from "../command.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { logNameIn } from "../arguments/log-flag.ts";
import { pluralize } from "../output/numbers.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { type Column, asTable, printJoined, printObject } from "../output/output.ts";
import { notesOn, sizeNotes, unaskedDeletions } from "../settings/deleting-settings.ts";
import { assignment, SETTING_NAMES, valueText } from "../settings/settings-text.ts";
import { confirm, say } from "../output/terminal.ts";
import { logsText } from "../health/named-logs.ts";

const name = {
  required: true,
  read: (text: string) => logNameIn("<name>", text),
  describe: "Name of the log: letters, digits and . _ -; write -- before one that begins with -",
} as const;

export const create = defineCommand({
  details:
    "Ends when the log takes appends. Settings that are not given are those in the nodes'\n" +
    "configuration; `balsa config set --log NAME` changes them later.\n" +
    "retention.bytes counts for each partition.\n" +
    "Retention deletes whole segments, so a record stays for up to retention.ms plus segment.ms.",
  positionals: {
    name,
    setting: {
      many: true,
      complete: () => [...SETTING_NAMES.keys()],
      describe: "key=value, as for `balsa config set`",
    },
  },
  flags: {
    "if-not-exists": { type: "boolean", describe: "Leave a log that has the name as it is" },
    partitions: {
      read: integer(1),
      describe: "Partitions, which the members of a group share (default: 1)",
    },
    ...clusterFlags,
  },
  examples: [
    ["log create orders", "then: balsa append --log orders hello"],
    ["log create visits retention.ms=7d segment.ms=1d", "a record goes after 7 to 8 days"],
    ["log create prices cleanup.policy=compact", "for `balsa kv --log prices`"],
    ["log create clicks --partitions 3", "clicks means all three, and clicks@0 the first"],
  ],
  async run(args) {
    const settings = Object.fromEntries(args.setting.map(assignment)) as Partial<LogSettings>;
    const { ifNotExists, partitions = 1 } = args;
    const { log, actual, count } = await withClient(args, async (client) => {
      const created = await client.logs.create(args.name, settings, { ifNotExists, partitions });
      // The log has already been created, so a failure to read its settings must not fail the
      // command.
      const read = await created.admin.settings().catch(() => undefined);
      const found = ifNotExists ? await partitionsIn(client, args.name).catch(() => []) : undefined;
      return { log: created, actual: read, count: found?.length ?? partitions };
    });
    const text = ifNotExists
      ? `the log ${log.name} is there`
      : `created ${logText(log.name, partitions)}`;
    await printObject(args.writeOut, { name: log.name, id: log.id ?? null }, text);
    if (actual === undefined) return;

    // A log that was there may have its settings from anywhere.
    const source = ifNotExists ? "the log has" : "the nodes' configuration gave the log";
    const unasked = unaskedDeletions(settings, actual);
    const advice = withLogFlag("`balsa config set KEY=VALUE` changes that", args.name);
    if (unasked !== undefined) say(`balsa: ${source} ${unasked}; ${advice}`);
    const sizes = sizeNotes(actual, count);
    for (const note of [...notesOn(settings, actual), ...sizes]) say(`balsa: ${note}`);
  },
});

function logText(log: string, partitions: number): string {
  return partitions > 1 ? `all ${partitions} partitions of the log ${log}` : `the log ${log}`;
}

export const extend = defineCommand({
  details:
    "The new partitions are empty, and have the settings of the log. Most keys then go to other\n" +
    "partitions than before. So if the log has records, the command asks on a terminal, and\n" +
    "otherwise needs --yes. With key.routing=hash, the log must be empty.\n" +
    "A partition cannot be removed again.",
  positionals: { name },
  flags: {
    partitions: { required: true, read: integer(2), describe: "How many it has afterwards" },
    yes: { alias: "y", type: "boolean", describe: "Do not ask" },
    ...clusterFlags,
  },
  examples: [["log extend clicks --partitions 6", "up to six consumers share the work"]],
  async run(args) {
    const { partitions } = args;
    const topic = checkTopicName(args.name);
    const settings = await withClient(args, async (client) => {
      const confirmMovedKeys = args.yes || (await confirmExtension(client, topic, partitions));
      await client.logs.extend(args.name, partitions, { confirmMovedKeys });
      return client
        .log(args.name)
        .admin.settings()
        .catch(() => ({}));
    });
    const text = `the log ${args.name} has ${partitions} partitions`;
    await printObject(args.writeOut, { name: args.name, partitions }, text);
    for (const note of sizeNotes(settings, partitions)) say(`balsa: ${note}`);
  },
});

/** Asks on a terminal, if keys would move. Without the user's word, the leader refuses that. */
async function confirmExtension(
  client: Client,
  topic: TopicName,
  wanted: number,
): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return false;
  const { highWatermark, logStartOffset, partitions } = await client.logs.describe(topic);
  if (highWatermark === logStartOffset || wanted <= (partitions?.length ?? 1)) return false;
  // The leader refuses that whatever the user says.
  if ((await client.log(topic).admin.settings()).keyRouting === "hash") return false;

  await confirm(
    `With ${wanted} partitions, ${movedKeysText(topic)}. Extend the log?`,
    "nothing was changed",
    "--yes extends it without a question",
  );
  return true;
}

/**
 * Whether `LogInfo` has a valid term and offsets. If the node that was asked has not loaded the log
 * (`notOpen`), it knows them only if the log's leader has told it.
 */
function hasStatus({ notOpen, term }: LogInfo): boolean {
  return notOpen !== true || term > 0;
}

function startOf(log: LogInfo): number | "?" {
  return hasStatus(log) ? log.logStartOffset : "?";
}

function endOf(log: LogInfo): number | "?" {
  return hasStatus(log) && log.corruption === undefined ? log.highWatermark : "?";
}

function total(logs: readonly LogInfo[], valueOf: (log: LogInfo) => number | "?"): number | "?" {
  return logs.map(valueOf).reduce((a, b) => (a === "?" || b === "?" ? "?" : a + b), 0);
}

/** The data of one table row: a single log, or all partitions of a topic. */
type Row = NonEmptyArray<LogInfo>;

const COLUMNS: readonly Column<Row>[] = [
  { header: "LOG", mayBeLong: true, value: ([log, next]) => (next ? topicOf(log.name) : log.name) },
  {
    header: "LEADER",
    value: (row) => [...new Set(row.map(({ leader }) => leader ?? "-"))].sort().join(),
  },
  {
    header: "TERM",
    align: "right",
    value: ([log, next]) => (next ? "-" : hasStatus(log) ? log.term : "?"),
  },
  { header: "LOG START", align: "right", value: (row) => total(row, startOf) },
  { header: "END", align: "right", value: (row) => total(row, endOf) },
  {
    header: "BYTES",
    align: "right",
    value: (row) => total(row, ({ bytes, notOpen }) => (notOpen ? "?" : bytes)),
  },
];

const PARTITIONS: Column<Row> = {
  header: "PARTITIONS",
  align: "right",
  value: (row) => row.length,
};

const NOTE: Column<Row> = {
  header: "NOTE",
  value: (row) =>
    groupByKey(row.filter(noteOn), noteOn)
      .map((alike) => {
        const names = logsText(alike.map((log) => log.name));
        return alike.length === row.length ? noteOn(alike[0]) : `${names}: ${noteOn(alike[0])}`;
      })
      .join("; "),
};

/** Returns the columns of the table. PARTITIONS and NOTE appear only if some row needs them. */
function columnsFor(rows: readonly Row[]): readonly Column<Row>[] {
  return [
    ...COLUMNS,
    ...(rows.some((row) => row.length > 1) ? [PARTITIONS] : []),
    ...(rows.flat().some(noteOn) ? [NOTE] : []),
  ];
}

function noteOn({ corruption, notOpen, unconfirmed }: LogInfo): string {
  if (corruption !== undefined) return `stopped: ${corruption}; see \`balsa check\``;
  return [notOpen && "not open on this node", unconfirmed && "unconfirmed"]
    .filter(Boolean)
    .join("; ");
}

export const list = defineCommand({
  details:
    "One node answers, and the bytes are those on its disk. What no majority confirms is marked\n" +
    "as unconfirmed: it may be out of date.\n" +
    "The table has one row for all partitions of a log, with the sums of their numbers. The\n" +
    "other formats list each partition, and so does `balsa log describe`.",
  flags: clusterFlags,
  examples: [
    ["log list", "one table"],
    ["log list --json", "with their ids, for scripts"],
  ],
  async run(args) {
    const { hidden, logs } = await askLogs(args);
    const { logInfo } = await import("../../client/admin/logs.ts");
    const [only] = logs;
    const isOld = logs.length === 1 && only?.id === DEFAULT_LOG.id && only.status === null;
    const shown = isOld ? [{ ...only, ...(await statusOfOnlyLog(args)) }] : logs;
    const rows = shown.map(logInfo);
    await printJoined(args.writeOut, rows, (log) => topicOf(log.name), columnsFor);
    if (rows[0]?.unconfirmed === true) {
      say("balsa: no majority confirms this list: it may lack new logs, or have deleted ones");
    }
    if (hidden > 0) say(`balsa: ${pluralize(hidden, "log")} not shown: you have no right there`);
  },
});

/**
 * Returns the status of the default log from nodes that predate named logs, and cannot list logs.
 */
async function statusOfOnlyLog({
  connection,
  endpoints,
  timeout,
}: ClusterArguments): Promise<Pick<WireListedLog, "bytes" | "status">> {
  const nodes = await connection.askFullStatus(await resolveEndpoints(endpoints), timeout);
  const status = leaderOf(nodes) ?? nodes.find(({ role }) => role !== "down") ?? null;
  const local = status?.segments.filter(({ state }) => state !== "remote") ?? [];
  return { status, bytes: local.reduce((sum, { bytes }) => sum + bytes, 0) };
}

export const describe = defineCommand({
  positionals: { name },
  flags: clusterFlags,
  examples: [["log describe orders", "id, leader, offsets, size and settings"]],
  async run(args) {
    const { log, partitions, values } = await withClient(args, async (client) => {
      const found = await client.logs.describe(args.name);
      const all = await partitionsIn(client, args.name);
      // The settings may be stored after the corrupt entry, so they cannot be shown.
      const keeper = found.partitions?.[0] ?? found;
      if (keeper.corruption !== undefined && keeper.leader === null) {
        throw new LogError("CORRUPT", `log ${keeper.name}: ${keeper.corruption}`, {
          hint: "`balsa check` says what to do",
        });
      }
      const { admin } = client.log(args.name, { id: found.id ?? undefined });
      return { log: found, partitions: all, values: await admin.settings() };
    });

    const settings = [...SETTING_NAMES].map(([key, one]) => [key, valueText(one, values[one])]);
    const own = log.partitions ?? [log];
    const rows = [
      ["log", log.name],
      ...(partitions.length > 1 ? [partitionLine(log, partitions.length)] : []),
      ["id", log.id ?? "-"],
      ...(log.partitions ? [] : [["leader", leaderText(log)]]),
      ["log start", total(own, startOf)],
      ["end", total(own, endOf)],
      ["bytes", log.notOpen ? "?" : formatCount(log.bytes)],
      ...(noteOn(log) === "" ? [] : [["note", noteOn(log)]]),
      ...settings,
    ];

    const width = Math.max(...[...SETTING_NAMES.keys()].map((key) => key.length));
    const text = rows.map(([key, value]) => `${String(key).padEnd(width)}  ${value}`).join("\n");
    const described = { ...log, settings: Object.fromEntries(settings) };
    if (partitions.length <= 1) return printObject(args.writeOut, described, text);

    const each = partitions.map((one): Row => [one]);
    const table = asTable(each, columnsFor(each));
    await printObject(args.writeOut, { ...described, partitions }, `${text}\n\n${table}`);
  },
});

function partitionLine({ name: log, partitions }: TopicInfo, count: number): readonly string[] {
  if (partitions !== undefined) return ["partitions", String(count)];
  return ["partition", `${partitionOf(log).partition} of ${count}`];
}

function leaderText({ leader, term }: LogInfo): string {
  return leader === null ? "none" : `${leader} in term ${term}`;
}

export const remove = defineCommand({
  details:
    "Its groups, queues and named producers are deleted too, and the groups and queues of other\n" +
    "logs that read it stop. Programs that use it get LOG_NOT_FOUND, even if the name is used\n" +
    "again. All partitions of the log are deleted. A single one, or the default log, cannot be.\n" +
    "If a backup has the log, `balsa restore FOLDER --log NAME --as NAME` brings it back.",
  positionals: { name },
  flags: {
    yes: { alias: "y", type: "boolean", describe: "Do not ask" },
    ...clusterFlags,
  },
  examples: [["log delete orders --yes", "without a question"]],
  async run(args) {
    checkTopicName(args.name);
    await withClient(args, async (client) => {
      const { logs } = client;
      const { id } = await logs.describe(args.name);
      const partitions = await partitionsIn(client, args.name);
      const what = logText(args.name, partitions.length);
      const [start, end] = [total(partitions, startOf), total(partitions, endOf)];
      const offsets =
        start === "?" || end === "?" ? "all its records" : pluralize(end - start, "offset");

      const ids = partitions.flatMap((log) => log.id ?? []);
      for (const reader of id === null ? [] : await askReaders(ids, args)) {
        say(`warning: ${reader} reads ${args.name}, and cannot continue without it`);
      }
      if (!args.yes && args.name !== DEFAULT_LOG_NAME) {
        await confirm(
          `delete ${what} with ${offsets} on every node, for good?`,
          "nothing was deleted",
          "--yes deletes it without a question",
        );
      }

      await logs.delete(args.name, { id: id ?? undefined });
      await printObject(args.writeOut, { name: args.name, id }, `deleted ${what}`);
    });
  },
});
