import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  TRACE_EVENT_NAMES,
  type TraceEvent,
  type TraceEventName,
  type TraceFacts,
} from "../../common/trace.ts";
import { nearest } from "../../common/text/nearest.ts";
import { parseDurationMs, parsePath } from "../../common/text/quantity.ts";
import type { SimulationEvent } from "../../testing/sim/cluster/simulation.ts";
import type { TraceResponse } from "../../wire/messages/log-messages.ts";
import type { Access } from "../../wire/tls/identity.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { givenLog } from "../arguments/log-flag.ts";
import { callNode } from "../connection/call-node.ts";
import { addressOfNode } from "../connection/cluster-client.ts";
import { logAccess, logFlags } from "../connection/cluster-logs.ts";
import { requireReachable } from "../connection/reachability.ts";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { type ArgumentsOf, defineCommand, type OutputArguments } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { BEFORE_MS, findNodes } from "../page/live-page.ts";
import { printRows, write } from "../output/output.ts";
import { shellWord } from "../../common/shell-word.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { say } from "../output/terminal.ts";
import { clockText, factsText } from "../output/trace-text.ts";
import { onCtrlC } from "../stop-signals.ts";
import { inEachPartition } from "../connection/each-partition.ts";

const positionals = {
  source: { read: parsePath, describe: "A node (n1), or a trace file; default: all nodes" },
} as const;

const flags = {
  last: { read: parseDurationMs, describe: "Only the last seconds: 5s, 2m" },
  event: { describe: "Only these events, or all of a kind: election.won,log" },
  node: { describe: "Only these nodes: n1,n2" },
  from: { read: parseDurationMs, describe: "Of a file: only from this time on: 1500ms, 3s" },
  to: { read: parseDurationMs, describe: "Of a file: only up to this time" },
  out: { read: parsePath, describe: "Write a recording for the web UI instead: `balsa view FILE`" },
  follow: { type: "boolean", describe: "With --out: record until Ctrl-C" },
  messages: { type: "boolean", describe: "Print the Raft messages as they are sent, until Ctrl-C" },
  heartbeats: { type: "boolean", describe: "With --messages: also heartbeats and their answers" },
  ...logFlags,
} as const;

type Arguments = ArgumentsOf<typeof positionals & typeof flags> & OutputArguments;

export const trace = defineCommand({
  details:
    "Every node keeps the latest 4096 events of the default log in memory, and 256 of each\n" +
    "named log. Without [source] the events of all nodes are merged by time; with the name of\n" +
    "a node, only those of that one. A file is one that `balsa sim run --trace` or\n" +
    "`balsa trace -w ndjson` wrote; it has times of its own.\n\n" +
    "With --messages, a node as [source] or in --node chooses the messages from and to it.\n" +
    "Lost messages are shown too, and the content of records is not. Under load, lines may\n" +
    "be dropped.",
  positionals,
  flags,
  ignores: [
    ["follow", "without", "out"],
    ["event", "with", "out"],
    ["node", "with", "out"],
    ["heartbeats", "without", "messages"],
  ],
  refuses: [
    ["event", "with", "messages"],
    ["last", "with", "messages"],
  ],
  examples: [
    ["trace --last 10s", "the latest events of all nodes"],
    ["trace n2 --event election,leader", "one node's elections"],
    ["trace --messages", "each AppendEntries, vote and snapshot, and its answer"],
    ["trace -w ndjson > t.ndjson", "keep it; `balsa trace t.ndjson` shows it again"],
    ["trace --out scene.ndjson --follow", "record what happens, to see it with `balsa view`"],
    ["trace t.ndjson --from 3s --to 4s", "a second of a file"],
  ],
  async run(args) {
    const { source, from, to } = args;
    const isOfFile = source !== undefined && isFile(source);
    if (args.messages && (isOfFile || args.out !== undefined)) {
      throw invalidValue(
        "--messages",
        "watches running nodes, and neither reads a trace file nor writes one",
        "to keep the messages, redirect the output of `balsa trace --messages --json`",
      );
    }
    if (source !== undefined && args.out !== undefined) {
      if (isOfFile) throw invalidValue("--out", "it records a running cluster", "copy the file");
      say("warning: --out records all nodes");
    }

    if (isOfFile) return printFile(source, args);

    if (from !== undefined || to !== undefined) {
      throw invalidValue(
        "--from, --to",
        "are times of a trace file",
        "of running nodes: --last 5s",
      );
    }
    if (args.out !== undefined) return record(args.out, args);
    if (args.messages) return printMessages(args);
    for (const name of args.event?.split(",") ?? []) requireEvent(name);
    // That format is a trace file, which has the events of one Raft group.
    await (args.writeOut === "ndjson" ? printLive(args) : inEachPartition(args, printLive));
  },
});

const LOOK_EVERY_MS = 50;

/**
 * Returns whether `source` names a file. A node name has no dot or slash, and `host:port` also
 * means a node.
 */
function isFile(source: string): boolean {
  return existsSync(source) || (!source.includes(":") && /[./]/.test(source));
}

async function printFile(file: string, args: Arguments): Promise<void> {
  const { loadTrace } = await import("./sim-verdict.ts");
  const { lines } = await loadTrace(file);
  const all = lines.map((line) => JSON.parse(line) as SimulationEvent);
  const sinceMs = (all.at(-1)?.time ?? 0) - (args.last ?? Infinity);
  const events = all.filter(wantedBy(args, Math.max(sinceMs, args.from ?? 0)));
  await printRows(args.writeOut, events, [
    { header: "TIME", align: "right", value: ({ time }) => time.toFixed(1) },
    { header: "NODE", value: ({ node }) => node ?? "*" },
    { header: "TERM", align: "right", value: (event) => ("event" in event ? event.term : "") },
    { header: "EVENT", value: nameOf },
    { header: "FACTS", value: ({ facts }) => factsText(facts) },
  ]);
}

/** Writes a scene file with the events that the nodes remember and with their current state. */
async function record(file: string, { last = BEFORE_MS, ...args }: Arguments): Promise<void> {
  const endpoints = await resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const { SceneRecorder } = await import("../page/recording.ts");
  const nodes = await findNodes(args.connection, endpoints, args.timeout);

  const recorder = new SceneRecorder(
    file,
    nodes,
    {
      originMs: Date.now() - last,
      verbs: [],
      isLive: false,
      title: `recorded ${new Date().toISOString()}`,
      startMs: args.follow ? last : undefined,
    },
    await logAccess(args),
  );

  if (args.follow) {
    say("Ctrl-C ends the recording");
    await Promise.race([recorder.written, new Promise<number>(onCtrlC)]);
  } else {
    while (recorder.nodesTold < nodes.length) {
      await Promise.race([recorder.written, sleep(LOOK_EVERY_MS)]);
    }
  }

  await recorder.end();
  say(`recorded; see it: balsa view ${shellWord(file)}`);
}

async function printMessages(args: Arguments): Promise<void> {
  const { connection, heartbeats, node, source, timeout: timeoutMs, writeOut: format } = args;
  const endpoints = await resolveEndpoints(args.endpoints);
  await requireReachable(endpoints);
  const access = await logAccess(args);
  const find = () => findNodes(connection, endpoints, timeoutMs);
  const nodes = await find();

  const names = nodes.map(({ nodeId }) => nodeId);
  const nameOfNode = (given: string): string => {
    const found = nodes.find(({ nodeId, address }) => given === nodeId || given === address);
    if (found !== undefined) return found.nodeId;
    const place = given === source ? "[source]" : "--node";
    throw invalidValue(place, `there is no node "${given}"`, `nodes: ${names.join(", ")}`);
  };
  const chosen = [source ?? [], node?.split(",") ?? []].flat().map(nameOfNode);
  const involving = chosen.length === 0 ? undefined : chosen;

  const { watchMessages } = await import("./trace-messages.ts");
  await watchMessages({ nodes, findNodes: find, involving, heartbeats, access, timeoutMs, format });
}

async function printLive(args: Arguments): Promise<void> {
  const { source, timeout, writeOut, last } = args;
  const all = await resolveEndpoints(args.endpoints);
  await requireReachable(all);
  const endpoints = source === undefined ? all : [await addressOfNode("[source]", source, args)];
  const access = await logAccess(args);

  const { originMs, events: merged } = await askTraces(endpoints, timeout, access, givenLog(args));
  const sinceMs = last === undefined ? 0 : Date.now() - last - originMs;
  const events = merged.filter(wantedBy(args, sinceMs));

  if (writeOut === "ndjson") return write(traceFile({ originMs, events }));
  await printRows(writeOut, events, [
    { header: "TIME", value: ({ time }) => clockText(originMs + time) },
    { header: "NODE", value: ({ node }) => node },
    { header: "TERM", align: "right", value: ({ term }) => term },
    { header: "EVENT", value: ({ event }) => event },
    { header: "FACTS", value: ({ facts }) => factsText(facts) },
  ]);
}

/**
 * Fetches and merges the trace events that the nodes at these addresses remember.
 * @param logName the log that is added as `--log` to the commands in a warning
 * @throws LogError if no node answers
 */
export async function askTraces(
  endpoints: readonly string[],
  timeoutMs: number,
  access: Access,
  logName?: string,
): Promise<MergedTrace> {
  const answers: TraceResponse[] = [];
  let failure: LogError | undefined;
  const ask = (one: string) => callNode(one, "Trace", { afterSeq: 0 }, timeoutMs, access);
  const asked = await Promise.allSettled(endpoints.map(ask));
  for (const [at, answer] of asked.entries()) {
    if (answer.status === "fulfilled") answers.push(answer.value);
    else {
      failure = LogError.from(answer.reason);
      say(withLogFlag(`balsa: no trace from ${endpoints[at]}: ${failure.message}`, logName));
    }
  }

  if (answers.length === 0 && failure !== undefined) throw failure;
  return mergeTraces(answers);
}

/**
 * Refuses a mistyped event name. Otherwise the output would suggest that no such events occurred.
 */
function requireEvent(name: string): void {
  const kinds = [...new Set(TRACE_EVENT_NAMES.map((known) => known.replace(/\..*$/, "")))];
  const known: readonly string[] = [...TRACE_EVENT_NAMES, ...kinds];
  if (known.includes(name)) return;
  const guess = nearest(name, known);
  const hint = guess === undefined ? `kinds: ${kinds.join(", ")}` : `did you mean ${guess}?`;
  throw invalidValue("--event", `there is no event "${name}"`, hint);
}

export interface MergedTrace {
  /** The time zero of the events, in milliseconds since 1970. */
  readonly originMs: number;
  /**
   * The events, sorted by time. Times are milliseconds since `originMs` on the nodes' wall clocks.
   */
  readonly events: readonly TraceEvent[];
}

/** Merges events by time. The events of one node stay in order, because its clock is monotonic. */
export function mergeTraces(answers: readonly TraceResponse[]): MergedTrace {
  const all = answers.flatMap(eventsOf);
  if (all.length === 0) return { originMs: 0, events: [] };
  const originMs = Math.floor(all.reduce((least, { time }) => Math.min(least, time), Infinity));
  const events = all
    .toSorted((a, b) => a.time - b.time)
    .map((event) => ({ ...event, time: Number((event.time - originMs).toFixed(3)) }));
  return { originMs, events };
}

/** Returns a trace file in the simulator's format. Its first line has a time instead of a seed. */
export function traceFile({ originMs, events }: MergedTrace): string {
  const head = { balsaTrace: 1, origin: new Date(originMs).toISOString() };
  return [head, ...events].map((line) => `${jsonLine(line)}\n`).join("");
}

function eventsOf({ nodeId, events, clockZeroUs }: TraceResponse): readonly TraceEvent[] {
  return events.map(({ seq, timeUs, term, event, facts }) => ({
    seq,
    node: nodeId,
    time: (clockZeroUs + timeUs) / 1000,
    term: Term(term),
    // A newer node may have events that this program does not know.
    event: event as TraceEventName,
    facts: JSON.parse(facts) as TraceFacts,
  }));
}

function wantedBy({ node, event, to = Infinity }: Arguments, fromMs: number) {
  const nodes = node?.split(",");
  const names = event?.split(",");
  return (found: SimulationEvent): boolean => {
    if (found.time < fromMs || found.time > to) return false;
    if (nodes !== undefined && !nodes.includes(found.node ?? "*")) return false;
    const name = nameOf(found);
    return names?.some((wanted) => name === wanted || name.startsWith(`${wanted}.`)) ?? true;
  };
}

function nameOf(event: SimulationEvent): string {
  return "event" in event ? event.event : event.world;
}
