import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LocalCluster, runBalsa } from "../../scripts/local-cluster/local-cluster.ts";
import { connect, type MemberStatus } from "../../src/index.ts";
import type { WireNodeStatus } from "../../src/wire/messages/log-messages.ts";
import type { Copy } from "./cluster-history.ts";
import { eventually } from "./until.ts";

/** A cluster of real processes from `dist/`, in a temporary directory and on free ports. */
export class ProcessCluster {
  readonly #cluster: LocalCluster;

  private constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  /** Creates and starts a cluster. Resolves when a leader accepts appends. */
  static async start(
    segmentBytes: string,
    settings: Readonly<Record<string, string>> = {},
    program?: string,
    size = 3,
  ): Promise<ProcessCluster> {
    const directory = mkdtempSync(join(tmpdir(), "balsa-cluster-"));
    const options = { directory, segmentBytes, settings, size };
    return ProcessCluster.run(await LocalCluster.create(options), program);
  }

  /** Starts all nodes of `cluster`. Resolves when a leader accepts appends. */
  static async run(cluster: LocalCluster, program?: string): Promise<ProcessCluster> {
    const started = new ProcessCluster(cluster);
    try {
      cluster.startAll(program);
      await cluster.waitForLeader();
      return started;
    } catch (error) {
      await started[Symbol.asyncDispose]();
      throw error;
    }
  }

  get endpoints(): readonly string[] {
    return this.#cluster.nodes.map(({ clientAddress }) => clientAddress);
  }

  get nodeIds(): readonly string[] {
    return this.#cluster.nodes.map(({ id }) => id);
  }

  get dataDirectories(): ReadonlyMap<string, string> {
    return new Map(this.#cluster.nodes.map(({ id, dataDirectory }) => [id, dataDirectory]));
  }

  /** Returns the client address of a node. */
  addressOf(nodeId: string): string {
    return this.#cluster.node(nodeId).clientAddress;
  }

  /** @param program the `dist/cli/main.js` of another release, instead of the current one */
  start(nodeId: string, program?: string): void {
    this.#cluster.start(nodeId, program);
  }

  /** Starts a new node that may join; returns its peer address. */
  async startNew(nodeId: string): Promise<string> {
    const { peerAddress } = await this.#cluster.add(nodeId);
    this.start(nodeId);
    return peerAddress;
  }

  /** Resolves with the exit code of a node that was removed from the cluster. */
  async removed(nodeId: string): Promise<number | null | undefined> {
    return (await this.#cluster.forget(nodeId))?.code;
  }

  /** Asks the node to stop; resolves when its process is gone. */
  async stopNode(nodeId: string): Promise<void> {
    await this.#cluster.kill(nodeId, "SIGTERM");
  }

  /** Describes the nodes that exited by themselves, with the end of their output. */
  casualties(): readonly string[] {
    return this.#cluster.casualties();
  }

  /** Returns the status of each node, from `status --json`. */
  async statuses(): Promise<readonly WireNodeStatus[]> {
    const printed = await this.balsa("status", "--json");
    return (JSON.parse(printed) as { nodes: WireNodeStatus[] }).nodes;
  }

  /** Kills a node with SIGKILL. Resolves when its process is gone. */
  async killHard(nodeId: string): Promise<void> {
    await this.#cluster.kill(nodeId, "SIGKILL");
  }

  /** Deletes the data directory of a killed node. */
  wipe(nodeId: string): void {
    rmSync(this.#cluster.node(nodeId).dataDirectory, { recursive: true });
  }

  /** Runs a `balsa` command against this cluster, and returns its stdout. */
  balsa(...words: readonly string[]): Promise<string> {
    return this.#cluster.balsa(...words);
  }

  /** Appends the lines of a file, as `balsa append < file` does. @throws unless all are written */
  async feed(path: string): Promise<void> {
    await this.#cluster.feed(path);
  }

  /** Returns the status of each member, or an empty list if no node answers. */
  async members(): Promise<readonly MemberStatus[]> {
    try {
      await using client = await connect({
        endpoints: [...this.endpoints],
        tls: this.#cluster.tls,
        retry: false,
      });
      return (await client.admin.status({ timeoutMs: 5000 })).members;
    } catch {
      return [];
    }
  }

  /** Returns the standard output of a node since its first start. */
  told(nodeId: string): string {
    return readFileSync(this.#cluster.node(nodeId).logPath, "utf8");
  }

  /** Stops all nodes gracefully. @throws if a node had exited by itself */
  async stop(): Promise<void> {
    const casualties = this.#cluster.casualties();
    if (casualties.length > 0) throw new Error(casualties.join("\n"));
    await this.#cluster.stop();
  }

  /** Waits for a leader, and returns the one with the newest term. */
  leader(): Promise<string> {
    return eventually("a leader", async () => {
      const leaders = (await this.members()).filter(({ role }) => role === "leader");
      return leaders.toSorted((a, b) => b.term - a.term)[0]?.id;
    });
  }

  /** Resolves when all nodes have the same start and end, and all full segments are sealed. */
  async settled(): Promise<void> {
    await eventually("all nodes at the same start and end, their segments sealed", async () => {
      const nodes = await this.members();
      const ends = new Set(nodes.map((node) => `${node.logStartOffset}-${node.highWatermark}`));
      const open = nodes
        .flatMap(({ segments }) => segments)
        .filter((one) => one.state === "closed");
      const up = nodes.length === this.nodeIds.length && nodes.every(({ role }) => role !== "down");
      return up && ends.size === 1 && open.length === 0;
    });
  }

  /** Returns all records of a log, read from the node's own copy. */
  async copyOf(nodeId: string, log = "default"): Promise<Copy> {
    const where = ["-o", "start", "-e", "-f", "%o %v\\n", "--from-node", nodeId];
    const printed = await this.#cluster.balsa("tail", "--log", log, ...where);
    const lines = printed.split("\n").slice(0, -1);
    const records = lines.map((line) => {
      const space = line.indexOf(" ");
      return { offset: Number(line.slice(0, space)), value: line.slice(space + 1) };
    });
    return { nodeId, records };
  }

  /** Runs `balsa verify` on every data directory. @throws if it does not exit with 0 */
  async verify(...flags: readonly string[]): Promise<void> {
    await runBalsa("verify", ...this.dataDirectories.values(), ...flags);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster.remove();
  }
}
