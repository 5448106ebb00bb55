import { LogError } from "../../common/errors.ts";
import { deferred } from "../../common/promises.ts";
import { usageWarnings } from "../../client/client-warnings.ts";
import type { Client } from "../../client/log-client.ts";
import { ClientProcess, type SimClientOptions } from "../../sim/calls/client-process.ts";
import type { Simulation } from "../../sim/cluster/simulation.ts";
import { withTime } from "../observed-client.ts";
import type { TestTime } from "./time.ts";

/** The code of a program. It is called at each start, with a new client. */
export type ProgramCode<Result> = (client: Client) => Result | Promise<Result>;

/** A user's program that runs in a simulated process. */
export interface TestProgram<Result = unknown> {
  /** Resolves with the result of the program's code, when any of its starts runs to the end. */
  readonly done: Promise<Result>;
  /**
   * Ends the process like SIGKILL. The promises that its code awaits never settle, so no `finally`
   * block runs, and nothing is flushed or committed.
   */
  crash(): void;
  /** Runs the code again from its beginning, after a crash. */
  restart(): void;
}

const CONNECT_AGAIN_MS = 20;

/** Connects as soon as a node answers. */
export async function connectWhenUp(
  process: ClientProcess,
  options?: SimClientOptions,
): Promise<Client> {
  for (;;) {
    try {
      return await process.connect({ ...options, mistakes: usageWarnings });
    } catch (thrown) {
      if (!(thrown instanceof LogError) || thrown.code !== "UNAVAILABLE") throw thrown;
    }
    await process.sleep(CONNECT_AGAIN_MS);
  }
}

export class Program<Result = unknown> implements TestProgram<Result> {
  readonly name: string;
  /** The process of the program's latest start. */
  current: ClientProcess;
  readonly #simulation: Simulation;
  readonly #time: TestTime;
  readonly #code: ProgramCode<Result>;
  readonly #result = deferred<Result>();
  #isDone = false;

  constructor(simulation: Simulation, time: TestTime, name: string, code: ProgramCode<Result>) {
    this.name = name;
    this.#simulation = simulation;
    this.#time = time;
    this.#code = code;
    this.current = this.#start();
  }

  get done(): Promise<Result> {
    return this.#time.wait(`the end of the program ${this.name}`, this.#result.promise);
  }

  get state(): "running" | "crashed" | "done" {
    if (this.#isDone) return "done";
    return this.current.process.alive ? "running" : "crashed";
  }

  crash(): void {
    this.#expect("running", "crash");
    this.#simulation.record("program crashed", undefined, { name: this.name });
    this.current.process.end();
  }

  restart(): void {
    this.#expect("crashed", "restart");
    this.current = this.#start();
  }

  /** Crashes the program, and restarts it at once, as a supervisor would. */
  crashAndRestart(): void {
    const crashed = this.current;
    this.crash();
    this.#simulation.time.plan(0, () => {
      if (this.current === crashed) this.restart();
    });
  }

  #expect(state: Program["state"], action: string): void {
    if (this.state === state) return;
    const message = `the program ${this.name} cannot ${action}: it is ${this.state}`;
    throw new LogError("INVALID_ARGUMENT", message, {
      hint: "crash() ends a program that runs, and restart() starts one that has crashed",
    });
  }

  #start(): ClientProcess {
    const started = new ClientProcess(this.#simulation, this.#simulation.fork());
    this.#simulation.record("program started", undefined, { name: this.name });
    this.#time
      .runIn(started, () => this.#run(started))
      .catch((thrown: unknown) => {
        if (started.process.alive) this.#time.fail(thrown, `the program ${this.name} failed: `);
      });
    return started;
  }

  async #run(started: ClientProcess): Promise<void> {
    const connected = await this.#time.wait("a node", connectWhenUp(started));
    const client = withTime(this.#time, "client", connected);
    const result = await this.#code(client);
    await client.close();
    this.#isDone = true;
    started.process.end();
    this.#result.resolve(result);
  }
}
