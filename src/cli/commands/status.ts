import { sleep } from "../../common/scope.ts";
import { systemScheduler } from "../../common/system-platform.ts";
import { shortFailure } from "../../common/connection-failures.ts";
import { elapsedText } from "../../common/text/event-text.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import { parseDurationMs } from "../../common/text/quantity.ts";
import { throwIfLost } from "../../wire/answers/lost-log.ts";
import type { WireListedLog, WireNodeStatus } from "../../wire/messages/log-messages.ts";
import { leaderOf, whyNoneIsElected } from "../connection/cluster-client.ts";
import {
  askLogs,
  type LogCommandArguments,
  logFlags,
  logIdOf,
} from "../connection/cluster-logs.ts";
import { requireReachable } from "../connection/reachability.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { defineCommand } from "../command.ts";
import { EXIT, Failure, reportOf } from "../failure.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { namesText, topicOf } from "../../common/topics.ts";
import { severalPartitions } from "../connection/each-partition.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { pluralize, transferText } from "../output/numbers.ts";
import {
  asTable,
  type Column,
  type OutputFormat,
  printObject,
  printRows,
  wrapped,
  write,
} from "../output/output.ts";
import { Screen } from "../output/screen.ts";
import { replacedUpTo, stillKeptText } from "../output/snapshot-text.ts";
import { onCtrlC } from "../stop-signals.ts";
import { folderOfOtherCluster } from "../supervisor/cluster-elsewhere.ts";
import { exitWhenReaderLeaves, say } from "../output/terminal.ts";

const PARTITIONS_AT_ONCE = 16;

export const status = defineCommand({
  details:
    "One node answers for all; a node that it cannot reach is shown as down. Exit code 7 when\n" +
    "no leader is known. A topic has a row for each partition; --log orders@0 shows its nodes.",
  flags: {
    watch: {
      bare: "1s",
      read: parseDurationMs,
      describe: "Ask again every second, or as often as given: 500ms, 5s; Ctrl-C ends",
    },
    ...logFlags,
  },
  examples: [
    ["status", "one table"],
    ["status --watch", "a table that is kept up to date"],
    ["status --watch 5s -w ndjson", "a JSON line every five seconds"],
    ["status --log orders", "of another log than the default one"],
    ["status --json", "all details, for scripts"],
    ["status --endpoints 127.0.0.1:7102", "the answer of one node"],
  ],
  async run({ watch, writeOut, ...args }) {
    const asJson = writeOut === "json" || writeOut === "ndjson";
    if (watch !== undefined) return watchStatus(args, watch, asJson);

    const endpoints = await resolveEndpoints(args.endpoints);
    await requireReachable(endpoints);
    if (writeOut === "table") await sayWhereItRuns(args.endpoints);

    const partitions = await severalPartitions(args);
    if (partitions.length > 0) return printTopic(args, partitions, writeOut);

    const { log, nodes, footer } = await args.connection.sharing(async () => {
      const found = await askStatusOfLog(args);
      return { ...found, footer: writeOut === "table" ? await otherLogs(args, found.nodes) : "" };
    });
    if (writeOut === "table") await write(statusText(nodes, log) + footer);
    else if (writeOut === "json") await printObject("json", { ...statusSummary(nodes), log }, "");
    else await printRows(writeOut, nodes, columnsFor(leaderOf(nodes)));

    const leader = leaderOf(nodes);
    throwIfLost(leader === undefined ? nodes : [leader]);
    if (leader === undefined) {
      throw new Failure(
        EXIT.noQuorum,
        "NO_QUORUM",
        "no node leads",
        whyNoneIsElected(nodes) ?? "a majority of the nodes must be up and reach each other",
      );
    }
  },
});

/** Without this note, the table would contradict `cluster down`, which finds no cluster here. */
async function sayWhereItRuns(flag: string | undefined): Promise<void> {
  if (flag !== undefined || process.env["BALSA_ENDPOINTS"]) return;

  const folder = await folderOfOtherCluster();
  if (folder !== undefined) say(`this cluster runs in ${folder}`);
}

/** Returns the status of all nodes, and the name of the log unless it is the default log. */
async function askStatusOfLog(
  args: LogCommandArguments,
): Promise<{ readonly nodes: Nodes; readonly log: string | undefined }> {
  const logId = await logIdOf(args);
  const nodes = await args.connection.askFullStatus(
    await resolveEndpoints(args.endpoints),
    args.timeout,
    logId,
  );
  return { nodes, log: logId === DEFAULT_LOG.id ? undefined : givenLog(args) };
}

/** The status of one partition of a topic. */
type PartitionStatus = ReturnType<typeof statusSummary> & { readonly log: string };

function askPartitions(
  args: LogCommandArguments,
  partitions: readonly string[],
): Promise<readonly PartitionStatus[]> {
  const turns = new Semaphore(PARTITIONS_AT_ONCE);
  const ask = async (log: string): Promise<PartitionStatus> => {
    return { log, ...statusSummary((await askStatusOfLog({ ...args, log })).nodes) };
  };
  return args.connection.sharing(() =>
    Promise.all(partitions.map((log) => turns.run(() => ask(log)))),
  );
}

async function printTopic(
  args: LogCommandArguments,
  names: readonly string[],
  format: OutputFormat,
): Promise<void> {
  const partitions = await askPartitions(args, names);
  if (format === "table") await write(topicText(partitions));
  else if (format === "json") await printObject(format, topicSummary(partitions), "");
  else await printRows(format, partitions, PARTITION_COLUMNS);

  const leaderless = partitions.filter(({ leader }) => leader === null).map(({ log }) => log);
  if (leaderless.length === 0) return;
  const hint = withLogFlag("`balsa status` shows the nodes", leaderless[0]);
  throw new Failure(EXIT.noQuorum, "NO_QUORUM", `no node leads ${namesText(leaderless)}`, hint);
}

function topicSummary(partitions: readonly PartitionStatus[]) {
  const { clusterId = null, log = "" } = partitions[0] ?? {};
  return { clusterId, log: topicOf(log), partitions };
}

function topicText(partitions: readonly PartitionStatus[]): string {
  const { clusterId, log } = topicSummary(partitions);
  const end = partitions.reduce((sum, { nodes }) => sum + highest(nodes, "highWatermark"), 0);
  const parts = [
    `CLUSTER ${clusterId ?? "not formed yet"}`,
    `LOG ${log}`,
    `PARTITIONS ${partitions.length}`,
    `END OFFSET ${end}`,
  ];
  return wrapped(parts) + asTable(partitions, PARTITION_COLUMNS);
}

function highest(nodes: Nodes, offset: "highWatermark" | "logStartOffset"): number {
  return Math.max(...nodes.map((node) => node[offset]));
}

const PARTITION_COLUMNS: readonly Column<PartitionStatus>[] = [
  { header: "LOG", value: ({ log }) => log },
  { header: "LEADER", value: ({ leader }) => leader ?? "none" },
  { header: "TERM", align: "right", value: ({ term }) => term },
  {
    header: "UP",
    align: "right",
    value: ({ nodes }) => `${nodes.filter(({ role }) => role !== "down").length}/${nodes.length}`,
  },
  { header: "LOG START", align: "right", value: ({ nodes }) => highest(nodes, "logStartOffset") },
  { header: "END", align: "right", value: ({ nodes }) => highest(nodes, "highWatermark") },
  {
    header: "NOTE",
    value: ({ nodes }) =>
      nodes
        .map((node) => [node.nodeId, noteOn(node, leaderOf(nodes))])
        .flatMap(([nodeId, note]) => (note === "" ? [] : `${nodeId}: ${note}`))
        .join("; "),
  },
];

/**
 * Returns a line that mentions the other logs, if the user named no log and the cluster has more
 * than one.
 */
async function otherLogs(args: LogCommandArguments, nodes: Nodes): Promise<string> {
  if (givenLog(args) !== undefined) return "";
  const found = await askLogs(args, "local").catch(() => undefined);
  if (found === undefined) return "";
  const more = found.logs.length + found.hidden - 1;
  if (more < 1) return "";
  const others = `This is the default log; \`balsa log list\` shows ${pluralize(more, "other")}.\n`;
  return others + pendingUpgradeText(nodes, found.logs);
}

/** Returns a line that names the logs whose cluster version is below that of the default log. */
export function pendingUpgradeText(nodes: Nodes, logs: readonly WireListedLog[]): string {
  const version = Math.max(...nodes.map(({ clusterVersion }) => clusterVersion));
  const names = logs
    .filter(({ name }) => name !== DEFAULT_LOG.name)
    .filter((log) => (log.status?.clusterVersion ?? version) < version)
    .map(({ name }) => name);
  if (names.length === 0) return "";
  return `These logs are not raised to cluster version ${version} yet: ${names.join(", ")}.\n`;
}

/** Shorter intervals would put load on the nodes. */
const MIN_INTERVAL_MS = 100;
const MAX_ANSWER_MS = 2_000;

/**
 * Asks for the status repeatedly until Ctrl-C, even while no node answers. On a terminal it redraws
 * one table. Otherwise it prints one table or JSON line after another.
 */
async function watchStatus(
  args: LogCommandArguments,
  wantedIntervalMs: number,
  asJson: boolean,
): Promise<void> {
  const intervalMs = Math.max(MIN_INTERVAL_MS, wantedIntervalMs);
  const answerMs = Math.max(intervalMs, Math.min(args.timeout, MAX_ANSWER_MS));
  const screen = new Screen(process.stdout);
  exitWhenReaderLeaves();
  onCtrlC(() => process.exit(EXIT.interrupted));

  for (;;) {
    let text: string;
    let json: object;
    const endpoints = await resolveEndpoints(args.endpoints);
    try {
      ({ json, text } = await askOnce({ ...args, timeout: answerMs }));
    } catch (thrown) {
      const { code, message } = reportOf(thrown);
      if (code === "LOG_NOT_FOUND") throw thrown;
      text = `no answer from ${endpoints.join(", ")}\n${message}\n`;
      json = { error: { code, message } };
    }

    if (asJson) await write(`${jsonLine({ time: Date.now(), ...json })}\n`);
    else await screen.draw(text);
    await sleep(systemScheduler, intervalMs);
  }
}

async function askOnce(args: LogCommandArguments): Promise<{ json: object; text: string }> {
  // The topic may have been extended since the last time.
  args.connection.partitionCounts.clear();
  const names = await severalPartitions(args);
  if (names.length > 0) {
    const partitions = await askPartitions(args, names);
    return { json: topicSummary(partitions), text: topicText(partitions) };
  }

  const { log, nodes } = await askStatusOfLog(args);
  return { json: { ...statusSummary(nodes), log }, text: statusText(nodes, log) };
}

type Nodes = readonly WireNodeStatus[];

/** Returns a summary line for the cluster, followed by the table of its nodes. */
export function statusText(nodes: Nodes, log?: string): string {
  const up = nodes.filter(({ role }) => role !== "down");
  const { clusterId, term, leader } = statusSummary(nodes);
  const parts = [
    `CLUSTER ${clusterId ?? "not formed yet"}`,
    ...(log === undefined ? [] : [`LOG ${log}`]),
    `TERM ${term}`,
    `LEADER ${leader ?? "none"}`,
    `UP ${up.length}/${nodes.length}`,
    `END OFFSET ${Math.max(...nodes.map(({ highWatermark }) => highWatermark))}`,
  ];

  const version = Math.max(...up.map(({ clusterVersion }) => clusterVersion));
  const supported = Math.min(...up.map(({ supportedVersion }) => supportedVersion));
  if (up.length > 0 && supported > version) {
    parts.push(`VERSION ${version} (\`balsa upgrade\` raises it to ${supported} for good)`);
  }

  const table = asTable(nodes, columnsFor(leaderOf(nodes)));
  return `${wrapped(parts)}${table}${withLogFlag(snapshotNote(leaderOf(nodes)), log)}`;
}

/**
 * Returns a footnote for the column SNAPSHOT if the leader has not deleted all entries that its
 * newest snapshot covers. The footnote explains that a follower which is far behind gets those
 * entries instead of the newest snapshot.
 */
function snapshotNote(leader: WireNodeStatus | undefined): string {
  if (leader === undefined) return "";
  const { nodeId, segments, snapshotIndex } = leader;
  const replaced = replacedUpTo(snapshotIndex, segments);
  return replaced < snapshotIndex ? `${stillKeptText(nodeId, snapshotIndex, replaced)}\n` : "";
}

/** Returns the object that `--json` prints. */
function statusSummary(nodes: Nodes) {
  const clusterId = nodes.find((node) => node.clusterId !== "")?.clusterId ?? null;
  const term = Math.max(...nodes.map((node) => node.term));
  return { clusterId, term, leader: leaderOf(nodes)?.nodeId ?? null, nodes };
}

const SYMBOLS: Readonly<Record<string, string>> = { leader: "●", follower: "○", down: "✕" };

function columnsFor(leader: WireNodeStatus | undefined): readonly Column<WireNodeStatus>[] {
  const whenUp = (value: (node: WireNodeStatus) => string | number) => (node: WireNodeStatus) =>
    node.role === "down" ? "-" : value(node);
  const progress = (nodeId: string) => leader?.peers.find((peer) => peer.nodeId === nodeId);
  const right = "right" as const;

  return [
    { header: "NODE", value: ({ nodeId }) => nodeId },
    { header: "ROLE", value: ({ role }) => `${SYMBOLS[role] ?? "◌"} ${role}` },
    { header: "TERM", align: right, value: whenUp(({ term }) => term) },
    { header: "LAST", align: right, value: whenUp(({ lastIndex }) => lastIndex) },
    { header: "COMMIT", align: right, value: whenUp(({ commitIndex }) => commitIndex) },
    { header: "APPLIED", align: right, value: whenUp(({ appliedIndex }) => appliedIndex) },
    {
      header: "MATCH",
      align: right,
      value: (node) =>
        node === leader ? node.durableIndex : (progress(node.nodeId)?.matchIndex ?? "-"),
    },
    {
      header: "LAG",
      align: right,
      value: whenUp(({ nextOffset }) =>
        leader === undefined ? "-" : Math.max(0, leader.nextOffset - nextOffset),
      ),
    },
    { header: "LOG START", align: right, value: whenUp(({ logStartOffset }) => logStartOffset) },
    { header: "END", align: right, value: whenUp(({ highWatermark }) => highWatermark) },
    { header: "SEGMENTS", value: whenUp(({ segments }) => segmentsText(segments)) },
    { header: "SNAPSHOT", value: whenUp(snapshotText) },
    { header: "UP", align: right, value: whenUp(({ uptimeMs }) => elapsedText(uptimeMs)) },
    { header: "CLIENTS", value: ({ clientAddress }) => clientAddress },
    { header: "NOTE", value: (node) => noteOn(node, leader) },
  ];
}

function snapshotText({ segments, snapshotIndex }: WireNodeStatus): string {
  if (snapshotIndex === 0) return "-";
  const replaced = replacedUpTo(snapshotIndex, segments);
  if (replaced === snapshotIndex) return `#${snapshotIndex}`;
  return `#${snapshotIndex} (replaces ${replaced === 0 ? "none" : `1-${replaced}`})`;
}

function segmentsText(segments: WireNodeStatus["segments"]): string {
  const sealed = segments.filter(({ state }) => state === "sealed").length;
  return `${segments.length} (${sealed} sealed)`;
}

/**
 * Returns the NOTE cell of a node: why it does not serve or follow the leader, what is corrupt, its
 * other problems, and its snapshot transfers.
 */
function noteOn(node: WireNodeStatus, leader: WireNodeStatus | undefined): string {
  const { corruption, waiting, error, problems = [], transfers } = node;
  if (error !== "") return shortFailure(error);
  const running = transfers.map((transfer) => transferText(transfer.nodeId, transfer));
  // If the corruption stops the log, `waiting` already mentions it.
  const corrupt = corruption?.stopsLog === false ? `CORRUPT: ${corruption.what}` : "";
  // A node that is cut off from its peers still answers clients and is shown as up, so a note says
  // that it does not follow the leader.
  const isApart = leader !== undefined && node !== leader && node.leaderId !== leader.nodeId;
  const apart = isApart ? `does not follow ${leader.nodeId}` : "";
  return [waiting || apart, corrupt, ...problems.map(({ what }) => what), ...running]
    .filter((note) => note !== "")
    .join("; ");
}
