import { kafkaClassPath } from "./jars.ts";

/** One process, which is both a broker and a controller. */
export interface Broker {
  /** The numbers begin at 1. */
  readonly id: number;
  readonly directory: string;
  /** The address for clients and other brokers. */
  readonly client: string;
  /** The address of the controller. */
  readonly peer: string;
}

/** Returns the lines of a config file. Every topic is on all brokers, and needs a majority. */
export function brokerConfig(
  broker: Broker,
  brokers: readonly Broker[],
  settings: readonly string[] = [],
): readonly string[] {
  return [
    "process.roles=broker,controller",
    `node.id=${broker.id}`,
    `controller.quorum.voters=${brokers.map(({ id, peer }) => `${id}@${peer}`).join(",")}`,
    `listeners=PLAINTEXT://${broker.client},CONTROLLER://${broker.peer}`,
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "controller.listener.names=CONTROLLER",
    `log.dirs=${broker.directory}`,
    `default.replication.factor=${brokers.length}`,
    `offsets.topic.replication.factor=${brokers.length}`,
    `min.insync.replicas=${Math.floor(brokers.length / 2) + 1}`,
    ...settings,
  ];
}

/** These flags of Java save CPU time in a short run. */
export const SHORT_RUN_FLAGS: readonly string[] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/** Kafka's own scripts start a broker with these flags. */
const SERVER_FLAGS: readonly string[] = [
  "-Xms1g",
  "-Xmx1g",
  "-XX:+UseG1GC",
  "-XX:MaxGCPauseMillis=20",
  "-XX:InitiatingHeapOccupancyPercent=35",
];

/** Returns a command that formats the data directory if necessary, and starts the broker. */
export function brokerCommand(
  home: string,
  configPath: string,
  javaFlags = SERVER_FLAGS,
): readonly string[] {
  const start = `
    java ${SHORT_RUN_FLAGS.join(" ")} -cp "$0" kafka.tools.StorageTool format --ignore-formatted \\
      -t 4L6g3nShT-eMCtK--X86sw -c "$1" &&
    exec java ${javaFlags.join(" ")} -cp "$0" kafka.Kafka "$1"`;
  return ["sh", "-c", start, kafkaClassPath(home), configPath];
}
