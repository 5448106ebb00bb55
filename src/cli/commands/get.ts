import type { Log, LogRecord } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { namesOnePartition, partitionName } from "../../common/partition-name.ts";
import { readsText, timeText, WHY_ONE_INDEX_ENTRY } from "../../common/text/event-text.ts";
import type { LocateRequest, LocateResponse } from "../../wire/messages/log-messages.ts";
import type { ReadUntil as Target } from "../../wire/read-from.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { callNode } from "../connection/call-node.ts";
import { leaderOf } from "../connection/cluster-client.ts";
import {
  askLog,
  logAccess,
  type LogCommandArguments,
  logFlags,
  withLog,
} from "../connection/cluster-logs.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { defineCommand } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { printObject, write } from "../output/output.ts";
import { offsetOrTime } from "../records/read-position.ts";
import { recordJson } from "../../wire/records/record-lines.ts";
import { printable } from "../../common/text/printable.ts";
import { needsPartition } from "../../common/partition-name.ts";
import { topicOf } from "../../common/topics.ts";

export const get = defineCommand({
  positionals: {
    offset: {
      required: true,
      read: offsetOrTime("the time"),
      describe: "Offset of the record: 0 is the first; or a time: the first record from then on",
    },
  },
  flags: {
    explain: { type: "boolean", describe: "Show each step of the leader's lookup, and its reads" },
    ...logFlags,
  },
  examples: [
    ["get 0", "the first record"],
    ["get 1041 --json", "as JSON; bytes that are not UTF-8 are given in base64"],
    ["get 1041 -w simple", "the value alone, as it is"],
    ["get 1041 --explain", "from the offset to the segment, the index entry and the byte"],
    ["get @2026-01-31T12:00:00Z --explain", "the same for a time"],
  ],
  async run(given) {
    const { offset: target, explain, writeOut } = given;
    if (explain && writeOut === "simple") {
      throw invalidValue("--explain", "-w simple prints the value alone", "leave out one of them");
    }
    const { args, partition } = await inPartitionOf(given, target);

    // Explain the lookup first. Reading the record would fill the caches and hide the disk reads.
    const explained = explain ? await explainLookup(args, target) : undefined;
    const from = explained === undefined || "offset" in target ? target : explained;
    const record = await withLog(args, (log) => readOne(log, from));
    if (writeOut === "simple") return write(Buffer.from(record.value ?? ""));
    const location = explained?.location ?? (await locate(args, { offset: record.offset }));
    const { nodeId, file, position, length, baseOffset, recordCount, steps } = location;
    const place = { nodeId, file, position, length, baseOffset, recordCount };
    const object = {
      partition,
      ...recordJson(record),
      location: place,
      ...(explain && { lookup: steps }),
    };
    const lookup = explain ? `\n\n${lookupText(location)}` : "";
    await printObject(writeOut, object, asText(record, location, partition) + lookup);
  },
});

/**
 * For a time in a topic with several partitions, returns the arguments for the partition that has
 * the first record from then on.
 */
async function inPartitionOf(
  args: LogCommandArguments,
  target: Target,
): Promise<{ readonly args: LogCommandArguments; readonly partition?: number }> {
  const name = givenLog(args) ?? DEFAULT_LOG_NAME;
  if ("offset" in target || name === DEFAULT_LOG_NAME || namesOnePartition(name)) return { args };
  const { partitions = 1 } = await askLog(args, name);
  if (partitions === 1) return { args };

  const { partition } = await withLog(args, async (log) => {
    const { LogHandle } = await import("../../client/log.ts");
    const { openTail } = await import("../../client/reading/topic-tail.ts");
    const options = { from: target, to: "end", inTimeOrder: true } as const;
    for await (const record of openTail(LogHandle.contextOf(log), options)) return record;
    throw noRecordFrom(target.timestamp);
  });
  return { args: { ...args, log: partitionName(topicOf(name), partition) }, partition };
}

function noRecordFrom(timestamp: number): LogError {
  return new LogError("OFFSET_BEYOND_END", `no record is of ${timeText(timestamp)} or later`, {
    hint: "give an earlier time",
  });
}

/** Asks the leader where it stores a record. */
async function locate(args: LogCommandArguments, request: LocateRequest): Promise<LocateResponse> {
  const endpoints = await resolveEndpoints(args.endpoints);
  const access = await logAccess(args);
  const leader = leaderOf(await args.connection.askStatus(endpoints, args.timeout, access.logId));
  const address = leader?.clientAddress ?? endpoints[0] ?? "";
  return callNode(address, "Locate", request, args.timeout, access);
}

async function explainLookup(
  args: LogCommandArguments,
  target: Target,
): Promise<{ readonly offset: number; readonly location: LocateResponse }> {
  const wanted = "offset" in target ? target : { offset: 0, atTimestamp: target.timestamp };
  const location = await locate(args, { ...wanted, explain: true }).catch(async (thrown) => {
    if (LogError.from(thrown).code !== "OFFSET_BEYOND_END") throw thrown;
    // The node that answered may be behind, so a majority must confirm that the record does not
    // exist.
    await withLog(args, (log) => readOne(log, target));
    return locate(args, { ...wanted, explain: true });
  });
  return { offset: location.offset ?? wanted.offset, location };
}

function lookupText({ nodeId, steps }: LocateResponse): string {
  const lines = steps.map(({ stage, text }, at) => {
    const label = stage === steps[at - 1]?.stage ? "" : stage;
    return `  ${label.padEnd(7)}  ${printable(text)}`;
  });
  return [`${nodeId} found it ${readsText(steps)}`, ...lines, "", WHY_ONE_INDEX_ENTRY].join("\n");
}

/** @throws LogError OFFSET_BEYOND_END if the record does not exist; it does not wait for it */
async function readOne(log: Log, from: Target): Promise<LogRecord> {
  const { highWatermark, partitions } = await log.offsets();
  if (partitions !== undefined) throw needsPartition(topicOf(log.name), partitions.length);
  if ("timestamp" in from) {
    for await (const record of log.tail({ from, to: highWatermark })) return record;
    throw noRecordFrom(from.timestamp);
  }

  const { offset } = from;
  if (offset < highWatermark) {
    for await (const record of log.tail({ from: { offset }, to: offset + 1 })) return record;
  }

  if (offset < highWatermark) {
    throw new LogError("OFFSET_BEYOND_END", `compaction removed the record at offset ${offset}`, {
      hint: `\`balsa tail -o ${offset}\` prints those that follow`,
    });
  }
  throw new LogError("OFFSET_BEYOND_END", `there is no record at offset ${offset} yet`, {
    hint: highWatermark === 0 ? "the log is empty" : `the last one is ${highWatermark - 1}`,
  });
}

/**
 * Labels are padded to at most this width, so that one long header name does not widen all lines.
 */
const MAX_LABEL_WIDTH = 40;

function asText(record: LogRecord, location: LocateResponse, partition?: number): string {
  const { offset, term, index, timestamp, createTime, producer } = record;
  const { nodeId, file, position, length, baseOffset, recordCount } = location;
  const { key, value, headers = {} } = recordJson(record);

  const rows: (readonly [string, string])[] = [
    ["offset", String(offset)],
    ["term", String(term)],
    ["index", String(index)],
    ["time", new Date(timestamp).toISOString()],
  ];
  if (partition !== undefined) rows.unshift(["partition", String(partition)]);
  if (createTime !== undefined) rows.push(["created", new Date(createTime).toISOString()]);
  if (key !== null) rows.push(["key", shown(key)]);
  rows.push(["value", value === null ? "(none: a tombstone)" : shown(value)]);
  for (const [name, header] of Object.entries(headers)) rows.push([`header ${name}`, header]);
  if (producer !== undefined) {
    const { id, epoch, sequence } = producer;
    rows.push(["producer", `${id}, epoch ${epoch}, sequence ${sequence}`]);
  }
  rows.push(
    ["file", `${file} on ${nodeId}`],
    ["bytes", `${position} to ${position + length - 1} (frame of ${length} bytes)`],
    ["batch", `record ${offset - baseOffset + 1} of ${recordCount}, from offset ${baseOffset}`],
  );

  const cells = rows.map(([name, text]) => [printable(name), printable(text)] as const);
  const width = cells.reduce((widest, [name]) => Math.max(widest, name.length), 0);
  return cells
    .map(([name, text]) => `${name.padEnd(Math.min(width, MAX_LABEL_WIDTH))}  ${text}`)
    .join("\n");
}

function shown(value: string | { readonly base64: string }): string {
  return typeof value === "string" ? value : `base64:${value.base64}`;
}
