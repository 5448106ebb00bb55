import { AsyncLocalStorage } from "node:async_hooks";
import type { ClientProcess } from "../../sim/calls/client-process.ts";
import { yieldToEventLoop, stepByStep, type VirtualTime } from "../../sim/virtual-time.ts";
import { RealIoDetector } from "./real-io.ts";

/** Tracks across every `await` which program is running. It is empty while the test's code runs. */
const running = new AsyncLocalStorage<{
  readonly time: TestTime;
  readonly process: ClientProcess;
}>();

/** The event loop runs after this many steps, so that the test runner can time out. */
const STEPS_PER_TURN = 5000;
/** A test that makes this many calls after a failure is assumed to be retrying forever. */
const MAX_REFUSALS = 1000;

interface Wait {
  /** The name of the call, for error messages. */
  readonly what: string;
  readonly reject: (error: Error) => void;
}

interface TestTimeOptions {
  readonly time: VirtualTime;
  /** Called after each step. It throws if the run cannot continue. */
  readonly check: () => void;
  /** Describes the seed and the state of the run, for error messages. */
  readonly describe: () => string;
  /** Called when a call of the test or of a program fails. */
  readonly threw: (call: string, thrown: unknown) => void;
}

/**
 * Lets simulated time pass only while the test awaits a call. Real work between calls therefore
 * does not affect the run, and nothing runs after the test has ended.
 */
export class TestTime {
  readonly realIo = new RealIoDetector();
  /**
   * A hook with which `exploreCrashes` crashes one of the test's programs. It is called when the
   * program begins a client call, and again before it gets the result. Undefined in other tests.
   */
  atCall: ((program: ClientProcess, when: string) => void) | undefined;
  readonly #options: TestTimeOptions;
  readonly #waits = new Set<Wait>();
  #isRunning = false;
  #steps = 0;
  #hasLimit = false;
  /** The reason why time has stopped permanently. */
  #ended: Error | undefined;
  #refusals = 0;

  constructor(options: TestTimeOptions) {
    this.#options = options;
  }

  get hasEnded(): boolean {
    return this.#ended !== undefined;
  }

  /** The process of the calling program, or undefined if the test is the caller. */
  get program(): ClientProcess | undefined {
    const caller = running.getStore();
    return caller?.time === this ? caller.process : undefined;
  }

  /**
   * Runs code as a program. Its calls do not advance time, and never settle once its process ends.
   */
  runIn<T>(process: ClientProcess, code: () => T): T {
    return running.run({ time: this, process }, code);
  }

  /** Returns the result of a call. If the test made the call, time passes until it settles. */
  wait<T>(what: string, call: Promise<T>): Promise<T> {
    const { program } = this;
    return new Promise((resolve, reject) => {
      const wait = { what, reject };
      const isHeard = () =>
        program === undefined ? this.#endWait(wait) : this.#survives(program, `after ${what}`);
      call.then(
        (result) => isHeard() && resolve(result),
        (thrown: unknown) => {
          if (!isHeard()) return;
          this.#options.threw(what, thrown);
          reject(thrown);
        },
      );
      if (program !== undefined) return void this.#survives(program, `at the start of ${what}`);
      if (this.#ended !== undefined) return this.#refuse(wait, this.#ended);
      this.#waits.add(wait);
      if (!this.#isRunning) void this.#run();
    });
  }

  /**
   * Wraps a job handler, so that `exploreCrashes` can crash the worker before and after each job.
   * Crashes are otherwise tried only around client calls, and all jobs run within one such call.
   */
  wrapHandler(what: string, handler: unknown): unknown {
    const { atCall, program } = this;
    if (atCall === undefined || program === undefined || typeof handler !== "function")
      return handler;
    const never = new Promise(() => undefined);
    return async (job: unknown): Promise<unknown> => {
      if (!this.#survives(program, `before ${what}`)) return never;
      const result: unknown = await handler(job);
      return this.#survives(program, `after ${what}`) ? result : never;
    };
  }

  /** Gives `exploreCrashes` the chance to crash the program now. Returns whether it is alive. */
  #survives(program: ClientProcess, when: string): boolean {
    if (program.process.alive) this.atCall?.(program, when);
    return program.process.alive;
  }

  /** Fails the run after `ms` more milliseconds. Only the first limit takes effect. */
  limit(ms: number): void {
    if (this.#hasLimit) return;
    this.#hasLimit = true;
    this.#options.time.plan(ms, () => {
      this.realIo.pause();
      const calls = new Set([...this.#waits].map(({ what }) => what));
      throw new Error(
        `the test still waits for ${[...calls].join(" and ")} after ${ms} ms of simulated time: ` +
          "raise maxSimulatedMs if it needs longer, or call cluster.close() if it is over; " +
          this.realIo.advice,
      );
    });
  }

  /** Ends the run. All pending and later calls of the test fail with the cause and the seed. */
  fail(thrown: unknown, context = ""): void {
    this.realIo.pause();
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    const described = `${context}${message}; ${this.#options.describe()}`;
    this.#ended ??= new Error(described, { cause: thrown });
    for (const { reject } of this.#waits) reject(this.#ended);
    this.#waits.clear();
  }

  /** Ends the run. Pending calls never settle, and later calls fail. */
  stop(error: Error): void {
    this.#ended ??= error;
    this.#waits.clear();
    this.realIo.cancelStandstill();
  }

  /** Ends the test's wait for a call. Returns false if the test was no longer waiting for it. */
  #endWait(wait: Wait): boolean {
    if (!this.#waits.delete(wait)) return false;
    this.realIo.pause();
    this.realIo.warnIfUsed();
    return true;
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
        this.realIo.pause();
        if (this.#waits.size === 0) break;
        if (this.#steps < STEPS_PER_TURN) continue;
        this.#steps = 0;
        await yieldToEventLoop();
      }
    } catch (thrown) {
      this.fail(thrown);
    }
    this.#isRunning = false;
  }

  #step(): boolean {
    if (this.#waits.size === 0 || this.#steps++ >= STEPS_PER_TURN) return false;
    this.realIo.resume();
    if (!this.#options.time.advance()) throw new Error("nothing can happen any more");
    this.#options.check();
    return true;
  }
}
