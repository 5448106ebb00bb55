import { once } from "node:events";
import { mkdirSync, mkdtempSync } from "node:fs";
import { parseArgs } from "node:util";
import { repositoryPath } from "./support/repository-path.ts";
import { kafkaClassPath, kafkaHome } from "./real-kafka/jars.ts";
import { KafkaCluster } from "./real-kafka/kafka-cluster.ts";

const USAGE = `usage: npm run tool -- real-kafka [options]

Runs Apache Kafka on loopback until Ctrl-C, prints its addresses, and deletes its data at the end.
It needs Java 25. Maven 3.10 fetches the jars once, unless KAFKA_HOME names a release.

  --nodes N        1 or 3 brokers (default 1)
  --set KEY=VALUE  a setting of the brokers; repeat it for more
  --class-path     start nothing: print the class path of Kafka's Java client and tools
  --help           print this`;

async function runUntilSignal(nodes: string, settings: readonly string[]): Promise<void> {
  if (nodes !== "1" && nodes !== "3") throw new Error(`--nodes ${nodes}: use 1 or 3`);
  // A missing program is reported before a directory is created.
  kafkaHome();
  const stopped = Promise.race(["SIGINT", "SIGTERM"].map((signal) => once(process, signal)));
  mkdirSync(repositoryPath("data"), { recursive: true });
  const directory = mkdtempSync(repositoryPath("data/real-kafka-"));
  const cluster = await KafkaCluster.start({ directory, size: nodes === "1" ? 1 : 3, settings });
  console.log(cluster.addresses.join(","));
  console.error(`Kafka ${cluster.version} runs in ${directory}. Ctrl-C stops it.`);
  await stopped;
  await cluster.remove();
}

try {
  const { values } = parseArgs({
    options: {
      nodes: { type: "string", default: "1" },
      set: { type: "string", multiple: true, default: [] },
      "class-path": { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) console.log(USAGE);
  else if (values["class-path"]) console.log(kafkaClassPath(kafkaHome()));
  else await runUntilSignal(values.nodes, values.set);
} catch (error) {
  console.error(`real-kafka: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
