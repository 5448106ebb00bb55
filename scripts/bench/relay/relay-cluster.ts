import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { scriptPath } from "../child.ts";

interface RelayProcess {
  readonly port: number;
  readonly pid: number;
  stop(): Promise<void>;
}

/** Starts one node of the relay; resolves when it listens. */
function startRelayNode(argv: readonly string[]): Promise<RelayProcess> {
  const command = [scriptPath("relay/relay-node"), ...argv];
  const child = spawn(process.execPath, command, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("exit", (code) => reject(new Error(`relay-node ended with ${code}`)));
    child.stdout.on("data", (chunk: Buffer) => {
      const port = /^ready (\d+)$/m.exec(String(chunk))?.[1];
      if (port === undefined) return;
      const stop = (): Promise<void> => {
        child.kill("SIGTERM");
        return exited;
      };
      resolve({ port: Number(port), pid: child.pid ?? 0, stop });
    });
  });
}

/** A leader and two followers of the relay. */
export class RelayCluster {
  readonly #processes: readonly RelayProcess[];
  /** Port of the leader. */
  readonly endpoints: string;
  readonly pids: readonly number[];

  private constructor(leader: RelayProcess, followers: readonly RelayProcess[]) {
    this.endpoints = String(leader.port);
    this.pids = [leader, ...followers].map(({ pid }) => pid);
    this.#processes = [leader, ...followers];
  }

  static async start(directory: string): Promise<RelayCluster> {
    mkdirSync(directory, { recursive: true });
    const followers = await Promise.all(
      ["b", "c"].map((name) => startRelayNode([join(directory, name)])),
    );
    const ports = followers.map(({ port }) => String(port));
    const leader = await startRelayNode([join(directory, "a"), ...ports]);
    return new RelayCluster(leader, followers);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.stop()));
  }
}
