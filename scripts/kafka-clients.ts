import { parseArgs } from "node:util";
import {
  balsaBrokers,
  type Brokers,
  KAFKA_SETTINGS,
  kafkaBrokers,
} from "./kafka-clients/brokers.ts";
import { type Client, CLIENTS } from "./kafka-clients/clients.ts";
import { connect } from "./kafka-clients/connect.ts";
import {
  admin,
  codecs,
  compacted,
  compactedEnd,
  firstUse,
  refusals,
} from "./kafka-clients/edges.ts";
import { members, partitions, staticMember, transfer } from "./kafka-clients/groups.ts";
import { kills } from "./kafka-clients/kills.ts";
import { mirror } from "./kafka-clients/mirror.ts";
import { streams } from "./kafka-clients/streams.ts";
import { tools } from "./kafka-clients/tools.ts";
import { type Finding, newDirectory, type Probe, Trial } from "./kafka-clients/trial.ts";
import { withCluster } from "./support/cluster-commands.ts";
import { KafkaCluster } from "./real-kafka/kafka-cluster.ts";

const OF_ALL = {
  codecs,
  admin,
  "first-use": firstUse,
  compacted,
  "compacted-end": compactedEnd,
  members,
  partitions,
  refusals,
  kills,
};
const OF_JAVA = { transfer, static: staticMember, tools, streams, connect, mirror };
const PROBES = { ...OF_ALL, ...OF_JAVA };

const USAGE = `usage: npm run tool -- kafka-clients [options]

Runs stock Kafka clients against three real nodes on loopback, and prints their answers. It fails
if one is not what Balsa promises. It needs kcat; the other clients are installed into a cache.

  --clients A,B  of ${Object.keys(CLIENTS).join(", ")} (default: all)
  --probes A,B   of ${Object.keys(OF_ALL).join(", ")},
                 and for java ${Object.keys(OF_JAVA).join(", ")} (default: all)
  --against A,B  of balsa, kafka (default: balsa); with both, it lists the answers that differ
  --help         print this`;

/** The findings by the client's name and the question. */
type Findings = ReadonlyMap<string, Finding>;

interface Plan {
  readonly clients: readonly (readonly [string, Client])[];
  readonly probes: readonly (readonly [string, Probe])[];
}

function choose<T>(all: Readonly<Record<string, T>>, flag: string, list?: string): [string, T][] {
  const names = list?.split(",") ?? Object.keys(all);
  const unknown = names.find((name) => !Object.hasOwn(all, name));
  if (unknown !== undefined) {
    throw new Error(`${flag} ${unknown}: choose among ${Object.keys(all).join(", ")}`);
  }
  return Object.entries(all).filter(([name]) => names.includes(name));
}

async function runPlan(plan: Plan, brokers: Brokers, system: string): Promise<Findings> {
  const findings = new Map<string, Finding>();
  for (const [name, client] of plan.clients) {
    console.log(`\n${name} ${client.version} against ${system}`);
    for (const [probeName, probe] of plan.probes) {
      if (client.isShipper === true && probe !== kills) continue;
      for (const finding of await new Trial(brokers, client, `${name}-${probeName}`).run(probe)) {
        const { question, answer, isRight, remark } = finding;
        const mark = isRight || system !== "Balsa" ? "" : "WRONG: ";
        console.log(`  ${question.padEnd(23)}${mark}${answer}${remark ? ` (${remark})` : ""}`);
        findings.set(`${name}, ${question}`, finding);
      }
    }
  }
  return findings;
}

function onBalsa(plan: Plan): Promise<Findings> {
  // The nodes create topics on first use, as those of `balsa cluster up` do.
  const settings = { "auto.create.topics.enable": true };
  return withCluster({ directory: newDirectory(), kafka: true, settings }, async (cluster) => {
    const findings = await runPlan(plan, balsaBrokers(cluster), "Balsa");
    if (cluster.casualties().length > 0) throw new Error(cluster.casualties().join("\n"));
    return findings;
  });
}

async function onKafka(plan: Plan): Promise<Findings> {
  const cluster = await KafkaCluster.start({ directory: newDirectory(), settings: KAFKA_SETTINGS });
  try {
    return await runPlan(plan, kafkaBrokers(cluster), `Kafka ${cluster.version}`);
  } finally {
    await cluster.remove();
  }
}

function printDifferences(ofBalsa: Findings, ofKafka: Findings): void {
  console.log("\nThe answers that differ");
  for (const key of new Set([...ofBalsa.keys(), ...ofKafka.keys()])) {
    const [ours, theirs] = [ofBalsa, ofKafka].map((all) => all.get(key)?.answer ?? "no answer");
    if (ours !== theirs) console.log(`  ${key}\n    Balsa: ${ours}\n    Kafka: ${theirs}`);
  }
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      clients: { type: "string" },
      probes: { type: "string" },
      against: { type: "string", default: "balsa" },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) return console.log(USAGE);
  const probes = choose<Probe>(PROBES, "--probes", values.probes);
  const chosen = choose<() => Client>(CLIENTS, "--clients", values.clients);
  const systems = choose({ balsa: onBalsa, kafka: onKafka }, "--against", values.against);
  // The probes prepare and check their topics with kcat.
  CLIENTS.kcat();
  const plan = { probes, clients: chosen.map(([name, install]) => [name, install()] as const) };
  const results = new Map<string, Findings>();
  for (const [system, run] of systems) results.set(system, await run(plan));
  const [findings, ofKafka] = [results.get("balsa"), results.get("kafka")];
  if (findings === undefined) return;
  if (ofKafka !== undefined) printDifferences(findings, ofKafka);
  const wrong = [...findings].filter(([, { isRight }]) => !isRight).map(([key]) => key);
  if (wrong.length > 0) throw new Error(`these answers are wrong: ${wrong.join("; ")}`);
  console.log(`\nAll ${findings.size} answers of Balsa are right.`);
}

process.once("SIGINT", () => process.exit(130));
await main().catch((error: unknown) => {
  console.error(`kafka-clients: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
});
