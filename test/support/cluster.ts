import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LocalCluster, runBalsa } from "../../scripts/local-cluster/local-cluster.ts";
import { connect, type MemberStatus } from "../../src/index.ts";
import type { WireNodeStatus } from "../../src/wire/messages/log-messages.ts";
import type { Copy } from "./cluster-history.ts";
import { eventually } from "./until.ts";

/** Three real processes from `dist/`, in a temporary directory, on free ports. */
export class ProcessCluster {
  readonly #cluster: LocalCluster;

  private constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  /** Resolves when a leader takes appends. */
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

  /** Starts all nodes of `cluster`. Resolves when a leader takes appends. */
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

  /** Where `nodeId` serves clients. */
  addressOf(nodeId: string): string {
    return this.#cluster.node(nodeId).clientAddress;
  }

  /** @param program another release's `dist/cli/main.js`; default: this one's. */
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

  /** Nodes that ended by themselves, with the end of what they said. */
  casualties(): readonly string[] {
    return this.#cluster.casualties();
  }

  /** What `status --json` says of each node. */
  async statuses(): Promise<readonly WireNodeStatus[]> {
    const printed = await this.balsa("status", "--json");
    return (JSON.parse(printed) as { nodes: WireNodeStatus[] }).nodes;
  }

  /** As a power cut does it: no warning, nothing flushed. Resolves when the process is gone. */
  async killHard(nodeId: string): Promise<void> {
    await this.#cluster.kill(nodeId, "SIGKILL");
  }

  /** What a killed node had on its disk is gone. */
  wipe(nodeId: string): void {
    rmSync(this.#cluster.node(nodeId).dataDirectory, { recursive: true });
  }

  /** Runs a `balsa` command against this cluster; answers its stdout. */
  balsa(...words: readonly string[]): Promise<string> {
    return this.#cluster.balsa(...words);
  }

  /** Appends the lines of a file, as `balsa append < file` does. @throws unless all are written */
  async feed(path: string): Promise<void> {
    await this.#cluster.feed(path);
  }

  /** What the nodes say of themselves; empty while nobody answers. */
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

  /** The standard output of `nodeId` since its first start. */
  told(nodeId: string): string {
    return readFileSync(this.#cluster.node(nodeId).logPath, "utf8");
  }

  /** Stops all gracefully. @throws when a node had ended by itself */
  async stop(): Promise<void> {
    const casualties = this.#cluster.casualties();
    if (casualties.length > 0) throw new Error(casualties.join("\n"));
    await this.#cluster.stop();
  }

  /** The leader of the newest term. */
  leader(): Promise<string> {
    return eventually("a leader", async () => {
      const leaders = (await this.members()).filter(({ role }) => role === "leader");
      return leaders.toSorted((a, b) => b.term - a.term)[0]?.id;
    });
  }

  /** Resolves when all know the same start and end, and every segment but the active is sealed. */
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

  /** All records of a log as `nodeId` itself has them. */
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

  /** `balsa verify` on every data directory. @throws when it does not exit with 0 */
  async verify(...flags: readonly string[]): Promise<void> {
    await runBalsa("verify", ...this.dataDirectories.values(), ...flags);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster.remove();
  }
}
