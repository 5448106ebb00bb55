import { readFileSync } from "node:fs";
import { type FileHandle, mkdir, open, readdir, rename } from "node:fs/promises";
import { join } from "node:path";
import { IDENTITY_FILE, isBalsaFile, pairOf } from "../../storage/disk/layout.ts";
import type { WriteErrorReporter } from "./messages.ts";
import { withoutIgnored } from "../../storage/disk/ignored-files.ts";

/**
 * Nodes log only changes of state, so this size holds a year of a quiet cluster or a day of chaos.
 */
const MAX_BYTES = 8 << 20;
/** At most this many lines wait for a slow disk. Further lines are lost. */
const MAX_WAITING_LINES = 10_000;

/** Appends a node's JSON lines to a file, and starts a new file when that one is full. */
export class NodeLog {
  readonly #directory: string;
  readonly #watch: WriteErrorReporter;
  readonly #maxBytes: number;
  readonly #waiting: string[] = [];
  #writing: Promise<void> | undefined;
  #file: FileHandle | undefined;
  #bytes = 0;
  #lost = 0;

  constructor(dataDirectory: string, watch: WriteErrorReporter, maxBytes = MAX_BYTES) {
    this.#directory = dataDirectory;
    this.#watch = watch;
    this.#maxBytes = maxBytes;
  }

  /** Adds one line, without its newline. A line that is not JSON becomes a message. */
  write(line: string): void {
    if (this.#waiting.length >= MAX_WAITING_LINES) this.#lost++;
    else this.#waiting.push(line.startsWith("{") ? line : wrap(line));
    this.#writing ??= this.#writeWaiting();
  }

  /** Resolves when every line is written or lost. */
  async close(): Promise<void> {
    await this.#writing;
    await this.#file?.close().catch(() => {});
    this.#file = undefined;
  }

  async #writeWaiting(): Promise<void> {
    for (let line = this.#waiting.shift(); line !== undefined; line = this.#waiting.shift()) {
      try {
        const gap = this.#lost === 0 ? "" : `${wrap(`${this.#lost} lines were lost here`)}\n`;
        await this.#append(`${gap}${line}\n`);
        this.#lost = 0;
        this.#watch.succeeded();
      } catch (error) {
        this.#lost++;
        this.#watch.failed(error);
      }
    }
    this.#writing = undefined;
  }

  async #append(text: string): Promise<void> {
    const bytes = Buffer.byteLength(text);
    // A node refuses a foreign directory and promises that nothing there was changed, so no file is
    // made.
    if (this.#file === undefined && (await isForeign(this.#directory))) return;

    let file = this.#file ?? (await this.#open());
    if (this.#bytes > 0 && this.#bytes + bytes > this.#maxBytes) {
      this.#file = undefined;
      await file.close();
      await this.#roll();
      file = await this.#open();
    }

    try {
      await file.appendFile(text);
      this.#bytes += bytes;
    } catch (error) {
      // A full disk may have taken half of the line. The next line opens the file again.
      this.#file = undefined;
      await file.truncate(this.#bytes).catch(() => {});
      await file.close().catch(() => {});
      throw error;
    }
  }

  async #open(): Promise<FileHandle> {
    await mkdir(this.#directory, { recursive: true });
    this.#file = await open(nodeLogPath(this.#directory), "a");
    this.#bytes = (await this.#file.stat()).size;
    return this.#file;
  }

  /** Every file takes the name of the next older one; the oldest is replaced. */
  async #roll(): Promise<void> {
    for (let age = NODE_LOGS_KEPT; age > 0; age--) {
      try {
        await rename(nodeLogPath(this.#directory, age - 1), nodeLogPath(this.#directory, age));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      }
    }
  }
}

async function isForeign(directory: string): Promise<boolean> {
  const names = withoutIgnored(await readdir(directory).catch((): string[] => []));
  return !names.every(isBalsaFile) && !pairOf(IDENTITY_FILE).some((name) => names.includes(name));
}

function wrap(line: string): string {
  return JSON.stringify({ level: "error", time: Date.now(), msg: line });
}

/** Name of a node's log inside its data directory; older parts have `.1`, `.2` … behind it. */
const NODE_LOG = "node.ndjson";

/** How many older files are kept. */
const NODE_LOGS_KEPT = 3;

/** Returns the path of the current file if `age` is 0, and otherwise that of an older one. */
export function nodeLogPath(dataDirectory: string, age = 0): string {
  return join(dataDirectory, age === 0 ? NODE_LOG : `${NODE_LOG}.${age}`);
}

/** A place in a node's log. The first line identifies the file, whose name changes with its age. */
export interface NodeLogPlace {
  readonly firstLine: string;
  readonly byte: number;
}

/** The end of the log; `undefined` when there is no log yet. */
export function endOfNodeLog(dataDirectory: string): NodeLogPlace | undefined {
  const bytes = readPart(dataDirectory, 0);
  return bytes.length === 0 ? undefined : { firstLine: firstLineOf(bytes), byte: bytes.length };
}

/** Reads all lines after `since`, oldest first; all lines if the file of `since` was deleted. */
export function readNodeLog(dataDirectory: string, since?: NodeLogPlace): readonly string[] {
  const parts: string[] = [];
  for (let age = 0; age <= NODE_LOGS_KEPT; age++) {
    const bytes = readPart(dataDirectory, age);
    const reached = since !== undefined && firstLineOf(bytes) === since.firstLine;
    parts.unshift(bytes.toString("utf8", reached ? since.byte : 0));
    if (reached) break;
  }
  return parts
    .join("")
    .split("\n")
    .filter((line) => line !== "");
}

function firstLineOf(bytes: Buffer): string {
  return bytes.toString("utf8", 0, Math.max(0, bytes.indexOf("\n")));
}

function readPart(dataDirectory: string, age: number): Buffer {
  try {
    return readFileSync(nodeLogPath(dataDirectory, age));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return Buffer.alloc(0);
    throw error;
  }
}
