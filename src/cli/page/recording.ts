import { createReadStream, createWriteStream, type WriteStream } from "node:fs";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import type { SceneHead, SceneRecord } from "../../common/scene.ts";
import type { TraceEvent } from "../../common/trace.ts";
import type { Fault } from "../../sim/observations/history.ts";
import type { RunOptions } from "../../sim/options.ts";
import { parseObject } from "../../sim/campaign/trace-file.ts";
import { addressOf } from "../../view/page/address.ts";
import type { Access } from "../../wire/tls/identity.ts";
import { LiveCluster, type LiveNode } from "../../view/live-cluster.ts";
import { recordsOfFaults, sceneOfTrace } from "../../view/trace-scene.ts";
import type { ViewSource } from "../../view/server.ts";
import { invalidValue } from "../failure.ts";

/** What a page needs to show a recording. */
interface OpenedRecording {
  readonly source: ViewSource;
  readonly shown: string;
}

/** A simulation needs no recording: the page runs its seed again. */
export function openSimulation(options: RunOptions): OpenedRecording {
  const shown = addressOf({ source: "run", options, atMs: undefined }, undefined).slice(1);
  return { source: sceneSource([]), shown };
}

/** @throws Failure if the file is not a recording */
export async function openRecording(file: string): Promise<OpenedRecording> {
  const first = await firstLineOf(file);
  const { balsaScene, balsaTrace, options, origin } = parseObject(first) ?? {};
  if (options !== undefined) return openSimulation(options as RunOptions);
  const shown = "recording";
  if (balsaScene !== undefined)
    return { source: { scene: async () => createReadStream(file) }, shown };
  if (balsaTrace !== undefined) {
    const events = await linesOf<TraceEvent>(file, ({ event }) => event !== undefined);
    return { source: sceneSource(sceneOfTrace(events, Date.parse(String(origin)))), shown };
  }
  throw invalidValue(
    file,
    "is not a recording",
    "make one: balsa trace --out FILE, balsa sim run --trace FILE, balsa chaos run --keep FOLDER",
  );
}

export function sceneSource(scene: readonly (SceneHead | SceneRecord)[]): ViewSource {
  const lines = () => Readable.from(scene.map((record) => `${JSON.stringify(record)}\n`));
  return { scene: async () => lines() };
}

/** Writes the scene of running nodes to a file. */
export class SceneRecorder {
  readonly #output: WriteStream;
  readonly #cluster: LiveCluster;
  readonly #originMs: number;
  readonly #told = new Set<string>();
  /** This promise rejects if the file cannot be written. */
  readonly written: Promise<void>;

  /** The scene begins at `head.originMs`, as far as the nodes remember their events. */
  constructor(
    file: string,
    nodes: readonly LiveNode[],
    head: Omit<SceneHead, "balsaScene">,
    access?: Access,
  ) {
    this.#originMs = head.originMs ?? Date.now();
    this.#output = createWriteStream(file);
    this.written = finished(this.#output);
    this.written.catch(() => undefined);
    this.#put({ balsaScene: 1, ...head });
    const put = (record: SceneRecord): void => {
      if (record.kind === "node") this.#told.add(record.node);
      this.#put(record);
    };
    this.#cluster = new LiveCluster(nodes, this.#originMs, put, undefined, access);
    this.#cluster.start();
  }

  /** The number of nodes of which the recording has a picture. */
  get nodesTold(): number {
    return this.#told.size;
  }

  /** Ends the recording. The times of `faults` are those of `performance.now()`. */
  async end(faults: readonly Fault[] = []): Promise<void> {
    this.#cluster.close();
    const zeroMs = this.#originMs - performance.timeOrigin;
    for (const record of recordsOfFaults(faults, zeroMs)) this.#put(record);
    this.#output.end();
    await this.written;
  }

  #put(line: SceneHead | SceneRecord): void {
    if (!this.#output.errored) this.#output.write(`${JSON.stringify(line)}\n`);
  }
}

async function linesOf<T>(
  file: string,
  isWanted: (line: Readonly<Record<string, unknown>>) => boolean,
): Promise<T[]> {
  const found: T[] = [];
  for await (const text of createInterface({ input: createReadStream(file) })) {
    const line = parseObject(text);
    if (line !== undefined && isWanted(line)) found.push(line as T);
  }
  return found;
}

/**
 * The first line is limited, because a file that is not a recording may have no line end at all.
 */
const MAX_FIRST_LINE_BYTES = 16 << 20;

async function firstLineOf(file: string): Promise<string> {
  const input = createReadStream(file, { end: MAX_FIRST_LINE_BYTES });
  try {
    for await (const line of createInterface({ input })) return line;
    return "";
  } catch (thrown) {
    throw invalidValue(file, (thrown as Error).message);
  } finally {
    input.destroy();
  }
}
