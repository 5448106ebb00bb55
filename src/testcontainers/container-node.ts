import { setTimeout as sleep } from "node:timers/promises";
import type { StartedTestContainer } from "testcontainers";
import { LogError } from "../common/errors.ts";
import { NodeConnections } from "../wire/grpc/calls.ts";
import { accessOf } from "../wire/tls/identity.ts";
import type { Engine } from "./library.ts";

const POLL_MS = 200;
const CALL_TIMEOUT_MS = 5000;
/** An error about a node that has ended shows this many lines of its output. */
const LAST_LINES = 5;

type Container = ReturnType<Engine["container"]["getById"]>;

/** One node's container, through all its restarts. */
export class ContainerNode {
  readonly nodeId: string;
  /** The address at which this process reaches the node. */
  readonly client: string;
  readonly started: StartedTestContainer;
  readonly #engine: Engine;
  readonly #container: Container;
  /** What the node has printed after each of its starts. */
  readonly #runs: { output: string; isOver: boolean }[] = [];
  #isPaused = false;
  /** Whether the test has ended the node. */
  #isEnded = false;

  constructor(engine: Engine, nodeId: string, client: string, started: StartedTestContainer) {
    this.nodeId = nodeId;
    this.client = client;
    this.started = started;
    this.#engine = engine;
    this.#container = engine.container.getById(started.getId());
  }

  get isRunning(): boolean {
    return this.#runs.at(-1)?.isOver === false;
  }

  get output(): string {
    return this.#runs.map(({ output }) => output).join("");
  }

  /** What the test has done to the node. */
  get absence(): "down" | "paused" | undefined {
    if (this.#isEnded) return "down";
    return this.#isPaused ? "paused" : undefined;
  }

  /** The last lines of a node that has ended by itself. */
  get whyHalted(): string | undefined {
    if (this.isRunning || this.#isEnded) return undefined;
    return this.#runs.at(-1)?.output.trim().split("\n").slice(-LAST_LINES).join("\n");
  }

  get whySilent(): string | undefined {
    if (this.absence !== undefined) return `is ${this.absence}`;
    return this.isRunning ? undefined : `has halted (${this.whyHalted})`;
  }

  /**
   * Follows the output of a container that has just started, and waits until its node answers.
   * @throws LogError UNAVAILABLE if the node ends, or TIMEOUT
   */
  async listening(timeoutMs: number): Promise<void> {
    const { State } = await this.#container.inspect();
    const run = { output: "", isOver: false };
    this.#runs.push(run);
    this.#isEnded = false;
    const since = Date.parse(State.StartedAt) / 1000;
    const end = (): void => void (run.isOver = true);
    const output = await this.#engine.container.logs(this.#container, { since });
    output.on("data", (text: string) => (run.output += text));
    output.on("end", end).on("error", end);

    const timeout = AbortSignal.timeout(timeoutMs);
    while (!(await this.#answers())) {
      if (run.isOver)
        throw new LogError("UNAVAILABLE", `${this.nodeId} did not start: ${this.whyHalted}`);
      if (timeout.aborted)
        throw new LogError(
          "TIMEOUT",
          `${this.nodeId} does not answer at ${this.client} after ${timeoutMs} ms`,
          { hint: "if it needs longer, call withStartupTimeout(ms)" },
        );
      await sleep(POLL_MS);
    }
  }

  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    // A frozen process could not act on SIGTERM.
    if (signal === "SIGTERM") await this.setPaused(false);
    this.#isEnded = true;
    await this.#container.kill({ signal });
    await this.#container.wait();
    this.#isPaused = false;
    for (const run of this.#runs) run.isOver = true;
  }

  async restart(timeoutMs: number): Promise<void> {
    await this.#container.start();
    await this.listening(timeoutMs);
  }

  async setPaused(isPaused: boolean): Promise<void> {
    if (isPaused === this.#isPaused) return;
    await (isPaused ? this.#container.pause() : this.#container.unpause());
    this.#isPaused = isPaused;
  }

  /** A published port accepts connections before the node listens, so this makes a call. */
  async #answers(): Promise<boolean> {
    const connections = new NodeConnections(await accessOf({}));
    try {
      const signal = AbortSignal.timeout(CALL_TIMEOUT_MS);
      await connections.channel(this.client).unary("Status", { cluster: false }, signal);
      return true;
    } catch (thrown) {
      // A node with an access file may refuse the call.
      return LogError.from(thrown).code === "PERMISSION_DENIED";
    } finally {
      connections.close();
    }
  }
}
