import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type View } from "balsa";
import type { ProcessCluster } from "#dist/chaos/process-cluster.js";
import { balsaAt, withCluster } from "../support/cluster-commands.ts";
import { cpuTimesUs } from "./cpu-time.ts";
import { type Figure, median } from "./figure.ts";

const FEW_KEYS = 100_000;
const MANY_KEYS = 1_000_000;
/** The number of keys with one prefix. They are spread over the whole log. */
const LISTED_KEYS = 10;
const LONE_KEYS = 1000;
const GETS = 1000;
/** A round lists prefixes for this long, and lists at least three. */
const LIST_MS = 1000;
const VALUE = Buffer.alloc(100, "a");

/** A cluster whose compacted log has some single appends, then `keyCount` keys from a bulk load. */
interface KeyedLog {
  readonly cluster: ProcessCluster;
  readonly view: View;
  readonly keyCount: number;
}

type NodeFlags = (nodeId: string) => readonly string[];

/** Lists by prefix in a long and a short log, and reads keys of large and of small batches. */
export function measureKeys(
  directory: string,
  rounds: number,
  nodeFlags: NodeFlags,
): Promise<readonly Figure[]> {
  return withKeys(join(directory, "few"), FEW_KEYS, nodeFlags, (few) =>
    withKeys(join(directory, "many"), MANY_KEYS, nodeFlags, async (many) => {
      const measured: Round[] = [];
      // The first round warms up.
      for (let round = 0; round <= rounds; round++) measured.push(await measureRound(few, many));
      return figuresOf(measured.slice(1));
    }),
  );
}

type Round = Record<"list" | "get" | "turn", Figure["rounds"][number]>;

async function measureRound(few: KeyedLog, many: KeyedLog): Promise<Round> {
  const bulk = () => bulkKey(randomBelow(many.keyCount), many.keyCount);
  const lone = () => loneKey(randomBelow(LONE_KEYS));
  return {
    list: { value: await listMs(many), against: await listMs(few) },
    get: { value: await getCpuUs(many, bulk), against: await getCpuUs(many, lone) },
    turn: { value: await longestTurnMs(many, bulk) },
  };
}

function figuresOf(rounds: readonly Round[]): readonly Figure[] {
  const common = { name: "keys", better: "lower" } as const;
  return [
    {
      ...common,
      what: `list ${LISTED_KEYS} of a million keys by prefix, p50`,
      unit: "ms",
      against: "of 100 000",
      goal: 2,
      rounds: rounds.map(({ list }) => list),
    },
    {
      ...common,
      what: "get of a bulk-loaded key, CPU of the nodes",
      unit: "us",
      against: "written alone",
      goal: 1.5,
      rounds: rounds.map(({ get }) => get),
    },
    {
      ...common,
      what: `${GETS} such gets at once, longest turn of a node`,
      unit: "ms",
      goal: 50,
      rounds: rounds.map(({ turn }) => turn),
    },
  ];
}

function withKeys<T>(
  directory: string,
  keyCount: number,
  flags: NodeFlags,
  use: (log: KeyedLog) => Promise<T>,
): Promise<T> {
  const meter = new URL("turn-meter.js", import.meta.url).href;
  const nodeFlags = (nodeId: string) => [...flags(nodeId), "--import", meter];
  return withCluster({ directory, nodeFlags }, async (cluster) => {
    await balsaAt(cluster, "config", "set", "cleanup.policy=compact");
    await using client = await connect({ endpoints: cluster.endpoints });
    await using view = client.view();
    for (let at = 0; at < LONE_KEYS; at++) await view.put(loneKey(at), VALUE);
    for (let from = 0; from < keyCount; from += 10_000) {
      const keys = Array.from({ length: 10_000 }, (_, at) => bulkKey(from + at, keyCount));
      await Promise.all(keys.map((key) => view.put(key, VALUE)));
    }
    await view.ready();
    return await use({ cluster, view, keyCount });
  });
}

function loneKey(at: number): string {
  return `lone/${at}`;
}

function bulkKey(at: number, keyCount: number): string {
  const prefixes = keyCount / LISTED_KEYS;
  return `user/${at % prefixes}/${Math.floor(at / prefixes)}`;
}

function randomBelow(end: number): number {
  return Math.floor(Math.random() * end);
}

async function listMs({ view, keyCount }: KeyedLog): Promise<number> {
  const times: number[] = [];
  const endMs = performance.now() + LIST_MS;
  while (times.length < 3 || performance.now() < endMs) {
    const prefix = `user/${randomBelow(keyCount / LISTED_KEYS)}/`;
    const beganMs = performance.now();
    let count = 0;
    for await (const _ of view.entries({ prefix })) count++;
    times.push(performance.now() - beganMs);
    if (count !== LISTED_KEYS) throw new Error(`${prefix} has ${count} keys`);
  }
  return median(times);
}

async function get(view: View, key: string): Promise<void> {
  if ((await view.get(key)) === undefined) throw new Error(`${key} is missing`);
}

/** Returns the nodes' CPU time for a get, with one get at a time. */
async function getCpuUs({ cluster, view }: KeyedLog, key: () => string): Promise<number> {
  const beforeUs = cpuTimesUs(cluster.pids);
  for (let at = 0; at < GETS; at++) await get(view, key());
  return (cpuTimesUs(cluster.pids) - beforeUs) / GETS;
}

async function longestTurnMs({ cluster, view }: KeyedLog, key: () => string): Promise<number> {
  await switchTurnMeters(cluster);
  await Promise.all(Array.from({ length: GETS }, () => get(view, key())));
  return switchTurnMeters(cluster);
}

/** Switches the meters of `turn-meter.ts` on or off. Returns the longest turn that they saw. */
async function switchTurnMeters(cluster: ProcessCluster): Promise<number> {
  const longest = cluster.nodes.map(async ({ nodeId: id, outputPath }) => {
    const answers = () => [...readFileSync(outputPath, "utf8").matchAll(/longest turn: (\S+)\n/g)];
    const before = answers().length;
    const pid = cluster.process(id).pid;
    if (pid === undefined) throw new Error(`${id} does not run`);
    process.kill(pid, "SIGUSR2");
    while (answers().length === before) await sleep(10);
    return Number(answers().at(-1)?.[1]);
  });
  return Math.max(...(await Promise.all(longest)));
}
