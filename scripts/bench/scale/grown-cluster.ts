import { execFile } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ProcessCluster } from "#dist/chaos/process-cluster.js";
import type { NodeLayout } from "#dist/chaos/process-config.js";
import { balsaAt } from "../../support/cluster-commands.ts";
import { DirectCalls } from "./direct-calls.ts";
import type { GrowTask } from "./grow-log.ts";
import { dropPageCache } from "./page-cache.ts";

const run = promisify(execFile);

/** Runs a script of this folder in its own process, and returns what it printed. */
export async function runScript(name: string, task: object): Promise<string> {
  const script = fileURLToPath(new URL(`${name}.js`, import.meta.url));
  const { stdout } = await run(process.execPath, [script, JSON.stringify(task)]);
  return stdout;
}

/** Three nodes whose logs can be made as long as needed, without replication. */
export class GrownCluster {
  readonly cluster: ProcessCluster;

  private constructor(cluster: ProcessCluster) {
    this.cluster = cluster;
  }

  /** Starts the nodes with an empty log. */
  static async start(
    directory: string,
    nodeFlags: (nodeId: string) => readonly string[],
  ): Promise<GrownCluster> {
    const grown = new GrownCluster(await ProcessCluster.create({ directory, nodeFlags }));
    await grown.#up();
    return grown;
  }

  /** Stops all nodes, makes their logs `gigabytes` (10^9 bytes) long, and starts them again. */
  async grow(gigabytes: number): Promise<void> {
    await this.cluster.stop();
    const nodes = this.cluster.nodes.map(({ nodeId, dataDirectory }) => ({
      nodeId,
      dataDirectory,
    }));
    const task: GrowTask = { nodes, bytes: gigabytes * 1e9, shape: "batches" };
    await runScript("grow-log", task);
    await this.#up();
  }

  /** Restarts all nodes, so that they have nothing in memory. */
  async restart(): Promise<void> {
    await this.cluster.stop();
    await this.#up();
  }

  async leader(): Promise<NodeLayout> {
    for (;;) {
      for (const node of this.cluster.nodes) {
        const calls = new DirectCalls(node.client);
        const status = await calls.status().catch(() => undefined);
        calls.close();
        if (status !== undefined && status.leaderId !== "") {
          return this.cluster.node(status.leaderId);
        }
      }
    }
  }

  async follower(): Promise<NodeLayout> {
    const { nodeId } = await this.leader();
    const follower = this.cluster.nodes.find((node) => node.nodeId !== nodeId);
    if (follower === undefined) throw new Error("a cluster of one has no follower");
    return follower;
  }

  pidOf({ nodeId }: NodeLayout): number {
    const pid = this.cluster.process(nodeId).pid;
    if (pid === undefined) throw new Error(`${nodeId} does not run`);
    return pid;
  }

  /** Removes the log of `node` from the page cache. */
  forget(node: NodeLayout): void {
    dropPageCache(join(node.dataDirectory, "log"));
  }

  /** Deletes all data of a stopped node. */
  wipe(node: NodeLayout): void {
    rmSync(node.dataDirectory, { recursive: true });
    mkdirSync(node.dataDirectory);
  }

  /** The nodes are stopped and not killed, because a process writes its profile when it exits. */
  async remove(): Promise<void> {
    await this.cluster.stop();
    await this.cluster.remove();
  }

  async #up(): Promise<void> {
    await this.cluster.startAll();
    await balsaAt(this.cluster, "wait", "--for", "healthy", "--timeout", "120s");
  }
}
