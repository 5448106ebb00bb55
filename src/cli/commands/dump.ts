import { controlText, jobErrorsIn, resultsText } from "../../common/entry-text.ts";
import { COMPACTED_FLAG, ENCRYPTED_FLAG, type FrameHeader, keyIdIn } from "../../common/frame.ts";
import { imageParts } from "../../statemachine/log-state.ts";
import type { Manifest } from "../../storage/compaction/manifest.ts";
import type { PayloadCipher } from "../../storage/encryption/payload-cipher.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import {
  dumpCompacted,
  type DumpedFrame,
  dumpFrames,
  holdsSnapshots,
  isIndexPath,
  isSnapshotPath,
} from "../../storage/recovery/dump.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import { describedFiles, type SnapshotFile } from "../../storage/recovery/list.ts";
import type { Checkpoint } from "../../storage/types.ts";
import { decodeBatchWith } from "../../wire/records/record-batch.ts";
import { defineCommand, integer } from "../command.ts";
import { logIdAt, pathOfLog, reportLostEnd } from "../directories/directory-logs.ts";
import { corruptionFound, invalidValue } from "../failure.ts";
import { type DumpItem, hexdumpOf } from "../directories/hexdump.ts";
import { indexRowsOf } from "../directories/index-rows.ts";
import { BufferedOutput } from "../output/buffered-output.ts";
import { logFlag } from "../arguments/log-flag.ts";
import type { OutputFormat } from "../output/output.ts";
import { bytesJson } from "../../wire/records/record-lines.ts";
import { printable, printableLines } from "../../common/text/printable.ts";
import { parsePath } from "../../common/text/quantity.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { hasReaderLeft } from "../output/terminal.ts";

export const dump = defineCommand({
  details:
    "Reads .log files, or all of a data directory's in order, without a running node and\n" +
    "without the lock. One line per frame: its header, its place, whether it is intact. Of a\n" +
    "data directory the checkpoints, the manifest and the frames of compacted files come first;\n" +
    "each can be named alone. An .index file gets one line per entry, with the position of its\n" +
    "frame. Exit code 8 when anything shown is corrupt.\n\n" +
    "With --hexdump every byte is printed beside its meaning: frames with their payloads and\n" +
    "the footer of a sealed segment or a compacted file, checkpoints and manifests, or the\n" +
    "entries of an .index file that is named.\n\n" +
    "Encrypted records are printed only with the keys of the nodes.\n\n" +
    "The newest entries of a running or crashed node may be only in its journal. They are\n" +
    "included unless you name a single file.",
  positionals: {
    path: {
      many: true,
      required: true,
      read: parsePath,
      describe: "Directories, .log, .index, .checkpoint, .manifest, .compacted",
    },
  },
  flags: {
    records: { alias: "r", type: "boolean", describe: "Print records and errors of jobs too" },
    hexdump: {
      alias: "x",
      type: "boolean",
      describe: "Print every byte, with the names and values of the fields",
    },
    "encryption-key-file": {
      mayBeEmpty: true,
      describe: "Keys for --records, as in encryption.key.file",
    },
    ...logFlag,
    from: { read: integer(), default: "0", describe: "Only entries from this index on" },
    to: { read: integer(), describe: "Only entries up to this index" },
  },
  ignores: [
    ["encryption-key-file", "without", "records"],
    ["records", "with", "hexdump"],
  ],
  examples: [
    ["dump data/n1", "every frame of a node's default log"],
    ["dump data/n1 --log orders", "of another log"],
    ["dump data/n1/log/00000000000000000000.log", "one segment"],
    ["dump data/n1/snapshots/00000000000000000027.checkpoint", "where a log begins, its state"],
    ["dump data/n1 --hexdump --from 3 --to 3", "every byte of entry 3"],
    ["dump data/n1/log/00000000000000000000.index", "the index entries of a segment"],
    ["dump data/n1 -w ndjson", "for scripts"],
  ],
  async run({ path: paths, hexdump, from, to = Number.POSITIVE_INFINITY, writeOut, ...args }) {
    const cipher = args.records ? await cipherIn(args.encryptionKeyFile) : undefined;

    const itemsOf = async function* (given: string): AsyncIterable<DumpItem> {
      const path = await pathOfLog(given, args);
      if (args.records && isIndexPath(path)) {
        throw invalidValue("--records", "an index has no records", "name the .log file beside it");
      }
      const ofLog = cipher?.forLog(await logIdAt(path));
      const records = args.records ? recordReader(ofLog) : undefined;
      const journals = new Journals(nodeFileSystem);
      await reportLostEnd(path, journals);
      yield* hexdump ? hexdumpOf(path, journals) : itemsIn(path, journals, writeOut, records);
    };

    const isWholeLog = from === 0 && to === Number.POSITIVE_INFINITY;
    const output = new BufferedOutput();
    let heading = "";
    let corrupt: string | undefined;

    // Print while reading, because a log may be larger than memory.
    for (const path of paths) {
      for await (const item of itemsOf(path)) {
        if (hasReaderLeft()) break;
        const { index, fault } = item;
        if (fault !== undefined) corrupt ??= `${item.place}: ${fault}`;
        // Only intact items are filtered by range. Corrupt items are always shown.
        else if (index === undefined ? !isWholeLog : index < from || index > to) continue;

        if (writeOut === "json") {
          output.beginElement();
          output.add(jsonLine(item.json()));
        } else if (writeOut === "ndjson") output.add(`${jsonLine(item.json())}\n`);
        else {
          if (item.heading !== "" && item.heading !== heading) {
            output.add(printableLines(item.heading));
          }
          heading = item.heading || heading;
          output.add(printableLines(item.text()));
        }
        await output.flushWhenFull();
      }
    }

    if (writeOut === "json") output.endArray();
    await output.flush();

    if (corrupt !== undefined) {
      throw corruptionFound(
        "corruption",
        [corrupt],
        "`balsa verify DIR` distinguishes corruption from an unfinished write at the end",
      );
    }
  },
});

/**
 * Yields the checkpoints, manifests, compacted frames and log frames of a directory, in that order.
 * If `path` is a file, yields only its items.
 */
async function* itemsIn(
  path: string,
  journals: Journals,
  format: OutputFormat,
  recordsOf: RecordReader | undefined,
): AsyncIterable<DumpItem> {
  if (isIndexPath(path)) return yield* indexRowsOf(path, journals, format);

  const isSnapshot = isSnapshotPath(path);
  if (isSnapshot || (await holdsSnapshots(nodeFileSystem, path))) {
    for (const file of await describedFiles(nodeFileSystem, path)) yield wholeFile(file);
    for await (const frame of dumpCompacted(nodeFileSystem, path)) {
      yield ofFrame(frame, format, recordsOf);
    }
  }

  if (isSnapshot) return;
  for await (const frame of dumpFrames(nodeFileSystem, path, 0, journals)) {
    yield ofFrame(frame, format, recordsOf);
  }
}

/**
 * Returns the item for a checkpoint or manifest. It has no index for --from and --to to match,
 * because the file covers all earlier entries.
 */
function wholeFile(found: SnapshotFile): DumpItem {
  const { kind, path: file, bytes, corruption: fault, checkpoint, manifest } = found;
  const parts = checkpoint && imageParts(checkpoint.state);
  const state = parts && Buffer.from(parts.json).toString();
  const rowBytes = parts?.rows.length || undefined;
  const contents =
    kind === "manifest" ? { manifest } : { start: checkpoint?.start, state, rowBytes };
  const head = `${file}\n  ${kind}, ${bytes} bytes`;

  return {
    place: file,
    index: undefined,
    fault,
    heading: "",
    json: () => ({ kind, file, bytes, ...contents, fault }),
    text: () => {
      if (fault !== undefined) return `${head} ✕ ${fault}\n`;
      const lines = checkpoint && [placeOf(checkpoint), `  ${printable(state ?? "")}`];
      if (rowBytes !== undefined) lines?.push(`  and ${rowBytes} bytes with the rows of open jobs`);
      return `${[head, ...(lines ?? manifestLines(manifest))].join("\n")}\n`;
    },
  };
}

function placeOf({ start }: Checkpoint): string {
  const { last, nextOffset, timestamp, chain } = start;
  return (
    `  entry ${last.index} of term ${last.term}, next offset ${nextOffset}, ` +
    `${new Date(timestamp).toISOString()}, chain ${chain.toString(16).padStart(8, "0")}`
  );
}

function manifestLines(manifest: Manifest | undefined): readonly string[] {
  if (manifest === undefined) return [];
  const { index, nextOffset, cleanTo, covers, files } = manifest;
  return [
    `  entry ${index}, next offset ${nextOffset}, clean to ${cleanTo}, ${covers.length} covers`,
    ...files.map(
      (file) =>
        `  ${file.name}: offsets ${file.baseOffset} to ${file.nextOffset - 1}, ` +
        `${file.records} records, ${file.bytes} bytes, sha256 ${file.sha256}`,
    ),
  ];
}

const COLUMNS = [
  "POSITION".padStart(10),
  "LENGTH".padStart(8),
  "INDEX".padStart(9),
  "TERM".padStart(5),
  "TYPE".padEnd(7),
  "OFFSET".padStart(10),
  "COUNT".padStart(6),
  "TIME".padEnd(24),
  "CHAIN   ",
  "PRODUCER",
  "FLAGS",
].join(" ");

function ofFrame(
  frame: DumpedFrame,
  format: OutputFormat,
  recordsOf: RecordReader | undefined,
): DumpItem {
  const { file, position, length, header, payload, fault } = frame;
  const errors = recordsOf && payload && header?.type === "control" ? jobErrorsIn(payload) : [];
  return {
    place: `${file} at byte ${position}`,
    index: header?.index,
    fault,
    heading: format === "table" ? `${file}\n${COLUMNS}\n` : "",
    json: () => {
      const json = { kind: "frame", file, position, length, ...header, keyId: keyOf(frame), fault };
      if (recordsOf === undefined) return json;
      return { ...json, records: recordsOf(frame), ...(errors.length > 0 && { errors }) };
    },
    text: () => {
      if (format === "simple") return `${lineOf(frame).trim().replaceAll(/\s+/g, "\t")}\n`;
      const records = recordsOf === undefined ? [] : recordsOf(frame);
      const lines = records?.map(({ offset, key, value }) => {
        return `${offset}\t${JSON.stringify({ key, value })}`;
      }) ?? [`encrypted with the key ${keyOf(frame)}: give --encryption-key-file`];
      lines.push(...errors.map(({ job, error }) => `job ${job}\t${JSON.stringify({ error })}`));
      return `${[lineOf(frame), ...lines].join(`\n${" ".repeat(11)}`)}\n`;
    },
  };
}

function lineOf(frame: DumpedFrame): string {
  const { position, length, header, fault } = frame;
  const bad = fault === undefined ? "" : ` ✕ ${fault}`;
  const place = `${String(position).padStart(10)} ${String(length ?? "?").padStart(8)}`;
  if (header === undefined) return `${place}${bad}`;
  return [
    place,
    String(header.index).padStart(9),
    String(header.term).padStart(5),
    header.type.padEnd(7),
    String(header.baseOffset).padStart(10),
    String(header.recordCount).padStart(6),
    new Date(header.timestamp).toISOString(),
    header.chain.toString(16).padStart(8, "0"),
    producerOf(header) + flagsOf(header) + meaningOf(frame) + bad,
  ].join(" ");
}

function meaningOf({ header, payload }: DumpedFrame): string {
  const isControl = header?.type === "control" && payload !== undefined;
  const text = isControl ? controlText(payload) : header?.producer && resultsText(header.producer);
  return text === undefined ? "" : ` ${text}`;
}

function producerOf({ producer }: FrameHeader): string {
  return producer === undefined ? "-" : `${producer.id}/${producer.epoch}/${producer.sequence}`;
}

function flagsOf({ flags }: FrameHeader): string {
  const unknown = flags & ~(COMPACTED_FLAG | ENCRYPTED_FLAG);
  return [
    (flags & COMPACTED_FLAG) === 0 ? "" : " compacted",
    (flags & ENCRYPTED_FLAG) === 0 ? "" : " encrypted",
    unknown === 0 ? "" : ` ${unknown}`,
  ].join("");
}

function keyOf({ bytes, header }: DumpedFrame): string | undefined {
  return header && bytes && keyIdIn({ header, bytes });
}

interface DumpedRecord {
  readonly offset: number;
  readonly key: ReturnType<typeof bytesJson> | null;
  readonly value: ReturnType<typeof bytesJson> | null;
}

/** Returns the records of a frame, or undefined if the key to decrypt them is missing. */
type RecordReader = (frame: DumpedFrame) => readonly DumpedRecord[] | undefined;

async function cipherIn(keyFile: string | undefined): Promise<PayloadCipher | undefined> {
  const { readEncryptionKeys } = await import("../../node/config/encryption-keys.ts");
  return keyFile === undefined ? undefined : readEncryptionKeys({ file: keyFile });
}

function recordReader(cipher: PayloadCipher | undefined): RecordReader {
  return (frame) => {
    const { bytes, header, payload } = frame;
    if (header?.type !== "data" || payload === undefined || bytes === undefined) return [];
    const keyId = keyOf(frame);
    if (keyId !== undefined && !cipher?.keyIds.includes(keyId)) return undefined;
    const batch = keyId === undefined ? payload : cipher?.open(bytes);
    const records = decodeBatchWith(batch ?? payload, "CORRUPT", () => undefined);
    return records.map(({ key, value, createTime }, at) => ({
      offset: header.baseOffset + at,
      createTime,
      key: key === undefined ? null : bytesJson(key),
      value: value === undefined ? null : bytesJson(value),
    }));
  };
}
