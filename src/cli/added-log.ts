// This file has what `restore --as` and `log copy` share: the connection, and the output.
import { LogHandle } from "../client/log.ts";
import { logAsLastWord, logSuffix } from "../common/log-hints.ts";
import { partitionOf } from "../common/partition-name.ts";
import { shellWord } from "../common/shell-word.ts";
import { systemScheduler } from "../common/system-platform.ts";
import { sizeText } from "../common/text/event-text.ts";
import { printable } from "../common/text/printable.ts";
import type {
  AddedLog,
  AddedPartition,
  AddOptions,
  ListedReader,
  Progress,
} from "../backups/one-log/add-log.ts";
import type { TargetCluster } from "../backups/one-log/target-cluster.ts";
import { NodeConnections } from "../wire/grpc/calls.ts";
import type { BackupAccess } from "./backup-sources.ts";
import type { OutputArguments } from "./command.ts";
import { type ClusterArguments, withClient } from "./connection/cluster-client.ts";
import { resolveEndpoints } from "./connection/endpoints.ts";
import { printObject } from "./output/output.ts";
import { say } from "./output/terminal.ts";
import { nameOfPosition } from "../common/position-of-partition.ts";
import { groupByKey, topicOf } from "../common/topics.ts";

const PROGRESS_EVERY_MS = 2000;

const WITHOUT_READERS = "with --without-readers, a new log begins without groups and queues";

const STEP_TEXTS: Readonly<Record<Progress["step"], string>> = {
  fetching: "fetching the files",
  verifying: "verifying the files",
  sending: "sending the files to the nodes",
  publishing: "waiting for the new log's leaders",
};

/** Runs `use` with the nodes of the cluster, and shows its progress meanwhile. */
export function withRunningCluster<T>(
  args: ClusterArguments,
  use: (
    options: Pick<AddOptions, "cluster" | "onProgress" | "wallMs">,
    access: BackupAccess,
  ) => Promise<T>,
): Promise<T> {
  return withClient(args, async (client) => {
    const { connection, endpoints, timeout } = args;
    const nodes = await connection.askStatus(await resolveEndpoints(endpoints), timeout);
    using connections = new NodeConnections(await connection.access());
    const cluster: TargetCluster = {
      client: LogHandle.contextOf(client),
      network: connections,
      scheduler: systemScheduler,
      clusterId: client.clusterId ?? "",
      nodes: nodes.filter(({ clientAddress }) => clientAddress !== ""),
      timeoutMs: timeout,
      explain: (address, error) => connection.explainAdvertised(address, error),
    };

    let latest: Progress | undefined;
    using _timer = setInterval(() => latest && say(progressText(latest)), PROGRESS_EVERY_MS);
    const onProgress = (progress: Progress): void => void (latest = progress);
    const access = { args, client, connections, wanted: undefined };
    return await use({ cluster, onProgress, wallMs: Date.now() }, access);
  });
}

function progressText({ doneBytes = 0, step, totalBytes }: Progress): string {
  if (totalBytes === undefined) return STEP_TEXTS[step];
  if (step === "sending" && doneBytes === totalBytes) return "the nodes are indexing the files";
  return `${STEP_TEXTS[step]}: ${sizeText(doneBytes)} of ${sizeText(totalBytes)}`;
}

/** The words for what a command does, such as `restore`, `restored` and `orders from backup X`. */
export interface Deed {
  readonly verb: string;
  readonly done: string;
  readonly what: string;
}

export async function printAdded(
  { writeOut }: OutputArguments,
  name: string,
  { notes, ...added }: AddedLog,
  { done, verb, what }: Deed,
): Promise<void> {
  const head = {
    added: `${done} ${what} as ${name}`,
    planned: `would ${verb} ${what} as ${name}`,
    unchanged: `nothing was changed: this command has already ${done} ${what} as ${name}`,
  }[added.outcome];

  // One deletion covers all positions of a reader. A second would delete those that were moved.
  const firsts = new Set(groupByKey(added.readers, readerKeyOf).map(([first]) => first));
  const readers = added.readers.map((reader) => {
    return { ...reader, commands: commandsFor(reader, firsts.has(reader)) };
  });
  const lines = [
    head,
    ...added.partitions.flatMap(partitionLines),
    ...readers.flatMap((one) => [readerText(one), ...one.commands.map((line) => `  ${line}`)]),
    ...(readers.some(({ state }) => state === "kept") ? [WITHOUT_READERS] : []),
    ...(added.outcome === "planned" ? ["nothing was changed; to do it, leave out --dry-run"] : []),
  ];

  await printObject(writeOut, { name, ...added, id: added.id ?? null, readers }, lines.join("\n"));
  for (const note of notes) say(note);
}

function partitionLines({ firstOffset, missing, name, nextOffset }: AddedPartition): string[] {
  const start = firstOffset === 0 ? "" : `, beginning at offset ${firstOffset}`;
  return [
    `  ${name}: up to offset ${nextOffset}${start}`,
    ...missing.map((text) => `    MISSING: ${text}`),
  ];
}

function readerText(reader: ListedReader): string {
  const { formerOffset, kind, name, offset, source, state, storedIn } = reader;
  const shown = name === "" ? "with an encrypted name" : printable(name);
  const who =
    kind === "kafkaGroup" ? `the Kafka group ${shown}` : `the ${kind} ${shown} of ${storedIn}`;
  const again = kind === "queue" ? "; finished jobs after that offset then run again" : "";

  if (state === "kept" && source === storedIn) {
    return `${who} comes along at offset ${offset}, and may hold back retention. To delete it:`;
  }
  if (state === "kept") {
    return `${who} reads ${source} from offset ${offset}, and may hold it back. To delete it:`;
  }
  if (state === "dropped") {
    const why = source === storedIn ? "" : `, because it read ${source},`;
    return `${who} is left out${why} at offset ${offset}${again}. To add it:`;
  }
  const outside = formerOffset === undefined ? "" : `, outside of ${source}`;
  // A program that still runs would create its group again, on the original.
  const advice = "To move it, stop its programs and run:";
  return `${who} stays behind at offset ${formerOffset ?? offset}${outside}${again}. ${advice}`;
}

/** Returns the name of the group or queue to which a position belongs. */
function wholeName({ name, source }: ListedReader): string {
  return nameOfPosition(name, partitionOf(source).partition);
}

function readerKeyOf(reader: ListedReader): string {
  return `${reader.kind} ${reader.state} ${topicOf(reader.storedIn)} ${wholeName(reader)}`;
}

/** Returns the commands that make a reader read its `source`, or that delete a kept one. */
function commandsFor(reader: ListedReader, isFirst: boolean): readonly string[] {
  const { byKey, kind, offset, source, state, storedIn } = reader;
  // Even in quotes, a line break would begin a line that looks like a command.
  const isPlain = reader.name !== "" && printable(reader.name) === reader.name;
  const name = isPlain ? shellWord(reader.name) : "NAME";
  const withName = (command: string, flags: string, word = name): string =>
    word.startsWith("-")
      ? `balsa ${command}${flags} ${logAsLastWord(word)}`
      : `balsa ${command} ${word}${flags}`;

  if (kind === "kafkaGroup") {
    return [withName("group seek", ` --kafka --create${logSuffix(source)} --to ${offset}`)];
  }

  const log = logSuffix(storedIn);
  const place = source === storedIn ? log : log + logSuffix(source).replace("--log", "--source");
  const order = byKey ? " --order key" : "";
  const [deletion, creation] =
    kind === "group"
      ? [withName("group delete", log), withName("group seek", ` --create${place} --to ${offset}`)]
      : [
          withName("queue delete", `${log} --yes`),
          `balsa queue work ${name}${place}${order} --from ${offset} -- YOUR-COMMAND`,
        ];
  if (state !== "behind") return state === "kept" ? [deletion] : [creation];

  const flags = `${logSuffix(topicOf(storedIn))}${kind === "group" ? "" : " --yes"}`;
  const whole = withName(`${kind} delete`, flags, isPlain ? shellWord(wholeName(reader)) : name);
  return isFirst ? [whole, creation] : [creation];
}
