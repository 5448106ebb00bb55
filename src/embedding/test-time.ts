import { AsyncLocalStorage } from "node:async_hooks";
import type { ClientProcess } from "../sim/calls/client-process.ts";
import { letMachineTurn, stepByStep, type VirtualTime } from "../sim/virtual-time.ts";

/** The program whose code runs; absent: the test's. It follows the code across every `await`. */
const running = new AsyncLocalStorage<{
  readonly time: TestTime;
  readonly process: ClientProcess;
}>();

/** After so many steps the event loop gets a turn, so that the test runner can time out. */
const STEPS_PER_TURN = 5000;
/** A test that makes so many calls after a failure catches the error and tries again for ever. */
const MAX_REFUSALS = 1000;

interface Wait {
  /** The call, as an error names it. */
  readonly what: string;
  readonly reject: (error: Error) => void;
}

interface TestTimeOptions {
  readonly time: VirtualTime;
  /** Is called after each step, and throws if the run cannot go on. */
  readonly check: () => void;
  /** The seed and the state of the run, for the messages of errors. */
  readonly describe: () => string;
}

/**
 * Lets simulated time pass while the test waits for a call, and only then. So real work between the
 * calls changes nothing, and nothing runs after the test's end.
 */
export class TestTime {
  readonly #options: TestTimeOptions;
  readonly #waits = new Set<Wait>();
  #isRunning = false;
  #steps = 0;
  #hasLimit = false;
  /** Why time stands still for good. */
  #ended: Error | undefined;
  #refusals = 0;

  constructor(options: TestTimeOptions) {
    this.#options = options;
  }

  get hasEnded(): boolean {
    return this.#ended !== undefined;
  }

  /** The process of the program that calls; undefined if the test does. */
  get program(): ClientProcess | undefined {
    const caller = running.getStore();
    return caller?.time === this ? caller.process : undefined;
  }

  /** Runs code as a program: its calls let no time pass, and never end after its process has. */
  runIn<T>(process: ClientProcess, code: () => T): T {
    return running.run({ time: this, process }, code);
  }

  /** Returns the result of a call, for which time passes if it is the test's. */
  wait<T>(what: string, call: Promise<T>): Promise<T> {
    const { program } = this;
    return new Promise((resolve, reject) => {
      const wait = { what, reject };
      const isHeard = () => program?.process.alive ?? this.#waits.delete(wait);
      call.then(
        (result) => isHeard() && resolve(result),
        (thrown: unknown) => isHeard() && reject(thrown),
      );
      if (program !== undefined) return;
      if (this.#ended !== undefined) return this.#refuse(wait, this.#ended);
      this.#waits.add(wait);
      if (!this.#isRunning) void this.#run();
    });
  }

  /** Fails the run when `ms` more have passed. Only the first limit counts. */
  limit(ms: number): void {
    if (this.#hasLimit) return;
    this.#hasLimit = true;
    this.#options.time.plan(ms, () => {
      const calls = new Set([...this.#waits].map(({ what }) => what));
      throw new Error(
        `the test still waits for ${[...calls].join(" and ")} after ${ms} ms of simulated time: ` +
          "raise maxSimulatedMs if it needs longer, or call cluster.close() if it is over",
      );
    });
  }

  /** Ends the run: the calls of the test fail, now and later, with the cause and the seed. */
  fail(thrown: unknown, context = ""): void {
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    const described = `${context}${message}; ${this.#options.describe()}`;
    this.#ended ??= new Error(described, { cause: thrown });
    for (const { reject } of this.#waits) reject(this.#ended);
    this.#waits.clear();
  }

  /** Ends the run: calls under way never end, and later ones fail. */
  stop(error: Error): void {
    this.#ended ??= error;
    this.#waits.clear();
  }

  #refuse({ reject }: Wait, error: Error): void {
    if (++this.#refusals < MAX_REFUSALS) reject(error);
    else if (this.#refusals === MAX_REFUSALS) void Promise.reject(error);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      for (;;) {
        await stepByStep(() => this.#step());
        if (this.#waits.size === 0) break;
        if (this.#steps < STEPS_PER_TURN) continue;
        this.#steps = 0;
        await letMachineTurn();
      }
    } catch (thrown) {
      this.fail(thrown);
    }
    this.#isRunning = false;
  }

  #step(): boolean {
    if (this.#waits.size === 0 || this.#steps++ >= STEPS_PER_TURN) return false;
    if (!this.#options.time.advance()) throw new Error("nothing can happen any more");
    this.#options.check();
    return true;
  }
}
