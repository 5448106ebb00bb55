import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { type CeilingProcess, startCeilingNode } from "./child.ts";

/** A leader and two followers of the bare pipeline, or of the relay. */
export class CeilingCluster {
  readonly #processes: readonly CeilingProcess[];
  /** Port of the leader. */
  readonly endpoints: string;
  readonly pids: readonly number[];

  private constructor(leader: CeilingProcess, followers: readonly CeilingProcess[]) {
    this.endpoints = String(leader.port);
    this.pids = [leader, ...followers].map(({ pid }) => pid);
    this.#processes = [leader, ...followers];
  }

  static async start(directory: string, script = "ceiling-node"): Promise<CeilingCluster> {
    mkdirSync(directory, { recursive: true });
    const followers = await Promise.all(
      ["b", "c"].map((name) => startCeilingNode(script, [join(directory, name)])),
    );
    const ports = followers.map(({ port }) => String(port));
    const leader = await startCeilingNode(script, [join(directory, "a"), ...ports]);
    return new CeilingCluster(leader, followers);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.stop()));
  }
}
