import { type ChildProcess, spawn } from "node:child_process";
import { createWriteStream, mkdirSync, writeFileSync, type WriteStream } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { NodeId } from "../common/brand.ts";
import type { TraceEvent } from "../common/trace.ts";
import { parseObject } from "../sim/campaign/trace-file.ts";
import { type ChaosCluster, type ChaosNode, driverMs, type UnexpectedExit } from "./cluster.ts";
import { DiskSwitches, SWITCH_VARIABLE } from "./disk-switch.ts";
import { freePorts } from "./free-ports.ts";
import { NodeTrace } from "./node-trace.ts";
import { PeerNetwork } from "./peer-network.ts";

const SIZE = 3;

interface OwnAddresses extends ChaosNode {
  readonly peer: string;
}

/** Three nodes that the driver starts itself. It controls their links and disks, too. */
export class OwnCluster implements ChaosCluster {
  readonly nodes: readonly ChaosNode[];
  readonly links: PeerNetwork;
  readonly disks: DiskSwitches;
  readonly directory: string;
  readonly #processes: ReadonlyMap<NodeId, OwnNode>;
  readonly #trace = new NodeTrace();
  readonly #exits: UnexpectedExit[] = [];

  private constructor(directory: string, nodes: readonly OwnAddresses[], links: PeerNetwork) {
    this.directory = directory;
    this.nodes = nodes;
    this.links = links;
    this.disks = new DiskSwitches(directory);
    this.#processes = new Map(
      nodes.map(({ nodeId }) => [
        nodeId,
        new OwnNode(nodeId, directory, this.disks, this.#trace, this.#exits),
      ]),
    );
  }

  /**
   * Starts the nodes, and creates `directory` if it is missing. `segmentBytes` uses the notation of
   * the configuration file.
   */
  static async start(directory: string, segmentBytes: string): Promise<OwnCluster> {
    mkdirSync(directory, { recursive: true });
    const ports = await freePorts(2 * SIZE);
    const nodes = Array.from({ length: SIZE }, (_, at) => ({
      nodeId: `n${at + 1}`,
      client: `127.0.0.1:${ports[2 * at]}`,
      peer: `127.0.0.1:${ports[2 * at + 1]}`,
    }));
    const links = await PeerNetwork.open(nodes);
    for (const { nodeId } of nodes) {
      const dataDirectory = join(directory, nodeId);
      const config = configOf(nodeId, nodes, links, { dataDirectory, segmentBytes });
      writeFileSync(configPath(directory, nodeId), config);
    }
    const cluster = new OwnCluster(directory, nodes, links);
    for (const { nodeId } of nodes) await cluster.start(nodeId);
    return cluster;
  }

  get dataDirectories(): readonly (readonly [NodeId, string])[] {
    return this.nodes.map(({ nodeId }) => [nodeId, join(this.directory, nodeId)]);
  }

  async leader(): Promise<NodeId | undefined> {
    return this.#trace.leader;
  }

  async kill(nodeId: NodeId): Promise<void> {
    await this.#process(nodeId).end("SIGKILL");
  }

  async start(nodeId: NodeId): Promise<void> {
    this.#process(nodeId).start();
  }

  async restart(nodeId: NodeId): Promise<void> {
    await this.#process(nodeId).end("SIGTERM");
    await this.start(nodeId);
  }

  async pause(nodeId: NodeId): Promise<void> {
    this.#process(nodeId).signal("SIGSTOP");
  }

  async resume(nodeId: NodeId): Promise<void> {
    this.#process(nodeId).signal("SIGCONT");
  }

  async trace(): Promise<readonly TraceEvent[]> {
    return this.#trace.events;
  }

  unexpectedExits(): readonly UnexpectedExit[] {
    return this.#exits;
  }

  /** Shuts all nodes down and keeps their data. */
  async stop(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((node) => node.end("SIGTERM")));
  }

  /** Kills all nodes without waiting, as an exit handler must. */
  killNow(): void {
    for (const node of this.#processes.values()) void node.end("SIGKILL");
    this.links.close();
  }

  #process(nodeId: NodeId): OwnNode {
    const found = this.#processes.get(nodeId);
    if (found === undefined) throw new Error(`no node ${nodeId}`);
    return found;
  }
}

function configPath(directory: string, nodeId: NodeId): string {
  return join(directory, `${nodeId}.yaml`);
}

/**
 * Returns a node's configuration. The node listens on its own address and reaches its peers through
 * the driver's proxies.
 */
function configOf(
  self: NodeId,
  nodes: readonly OwnAddresses[],
  links: PeerNetwork,
  log: { readonly dataDirectory: string; readonly segmentBytes: string },
): string {
  const voters = nodes.map(({ nodeId, peer }) =>
    nodeId === self ? `${nodeId}: ${peer}` : `${nodeId}: ${links.addressOf(self, nodeId)}`,
  );
  const clients = nodes.map(({ nodeId, client }) => `${nodeId}: ${client}`);
  return [
    "node:",
    `  id: ${self}`,
    `  data-dir: ${JSON.stringify(log.dataDirectory)}`,
    "cluster:",
    `  voters: { ${voters.join(", ")} }`,
    `  clients: { ${clients.join(", ")} }`,
    "log:",
    `  segment.bytes: ${log.segmentBytes}`,
    "",
  ].join("\n");
}

/** Processes run from `dist/`, also when this file runs from `src/`. */
const BUILT = new URL("../../dist/", import.meta.url);
const MAIN = fileURLToPath(new URL("bin/balsa.js", BUILT));
const SHIM = new URL("chaos/disk-shim.js", BUILT).href;

/** One node as a child process whose disk operations go through `disk-shim.ts`. */
class OwnNode {
  readonly #nodeId: NodeId;
  readonly #directory: string;
  readonly #disks: DiskSwitches;
  readonly #trace: NodeTrace;
  readonly #exits: UnexpectedExit[];
  readonly #log: WriteStream;
  #child: ChildProcess | undefined;
  #ended: Promise<void> = Promise.resolve();
  #isEnding = false;
  /** The time at which the process logged that it halts. It may take seconds more to exit. */
  #haltedMs: number | undefined;
  /** The last line of output that is not a log line. After a crash, it gives the reason. */
  #lastText = "";

  constructor(
    nodeId: NodeId,
    directory: string,
    disks: DiskSwitches,
    trace: NodeTrace,
    exits: UnexpectedExit[],
  ) {
    this.#nodeId = nodeId;
    this.#directory = directory;
    this.#disks = disks;
    this.#trace = trace;
    this.#exits = exits;
    this.#log = createWriteStream(join(directory, `${nodeId}.ndjson`), { flags: "a" });
    // The verdict does not depend on this copy of the node's output.
    this.#log.on("error", () => {});
  }

  start(): void {
    if (this.#child !== undefined) return;
    const config = configPath(this.#directory, this.#nodeId);
    const args = ["--import", SHIM, MAIN, "start", "--config", config, "--log-format", "json"];
    const child = spawn(process.execPath, args, {
      // The node gets its own process group, so a Ctrl-C in the terminal reaches only the driver.
      detached: true,
      // A supervised node ends when its stdin closes, even if the driver was killed.
      stdio: ["pipe", "pipe", "pipe"],
      env: {
        ...withoutSettings(process.env),
        [SWITCH_VARIABLE]: this.#disks.pathOf(this.#nodeId),
        BALSA_SUPERVISED: "1",
      },
    });
    this.#child = child;
    this.#isEnding = false;
    this.#lastText = "";
    child.stdin?.on("error", () => {});
    this.#read(child.stdout);
    this.#read(child.stderr);
    this.#ended = this.#waitForEnd(child);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  /** Resolves when the process has ended. A paused process is resumed, so that it gets SIGTERM. */
  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    if (this.#child === undefined) return;
    this.#isEnding = true;
    this.signal(signal);
    if (signal === "SIGTERM") this.signal("SIGCONT");
    await this.#ended;
  }

  #read(stream: ChildProcess["stdout"]): void {
    // A process that could not be started for lack of file descriptors has no streams.
    if (!stream) return;
    const lines = createInterface({ input: stream }).on("error", () => {});
    lines.on("line", (line) => {
      this.#log.write(`${line}\n`);
      const fields = parseObject(line);
      if (fields === undefined) this.#lastText = line;
      else this.#trace.add(this.#nodeId, line);
      if (fields?.["event"] === "node.halted") this.#haltedMs ??= driverMs();
    });
  }

  #waitForEnd(child: ChildProcess): Promise<void> {
    return new Promise((resolve) => {
      const over = (reason: string) => {
        this.#child = undefined;
        const atMs = this.#haltedMs ?? driverMs();
        this.#haltedMs = undefined;
        this.#trace.ended(this.#nodeId);
        const how = this.#lastText === "" ? reason : `${reason}: ${this.#lastText}`;
        if (!this.#isEnding) this.#exits.push({ nodeId: this.#nodeId, atMs, how });
        resolve();
      };
      child.once("error", (error) => over(error.message));
      // "close" comes after the last line of output, "exit" may come before it.
      child.once("close", (code, signal) =>
        over(signal === null ? `exit code ${code}` : `killed by ${signal}`),
      );
    });
  }
}

/** Returns the environment without the `BALSA_` variables, which the user set for other nodes. */
function withoutSettings(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const kept = Object.entries(environment).filter(([name]) => !name.startsWith("BALSA_"));
  return Object.fromEntries(kept);
}
