import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";

/** One of the three nodes of a cluster: n1, n2 or n3. */
export interface PeerNode {
  readonly id: number;
  readonly directory: string;
  readonly client: string;
  readonly peer: string;
}

/** What `peer-load` needs: the client's name in `clients.mjs`, and where the nodes listen. */
export interface PeerTarget {
  readonly client: "balsa" | "etcd" | "nats" | "kafka";
  readonly addresses: readonly string[];
}

/** A program that the user has installed. */
interface Program {
  readonly name: string;
  readonly client: PeerTarget["client"];
  /** Environment variable that says where the program is. */
  readonly variable: string;
  readonly install: string;
  /** The command to look for on the PATH if the variable is not set. */
  readonly onPath: string;
  /** @throws Error when there is no such program at `path` */
  readonly version: (path: string) => string;
  readonly command: (path: string, config: string) => readonly string[];
}

/** A program with settings: one row of the table. */
export interface PeerSystem {
  readonly program: Program;
  /** What the table says after the program's name. */
  readonly variant: string;
  /** Whether a majority has synced a record when it is acknowledged. */
  readonly syncs: boolean;
  /** Settings that are not the program's defaults and matter here. */
  readonly settings: string;
  readonly config: (node: PeerNode, nodes: readonly PeerNode[]) => readonly string[];
}

function versionPrinted(path: string): string {
  const printed = execFileSync(path, ["--version"], { encoding: "utf8", stdio: "pipe" });
  return /\d+\.\d+\.\d+\S*/.exec(printed)?.[0] ?? "";
}

const ETCD: Program = {
  name: "etcd",
  client: "etcd",
  variable: "ETCD",
  install: "a release from etcd.io, or your system's package etcd-server",
  onPath: "etcd",
  version: versionPrinted,
  command: (path, config) => [path, "--config-file", config],
};

const NATS: Program = {
  name: "NATS",
  client: "nats",
  variable: "NATS_SERVER",
  install: "a release from nats.io, or go install github.com/nats-io/nats-server/v2@latest",
  onPath: "nats-server",
  version: versionPrinted,
  command: (path, config) => [path, "--config", config],
};

/** This starts Kafka as its own scripts do. The data directory must be formatted first. */
const START_KAFKA = `
  java -cp "$0/libs/*" kafka.tools.StorageTool format -t 4L6g3nShT-eMCtK--X86sw -c "$1" &&
  exec java -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \\
    -XX:InitiatingHeapOccupancyPercent=35 -cp "$0/libs/*" kafka.Kafka "$1"`;

const KAFKA: Program = {
  name: "Kafka",
  client: "kafka",
  variable: "KAFKA_HOME",
  install: "a release from kafka.apache.org, unpacked, and Java 17",
  onPath: "",
  version: (home) => {
    const jar = readdirSync(join(home, "libs")).find((name) =>
      /^kafka_[\d.]+-[\d.]+jar$/.test(name),
    );
    if (jar === undefined) throw new Error(`no Kafka in ${home}`);
    execFileSync("java", ["-version"], { stdio: "ignore" });
    return jar.slice(jar.indexOf("-") + 1, -".jar".length);
  },
  command: (home, config) => ["sh", "-c", START_KAFKA, home, config],
};

function listOf(nodes: readonly PeerNode[], text: (node: PeerNode) => string): string {
  return nodes.map(text).join(",");
}

function etcdConfig(node: PeerNode, nodes: readonly PeerNode[]): readonly string[] {
  return [
    `name: n${node.id}`,
    `data-dir: ${JSON.stringify(node.directory)}`,
    `listen-client-urls: http://${node.client}`,
    `advertise-client-urls: http://${node.client}`,
    `listen-peer-urls: http://${node.peer}`,
    `initial-advertise-peer-urls: http://${node.peer}`,
    `initial-cluster: ${listOf(nodes, ({ id, peer }) => `n${id}=http://${peer}`)}`,
    "max-txn-ops: 1000",
    `quota-backend-bytes: ${8 * 2 ** 30}`,
    "log-level: error",
  ];
}

function natsConfig(node: PeerNode, nodes: readonly PeerNode[], sync: string): readonly string[] {
  const routes = listOf(nodes, ({ peer }) => `"nats://${peer}"`);
  return [
    `server_name: n${node.id}`,
    `listen: "${node.client}"`,
    `cluster { name: bench, listen: "${node.peer}", routes: [${routes}] }`,
    `jetstream { store_dir: ${JSON.stringify(node.directory)} ${sync} }`,
  ];
}

function kafkaConfig(node: PeerNode, nodes: readonly PeerNode[], flush: string): readonly string[] {
  return [
    "process.roles=broker,controller",
    `node.id=${node.id}`,
    `controller.quorum.voters=${listOf(nodes, ({ id, peer }) => `${id}@${peer}`)}`,
    `listeners=PLAINTEXT://${node.client},CONTROLLER://${node.peer}`,
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "controller.listener.names=CONTROLLER",
    `log.dirs=${node.directory}`,
    "min.insync.replicas=2",
    flush,
  ];
}

export const PEER_SYSTEMS: readonly PeerSystem[] = [
  {
    program: ETCD,
    variant: "",
    syncs: true,
    settings: "max-txn-ops: 1000 for the batches",
    config: etcdConfig,
  },
  {
    program: NATS,
    variant: ", sync always",
    syncs: true,
    settings: "three replicas in files, sync_interval: always",
    config: (node, nodes) => natsConfig(node, nodes, ", sync_interval: always"),
  },
  {
    program: NATS,
    variant: "",
    syncs: false,
    settings: "three replicas in files; synced every two minutes",
    config: (node, nodes) => natsConfig(node, nodes, ""),
  },
  {
    program: KAFKA,
    variant: ", flush always",
    syncs: true,
    settings: "acks=all, min.insync.replicas=2, log.flush.interval.messages=1",
    config: (node, nodes) => kafkaConfig(node, nodes, "log.flush.interval.messages=1"),
  },
  {
    program: KAFKA,
    variant: "",
    syncs: false,
    settings: "acks=all, min.insync.replicas=2; synced when the kernel wants to",
    config: (node, nodes) => kafkaConfig(node, nodes, ""),
  },
];

/** A system whose program was found. */
export interface FoundSystem extends PeerSystem {
  /** The system's name and version. */
  readonly name: string;
  readonly path: string;
}

/** Finds each program, or returns one line about how to install it. */
export function findSystems(env: NodeJS.ProcessEnv): {
  readonly found: readonly FoundSystem[];
  readonly missing: readonly string[];
} {
  const found: FoundSystem[] = [];
  const missing = new Set<string>();
  for (const system of PEER_SYSTEMS) {
    const { name, variable, onPath, install, version } = system.program;
    const path = env[variable] ?? onPath;
    try {
      found.push({ ...system, path, name: `${name} ${version(path)}${system.variant}` });
    } catch {
      missing.add(`${name} is not installed: get ${install}; ${variable} says where it is.`);
    }
  }
  return { found, missing: [...missing] };
}
