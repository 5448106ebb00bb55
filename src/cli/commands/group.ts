import { joinedGroup } from "../../client/admin/joined-groups.ts";
import type { ConsumerGroup } from "../../client/index.ts";
import { logFlags, withLog } from "../connection/cluster-logs.ts";
import { badUsage, defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { givenLog, logNameIn } from "../arguments/log-flag.ts";
import {
  askGroup,
  askGroups,
  contextOf,
  isKafkaGroup,
  type ListedGroup,
  onlyTopic,
  selectedPositions,
  topicKeyOf,
} from "../connection/listed-groups.ts";
import {
  type AdvisedGroup,
  lostAdvice,
  stoppedAdvice,
  stuckAdvice,
  noConsumerAdvice,
} from "../health/group-advice.ts";
import { formatCount } from "../../common/text/event-text.ts";
import { type Column, asTable, printJoined, printObject, printRows } from "../output/output.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { exactName, isSamePartition, partitionOf } from "../../common/partition-name.ts";
import { printable } from "../../common/text/printable.ts";
import { groupByKey, type NonEmptyArray, topicOf } from "../../common/topics.ts";
import { lagAgeText, lagText, membersText, sourceText } from "../../wire/answers/group-position.ts";
import { isStuck, stalledText } from "../../wire/answers/stalls.ts";
import { say } from "../output/terminal.ts";
import { parseFrom } from "../records/read-position.ts";
import { askBeforeSeek, effectOf, effectText } from "../records/seek-effect.ts";

const groupPositional = { group: { required: true, describe: "Name of the group" } } as const;

const kafkaFlag = {
  kafka: { type: "boolean", describe: "The group is a consumer group of Kafka clients" },
} as const;

const COLUMNS: readonly Column<ConsumerGroup>[] = [
  { header: "GROUP", value: ({ name }) => name ?? "(encrypted)" },
  {
    header: "NEXT OFFSET",
    align: "right",
    value: ({ nextOffset }) => formatCount(nextOffset),
    inTable: ({ nextOffset }) => nextOffset,
  },
  { header: "LAG", align: "right", value: (group) => lagText(group, formatCount) },
  { header: "LAST USED", value: lastUsedText },
];

function lastUsedText({ notStarted, usedTimestamp }: ConsumerGroup): string {
  return notStarted ? "never" : new Date(usedTimestamp).toISOString();
}

/** The member that reads a partition. */
const READER: Column<ConsumerGroup> = {
  header: "MEMBER",
  value: ({ members = [] }) => members.find(({ state }) => state === "active")?.name ?? "-",
};

/** These columns come last, so that they do not shift the columns that scripts read by position. */
const ACTIVITY: readonly Column<ConsumerGroup>[] = [
  { header: "MEMBERS", align: "right", value: membersText },
  { header: "LAG AGE", align: "right", value: lagAgeText },
];

/** This column is shown only if a group is stalled. */
const STALLED: Column<ConsumerGroup> = { header: "STALLED", align: "right", value: stalledText };
/** This column is shown only if a group is stored in another log than the command line means. */
const LOG: Column<ListedGroup> = { header: "LOG", value: ({ kafka, log }) => (kafka ? "-" : log) };

/** @param given the log of the command line. Without one, a command means the default log. */
function advised(
  { kafka, log, name, source }: ListedGroup,
  given: string | undefined,
  positions: readonly ListedGroup[],
): AdvisedGroup {
  if (kafka) return { name, log: source ? exactName(source) : undefined, isOfKafka: true };
  const isImplied = given === undefined && log === DEFAULT_LOG_NAME;
  const isOneOfSeveral = source && name !== undefined && positions.length > 1;
  const position = isOneOfSeveral ? `${name}@${partitionOf(source).partition}` : name;
  return { name, position, log: isImplied ? undefined : log, isOfKafka: false };
}

function lostText(group: AdvisedGroup): string {
  return `were deleted before the group read them; ${lostAdvice(group)}`;
}

/** This column is shown only if a group reads another log than the one that stores it. */
const SOURCE: Column<ConsumerGroup> = { header: "SOURCE", mayBeLong: true, value: sourceText };
/** This column is shown only if there is a Kafka group. */
const KIND: Column<ListedGroup> = { header: "KIND", value: ({ kafka }) => (kafka ? "kafka" : "-") };

/** This column is shown only if a group has positions in several partitions of a topic. */
const PARTITIONS: Column<NonEmptyArray<ListedGroup>> = {
  header: "PARTITIONS",
  align: "right",
  value: (row) => row.length,
};

/** Combines the positions of a group. Its log is then the whole topic. */
function joinedRow(row: NonEmptyArray<ListedGroup>): ListedGroup {
  const group = joinedGroup(row);
  return row.length === 1 ? group : { ...group, log: topicOf(group.log) };
}

function columnsFor(
  rows: readonly NonEmptyArray<ListedGroup>[],
  given = DEFAULT_LOG_NAME,
): readonly Column<NonEmptyArray<ListedGroup>>[] {
  const columns = [
    ...COLUMNS,
    ...(rows.some(([{ source }]) => source !== undefined) ? [SOURCE] : []),
    ...(rows.some(([{ kafka }]) => kafka) ? [KIND] : []),
    ...ACTIVITY,
    ...(rows.flat().some(({ stalledMs }) => stalledMs) ? [STALLED] : []),
    ...(rows.some((row) => !row[0].kafka && !isSamePartition(joinedRow(row).log, given))
      ? [LOG]
      : []),
  ];
  return [
    ...columns.map(({ value, inTable = value, ...column }) => ({
      ...column,
      value: (row: NonEmptyArray<ListedGroup>) => value(joinedRow(row)),
      inTable: (row: NonEmptyArray<ListedGroup>) => inTable(joinedRow(row)),
    })),
    ...(rows.some((row) => row.length > 1) ? [PARTITIONS] : []),
  ];
}

export const list = defineCommand({
  details:
    "Without --log, lists the groups of all logs. With it, lists those that read that log or\n" +
    "keep their position there. Exit code 7 if a log does not answer.\n" +
    "The lag is what the group has not committed yet, in records of the log that it reads.\n" +
    "LAG AGE is the age of the oldest of these records.\n" +
    "STALLED is how long a group with a member has not moved, although records wait.\n" +
    "Records that retention or a trim deleted before the group read them are shown as lost.\n" +
    "A group has one row for a topic, with the sums over its partitions. The other formats list\n" +
    "each partition, and so does `balsa group describe`. The default log lists all Kafka groups.",
  flags: logFlags,
  examples: [
    ["group list", "position, lag and members of every group"],
    ["group list --log orders", "who reads orders?"],
  ],
  async run(args) {
    const { groups, notes } = await askGroups(args);
    await printJoined(args.writeOut, groups, topicKeyOf, (rows) =>
      columnsFor(rows, givenLog(args)),
    );
    for (const note of notes) say(`balsa: ${note}`);
    for (const positions of groupByKey(groups, topicKeyOf)) {
      const group = joinedRow(positions);
      const about = advised(group, givenLog(args), positions);
      const name = printable(group.name ?? "a group");
      for (const one of positions.filter(({ lost }) => lost !== undefined)) {
        say(`balsa: lost records ${lostText(advised(one, givenLog(args), positions))}`);
      }
      for (const one of positions.filter(isStuck)) {
        const advice = stuckAdvice(advised(one, givenLog(args), positions));
        say(`balsa: ${name} has stood still for ${stalledText(one)}: ${advice}`);
      }
      if (group.unattended === true) {
        say(`balsa: ${name} has no member: ${noConsumerAdvice(about)}`);
      }
    }
  },
});

export const describe = defineCommand({
  details:
    "Exit code 3 when the log has no such group. A Kafka group is shown in one topic: name it\n" +
    "with --log if the group reads several.",
  positionals: groupPositional,
  flags: { ...kafkaFlag, ...logFlags },
  examples: [["group describe billing", "its position, and how much is left"]],
  async run(args) {
    const { groups: named, notes } = await askGroup(args, args.group);
    for (const note of notes) say(`balsa: ${note}`);
    const [own] = groupByKey(
      named.filter(({ kafka }) => !kafka && !args.kafka),
      topicKeyOf,
    );
    const positions = own ?? selectedPositions(named, givenLog(args));
    if (positions === undefined) {
      const what = `the log has no ${args.kafka ? "Kafka " : ""}group "${args.group}"`;
      throw invalidValue("group", what, "`balsa group list`");
    }
    const found = joinedRow(positions);
    const text = descriptionOf(args.group, positions, givenLog(args));
    if (positions.length === 1) return printObject(args.writeOut, found, text);
    const table = asTable(positions, [
      found.source === undefined ? LOG : SOURCE,
      ...COLUMNS.slice(1),
      ...(found.kafka ? [] : [READER]),
    ]);
    await printObject(args.writeOut, { ...found, partitions: positions }, `${text}\n\n${table}`);
  },
});

const WHY_STOPPED = "its source has lost records that it had passed";

function descriptionOf(
  group: string,
  positions: NonEmptyArray<ListedGroup>,
  log: string | undefined,
): string {
  const { lost: _, ...found } = joinedRow(positions);
  const { id, kafka, members = [], nextOffset, source, stopped, unattended } = found;
  const isOne = positions.length === 1;

  const lines = [
    `group        ${printable(group)}${kafka ? " (Kafka)" : ""}`,
    source !== undefined && `source       ${sourceText(found)}`,
    isOne && `next offset  ${nextOffset}`,
    `lag          ${stopped === true ? "-" : lagText(found)}`,
    ...positions.flatMap((one) => [
      one.lost !== undefined &&
        `lost         ${one.lost} ${lostText(advised(one, log, positions))}`,
      one.stopped === true &&
        `stopped      ${WHY_STOPPED}; ${stoppedAdvice(advised(one, log, positions))}`,
    ]),
    `lag age      ${lagAgeText(found)}`,
    found.stalledMs !== undefined && `stalled      for ${stalledText(found)}`,
    `members      ${membersText(found)}`,
    ...members.map(({ name, state }) => `  ${state.padEnd(11)}${printable(name || "(no name)")}`),
    unattended === true && `to do        ${noConsumerAdvice(advised(found, log, positions))}`,
    ...positions
      .filter(isStuck)
      .map((one) => `to do        ${stuckAdvice(advised(one, log, positions))}`),
    `last used    ${lastUsedText(found)}`,
    isOne && `id           ${id}`,
  ];
  return lines.filter((line) => line !== false).join("\n");
}

export const seek = defineCommand({
  details:
    "Its members begin again there. Records may be processed twice, or not at all: that is what\n" +
    "this command is for. A new group needs --create.\n" +
    "The group moves in all partitions of a topic. An offset needs one partition, such as\n" +
    "--log orders@2, or --source orders@2 if the group has a source.",
  positionals: groupPositional,
  flags: {
    to: {
      required: true,
      describe: "The next record: start, end, N, -N (N offsets before the end) or @time",
    },
    create: { type: "boolean", describe: "Create the group if it does not exist" },
    "dry-run": { type: "boolean", describe: "Say what would change, and change nothing" },
    "new-filter": {
      type: "boolean",
      describe: "Let the next member give the group another key or key prefix",
    },
    source: { describe: "The log that a new group reads, if not the one that has the group" },
    topic: {
      read: (text: string) => logNameIn("--topic", text),
      describe: "Move a Kafka group in all partitions of this topic",
    },
    ...kafkaFlag,
    ...logFlags,
  },
  examples: [
    ["group seek billing --to start", "process everything again"],
    ["group seek billing --to @2026-01-31", "from a day on"],
    ["group seek billing --to end --dry-run", "how many records would it skip?"],
    ["group seek billing --to end", "skip all that is there"],
    ["group seek new --create --log bills --source orders --to end", "a group that reads orders"],
    ["group seek billing --kafka --topic orders --to start", "a Kafka group, in all partitions"],
    ["group seek billing --kafka --log orders@2 --to 40", "in one partition"],
  ],
  async run(args) {
    const from = parseFrom("--to", args.to);
    if (args.topic !== undefined && (args.log ?? args.source) !== undefined) {
      throw badUsage(
        "--topic, --log and --source each name the log of a Kafka group",
        "give only one of them",
      );
    }

    const kafka = args.kafka || args.topic !== undefined;
    await withLog(args, async (log, client) => {
      const { applySeek, planSeek } = await import("../../client/admin/group-changes.ts");
      const { create, dryRun, group, newFilter, writeOut } = args;
      const name = printable(group);

      const named = args.topic ?? args.source;
      const source = kafka ? (named ?? givenLog(args) ?? (await onlyTopic(client, group))) : named;
      const options = { source, kafka, create, newFilter, dryRun, timeoutMs: args.timeout };
      const planned = await planSeek(await contextOf(log), group, from, options);
      // Ask before the seek, so that a failure of these calls cannot hide a successful seek.
      const steps = await askBeforeSeek(client, group, planned);
      if (!dryRun) await applySeek(planned, options);

      const moves = steps.map(({ before, log: read, nextOffset }) => {
        const isNamed = kafka || steps.length > 1;
        const shown = steps.length > 1 ? read : source;
        say(
          `${name} ${dryRun ? "would continue" : "continues"} at offset ${nextOffset}` +
            `${isNamed ? ` of ${shown}` : ""}${effectText(before, nextOffset, dryRun)}`,
        );
        const { previousOffset } = before;
        const effect = effectOf(before, nextOffset);
        const of = isNamed ? read : source;
        return { group, source: of, previousOffset, nextOffset, ...effect, dryRun };
      });
      if (writeOut === "json" || writeOut === "ndjson") await printRows(writeOut, moves, []);

      if (!kafka && (await isKafkaGroup(client, group))) {
        say(`warning: a Kafka group is also named ${name}, and only --kafka moves that one`);
      }
    });
  },
});

export const remove = defineCommand({
  details:
    "The log forgets the position. Members that are running make the group again, and begin\n" +
    "where a new group begins. A Kafka group loses its positions in all topics.",
  positionals: groupPositional,
  flags: { ...kafkaFlag, ...logFlags },
  examples: [
    ["group delete billing", "nobody needs it any more"],
    ["group delete billing --kafka", "the same for a Kafka group"],
  ],
  async run(args) {
    const { group, kafka } = args;
    await withLog(args, async (log, client) => {
      try {
        await log.admin.forgetName(kafka ? "kafkaGroup" : "group", group);
      } catch (thrown) {
        const isUnknown = !kafka && LogError.from(thrown).code === "INVALID_ARGUMENT";
        if (!isUnknown || !(await isKafkaGroup(client, group))) throw thrown;
        throw invalidValue("group", `${printable(group)} is a Kafka group`, "add --kafka");
      }
    });
    say(`deleted the ${kafka ? "Kafka " : ""}group ${printable(group)}`);
  },
});
