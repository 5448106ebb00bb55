import type { Client, LogRecord } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import type { LocateResponse } from "../../wire/log-messages.ts";
import { askStatus, clusterAccess, clusterFlags, leaderOf, withClient } from "../cluster-client.ts";
import { resolveEndpoints } from "../endpoints.ts";
import { defineCommand, integer } from "../command.ts";
import { printObject, write } from "../output.ts";
import { recordJson } from "../../wire/record-lines.ts";
import { printable } from "../../common/printable.ts";

export const get = defineCommand({
  positionals: {
    offset: {
      required: true,
      read: integer(),
      describe: "Offset of the record: 0 is the first",
    },
  },
  flags: clusterFlags,
  examples: [
    ["get 0", "the first record"],
    ["get 1041 --json", "as JSON; bytes that are not UTF-8 are given in base64"],
    ["get 1041 -w simple", "the value alone, as it is"],
  ],
  async run(args) {
    const { offset, timeout, writeOut } = args;
    const record = await withClient(args, (client) => readOne(client, offset));
    if (writeOut === "simple") return write(Buffer.from(record.value ?? ""));
    const { callNode } = await import("../../wire/calls.ts");
    const { logService } = await import("../../wire/protos.ts");
    const endpoints = resolveEndpoints(args.endpoints);
    const leader = leaderOf(await askStatus(endpoints, timeout));
    const access = await clusterAccess();
    const address = leader?.clientAddress ?? endpoints[0] ?? "";
    const location = await callNode(address, logService().Locate, { offset }, timeout, access);
    const { nodeId, file, position, length, baseOffset, recordCount } = location;
    const place = { nodeId, file, position, length, baseOffset, recordCount };
    const object = { ...recordJson(record), location: place };
    await printObject(writeOut, object, asText(record, location));
  },
});

/** @throws LogError OFFSET_BEYOND_END, instead of waiting for a future record */
async function readOne(client: Client, offset: number): Promise<LogRecord> {
  const { highWatermark } = await client.offsets();
  if (offset < highWatermark)
    for await (const record of client.tail({ from: { offset }, to: offset + 1 })) return record;
  throw new LogError("OFFSET_BEYOND_END", `there is no record at offset ${offset} yet`, {
    hint: highWatermark === 0 ? "the log is empty" : `the last one is ${highWatermark - 1}`,
  });
}

/** One long name of a header must not widen the lines of all others. */
const MAX_LABEL_WIDTH = 40;

function asText(record: LogRecord, location: LocateResponse): string {
  const { offset, term, index, timestamp, producer } = record;
  const { nodeId, file, position, length, baseOffset, recordCount } = location;
  const { key, value, headers = {} } = recordJson(record);
  const rows: (readonly [string, string])[] = [
    ["offset", String(offset)],
    ["term", String(term)],
    ["index", String(index)],
    ["time", new Date(timestamp).toISOString()],
  ];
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
