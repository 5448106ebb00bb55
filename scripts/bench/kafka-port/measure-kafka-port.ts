import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "balsa";
import { ProcessCluster } from "#dist/chaos/process-cluster.js";
import { balsaAt } from "../../support/cluster-commands.ts";
import { FLUSH_ALWAYS } from "../../real-kafka/broker.ts";
import { KafkaCluster } from "../../real-kafka/kafka-cluster.ts";
import { exitOnSignals } from "../child.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { JavaClient } from "./java-client.ts";
import {
  BATCHES,
  PORT_LOADS,
  portFigures,
  type PortLoad,
  type PortRound,
  type PortRun,
  type Side,
} from "./loads.ts";

/** This pause lets the other cluster finish its background work. */
const PAUSE_MS = 1000;

interface Options extends Pick<BenchOptions, "names" | "directory" | "rounds" | "seconds"> {
  /** Flags for Node in Balsa's nodes. */
  readonly nodeFlags: (name: string) => readonly string[];
}

/** A client, and the nodes that serve it. */
interface Served {
  readonly client: Pick<JavaClient, "run">;
  readonly pids: readonly number[];
}

/** Reads at the log's leader, as Kafka clients do. Returns the records a second. */
async function readWithOwnClient(
  cluster: ProcessCluster,
  log: string,
  records: number,
): Promise<number> {
  await using anywhere = await connect({ endpoints: cluster.endpoints });
  const leader = (await anywhere.logs.list()).find(({ name }) => name === log)?.leader;
  if (leader === undefined || leader === null) throw new Error(`log ${log} has no leader`);
  await using client = await connect(cluster.node(leader).client);
  const startedMs = performance.now();
  let next = 0;
  for await (const batch of client.log(log).tail({ to: records }).batches()) {
    for (const { offset, value } of batch) {
      if (offset !== next || value?.length !== 100) {
        throw new Error(`expected record ${next}, but got ${value?.length} bytes at ${offset}`);
      }
      next++;
    }
  }
  return (1000 * next) / (performance.now() - startedMs);
}

/** Warms up each side and then measures the rounds, whose order alternates. */
async function measureLoad(
  { name, load, topic, records: perSecond, warmUps, against }: PortLoad,
  served: Readonly<Record<Side, Served>>,
  { seconds, rounds }: Pick<Options, "seconds" | "rounds">,
): Promise<readonly PortRound[]> {
  const records = Math.ceil(perSecond * seconds);
  const run = async (side: Side, label: string): Promise<PortRun> => {
    const { client, pids } = served[side];
    const beforeUs = cpuTimesUs(pids);
    const value = await client.run(load, topic, records);
    const result = { value, cpuUs: (cpuTimesUs(pids) - beforeUs) / records };
    console.error(`${name} ${side}, ${label}: ${JSON.stringify(result)}`);
    return result;
  };
  const sides: readonly Side[] = ["port", ...against.map(({ side }) => side)];
  for (const side of sides) for (let at = 0; at < warmUps; at++) await run(side, "warm-up");
  const measured: PortRound[] = [];
  for (let at = 0; at < rounds; at++) {
    const round: PortRound = {};
    for (const side of at % 2 === 0 ? sides : sides.toReversed()) {
      await sleep(PAUSE_MS);
      round[side] = await run(side, `round ${at + 1}`);
    }
    measured.push(round);
  }
  return measured;
}

async function measureLoads(
  balsa: ProcessCluster,
  kafka: KafkaCluster,
  options: Options,
): Promise<readonly Figure[]> {
  // Kafka creates its topics at their first use.
  for (const topic of new Set(PORT_LOADS.map((load) => load.topic))) {
    await balsaAt(balsa, "log", "create", topic);
  }
  const atPort = new JavaClient(balsa.brokers.join());
  const atKafka = new JavaClient(kafka.addresses.join(","));
  const served: Record<Side, Served> = {
    port: { client: atPort, pids: balsa.pids },
    kafka: { client: atKafka, pids: kafka.pids },
    own: {
      client: { run: (_, log, records) => readWithOwnClient(balsa, log, records) },
      pids: balsa.pids,
    },
  };
  try {
    const figures: Figure[] = [];
    for (const load of PORT_LOADS.filter(({ name }) => options.names.has(name))) {
      if (load.load === "read" && !options.names.has(BATCHES.name)) {
        await measureLoad(BATCHES, served, { ...options, rounds: 0 });
      }
      figures.push(...portFigures(load, await measureLoad(load, served, options), kafka.version));
    }
    return figures;
  } finally {
    atPort.stop();
    atKafka.stop();
  }
}

/** Both clusters run all the time, so that they stay warm, but only one has load at a time. */
export async function measureKafkaPort(options: Options): Promise<readonly Figure[]> {
  if (!PORT_LOADS.some(({ name }) => options.names.has(name))) return [];
  exitOnSignals();
  const { directory, nodeFlags } = options;
  const balsa = await ProcessCluster.create({
    directory: join(directory, "kafka-port"),
    kafka: true,
    nodeFlags,
  });
  const kafka = await KafkaCluster.start({
    directory: join(directory, "kafka"),
    settings: [FLUSH_ALWAYS],
  });
  try {
    await balsa.startAll();
    return await measureLoads(balsa, kafka, options);
  } finally {
    // A node that is killed writes no CPU profile.
    await Promise.all([balsa.stop(), kafka.remove()]);
    await balsa.remove();
  }
}
