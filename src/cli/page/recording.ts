import { createReadStream, createWriteStream, type WriteStream } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { makeDurable } from "../../common/system-durable-file.ts";
import { MOMENTS_FILE, parseMomentLog, readMomentLog } from "../../testing/chaos/moment-log.ts";
import { NodeTrace } from "../../testing/chaos/node-trace.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { exactName, isSamePartition } from "../../common/partition-name.ts";
import type { SceneHead, SceneRecord } from "../../common/scene/scene.ts";
import {
  type RunEvent,
  runEventOf,
  TEST_RECORDING_FILE,
  type TestRecordingHead,
} from "../../common/scene/test-recording.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import type { Fault } from "../../testing/sim/observations/history.ts";
import type { RunOptions } from "../../testing/sim/options.ts";
import { parseObject } from "../../testing/sim/campaign/trace-file.ts";
import { addressOf } from "../../view/page/address.ts";
import type { Access } from "../../wire/tls/identity.ts";
import { LiveCluster, type LiveNode } from "../../view/live-cluster.ts";
import { recordsOfFaults, sceneOfTrace } from "../../view/trace-scene.ts";
import { RequestError, type ViewSource } from "../../view/server.ts";
import { mainLogOf, type RecordedRun, sceneOfTest } from "../../view/test-scene.ts";
import { invalidValue } from "../failure.ts";
import { readLines } from "../lines.ts";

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

/** @throws Failure if the path is neither a recording nor a directory that contains one */
export async function openRecording(file: string): Promise<OpenedRecording> {
  if ((await stat(file).catch(() => undefined))?.isDirectory() === true) return openDirectory(file);

  const head = parseObject(await firstLineOf(file)) ?? {};
  const { balsaScene, balsaTest, balsaTrace, options, origin } = head;
  if (balsaTest === 1 && Array.isArray(head["nodes"])) {
    return openTest(
      head as unknown as TestRecordingHead,
      await linesOf<RunEvent>(file, isRunEvent),
    );
  }
  if (options !== undefined) return openSimulation(options as RunOptions);

  const shown = "recording";
  if (balsaScene !== undefined) {
    return { source: { scene: async () => createReadStream(file) }, shown };
  }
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

/** Opens the directory of a test cluster or of a chaos run. */
async function openDirectory(directory: string): Promise<OpenedRecording> {
  const names = await readdir(directory);
  const recording = [TEST_RECORDING_FILE, "scene.ndjson"].find((name) => names.includes(name));
  if (recording !== undefined) return openRecording(join(directory, recording));

  // The directory has no recording, which happens if a test is killed before it closes its cluster.
  // The events are then read from the nodes' output files.
  const nodes = names.flatMap((name) => /^(n\d+)\.ndjson$/.exec(name)?.[1] ?? []);
  const trace = new NodeTrace();
  for (const node of nodes) {
    const input = createReadStream(join(directory, `${node}.ndjson`));
    for await (const line of readLines(input)) trace.add(node, line);
  }
  const moments = parseMomentLog(readMomentLog(join(directory, MOMENTS_FILE)));
  const events = [...trace.events.map(runEventOf), ...moments].sort((a, b) => a.timeMs - b.timeMs);

  const [first, last] = [events[0], events.at(-1)];
  if (first === undefined || last === undefined) {
    throw invalidValue(
      directory,
      "is a directory without a recording",
      "give the directory that cluster.explain() names, or that of startCluster's option " +
        "`directory` or of the flag --keep of a chaos run; " +
        "`balsa view` alone shows the running cluster",
    );
  }

  const originMs = performance.timeOrigin + first.timeMs;
  return openTest(
    { nodes, originMs, endMs: last.timeMs - first.timeMs },
    events.map((event) => ({ ...event, timeMs: event.timeMs - first.timeMs })),
  );
}

function isRunEvent({ timeMs, event, facts }: Readonly<Record<string, unknown>>): boolean {
  return typeof timeMs === "number" && typeof event === "string" && facts instanceof Object;
}

/**
 * Prepares a recorded test for the web page, with one replay ("scene") for each log. The page first
 * shows the log in which the last failpoint fired, or else the one with the most appends.
 */
function openTest(run: RecordedRun, events: readonly RunEvent[]): OpenedRecording {
  // An extension during the test renames partition 0.
  const mentioned = [...new Set(events.flatMap(({ log }) => log ?? []))].sort();
  const newest = new Map([DEFAULT_LOG_NAME, ...mentioned].map((name) => [exactName(name), name]));
  const names = [...newest.values()];
  const sourceOf = (log: string): ViewSource => ({
    scene: () => sceneSource(sceneOfTest(run, events, log)).scene(),
  });
  const source: ViewSource = {
    ...sourceOf(DEFAULT_LOG_NAME),
    logs: async () => names.map((name) => ({ name })),
    ofLog: async (name) => {
      if (names.some((one) => isSamePartition(one, name))) return sourceOf(name);
      throw new RequestError(404, "the recording has no such log");
    },
  };
  const shown = { source: "recording", log: mainLogOf(events), atMs: undefined } as const;
  return { source, shown: addressOf(shown, undefined).slice(1) };
}

export function sceneSource(scene: readonly (SceneHead | SceneRecord)[]): ViewSource {
  const lines = () => Readable.from(scene.map((record) => `${jsonLine(record)}\n`));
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
    this.written = finished(this.#output).then(() => makeDurable(file));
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
    if (!this.#output.errored) this.#output.write(`${jsonLine(line)}\n`);
  }
}

/** The events of a recording are all kept in memory, where they take several times their text. */
const MAX_RECORDING_BYTES = 500 << 20;

async function linesOf<T>(
  file: string,
  isWanted: (line: Readonly<Record<string, unknown>>) => boolean,
): Promise<T[]> {
  if ((await stat(file)).size > MAX_RECORDING_BYTES) {
    const fault = `is larger than ${MAX_RECORDING_BYTES >> 20} MiB`;
    throw invalidValue(file, fault, "show its beginning: head -c 100M FILE > PART");
  }

  const found: T[] = [];
  for await (const text of readLines(createReadStream(file))) {
    const line = parseObject(text);
    if (line !== undefined && isWanted(line)) found.push(line as T);
  }
  return found;
}

async function firstLineOf(file: string): Promise<string> {
  const input = createReadStream(file);
  try {
    for await (const line of readLines(input)) return line;
    return "";
  } catch (thrown) {
    throw invalidValue(file, (thrown as Error).message);
  }
}
