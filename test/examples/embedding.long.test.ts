import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { connect } from "../../src/index.ts";
import { eventually } from "../support/until.ts";

const run = promisify(execFile);
const PROGRAMS = "dist/examples/embedding";
const cwd = fileURLToPath(new URL("../..", import.meta.url));

/** A process that answers each line with a line. */
class Dialogue {
  readonly process: ChildProcess;
  readonly #answers: AsyncIterator<string>;

  constructor(...args: readonly string[]) {
    const child = spawn(process.execPath, args, { cwd, stdio: ["pipe", "pipe", "inherit"] });
    this.process = child;
    this.#answers = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }

  async ask(line: string): Promise<string | undefined> {
    this.process.stdin?.write(`${line}\n`);
    const { value } = (await this.#answers.next()) as { readonly value: string | undefined };
    return value;
  }

  async end(signal?: NodeJS.Signals): Promise<void> {
    const { exitCode, signalCode } = this.process;
    if (exitCode !== null || signalCode !== null) return;
    const exit = once(this.process, "exit");
    if (signal === undefined) this.process.stdin?.end();
    else this.process.kill(signal);
    await exit;
  }
}

/** The examples are compiled against the built package and run as processes, as a reader would. */
describe("The examples of nodes inside a program", () => {
  beforeAll(async () => {
    // They are compiled into a separate folder, because other tests run the examples meanwhile.
    await run("node_modules/.bin/tsc", ["-p", "docs/examples", "--outDir", PROGRAMS], { cwd });
  });

  it("test orders on a simulated cluster", async () => {
    const args = ["--test-reporter=tap", `${PROGRAMS}/7-test-cluster.js`];
    const { stdout } = await run(process.execPath, args, { cwd });
    expect(stdout).toContain("# pass 3");
  });

  it("find the consumer that commits too early, and no fault in the right one", async () => {
    const args = ["--test-reporter=tap", `${PROGRAMS}/9-faults.js`];
    const { stdout } = await run(process.execPath, args, { cwd });
    expect(stdout).toMatch(/# seed \d+ loses order \d+/);
    expect(stdout).toContain("# pass 5");
  });

  it("keep balances on three nodes, also when the leader is killed", async () => {
    const cluster = await ProcessCluster.create();
    const start = (id: string) =>
      new Dialogue(`${PROGRAMS}/8-state-machine.js`, cluster.node(id).configPath);
    const nodes = new Map(cluster.nodes.map(({ nodeId }) => [nodeId, start(nodeId)]));
    try {
      let balance = 0;
      for (const node of nodes.values())
        expect(await node.ask("alice 5")).toBe(String((balance += 5)));
      await using client = await connect({ endpoints: cluster.endpoints });
      const leader = await eventually(
        "a node leads",
        async () => (await client.admin.status()).leader ?? undefined,
      );
      await nodes.get(leader)?.end("SIGKILL");
      for (const [id, node] of nodes)
        if (id !== leader) expect(await node.ask("alice 1")).toBe(String(++balance));
      nodes.set(leader, start(leader));
      expect(await nodes.get(leader)?.ask("alice")).toBe(String(balance));
      await Promise.all([...nodes.values()].map((node) => node.end()));
      expect([...nodes.values()].map(({ process: { exitCode } }) => exitCode)).toEqual([0, 0, 0]);
    } finally {
      await Promise.all([...nodes.values()].map((node) => node.end("SIGKILL")));
      await cluster.remove();
    }
  });
});
