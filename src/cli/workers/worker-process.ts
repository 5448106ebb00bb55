import { type ChildProcess, fork } from "node:child_process";
import { on } from "node:events";
import { WITHOUT_DEBUGGER } from "../../server/debugger.ts";
import { ignoreHangupWithoutTerminal } from "../hangup.ts";

/**
 * Every core has a worker, so threads for garbage collection and compilation would only compete
 * with them. Without such threads, and with V8's baseline compiler, simulations cost a seventh
 * less. They make many short-lived objects, so a large young generation is collected less often.
 */
const ENGINE_OPTIONS = ["--single-threaded", "--sparkplug", "--max-semi-space-size=32"];

/** The message with one answer. */
interface Answered<A> {
  readonly answer: A;
  /** CPU time of the worker since its start. */
  readonly cpuSeconds: number;
}

/**
 * Starts `workers` processes that run `file`, and calls `work` once for each. Resolves to the CPU
 * seconds of all processes, this one included. `file` is compiled and calls `serveRequests`.
 * @throws Error when a process ends before it has answered
 */
export async function withWorkers<Q, A>(
  file: string,
  workers: number,
  work: (ask: (question: Q) => Promise<A>) => Promise<void>,
): Promise<number> {
  const before = process.cpuUsage();
  const withOne = async (): Promise<number> => {
    const worker = new WorkerProcess<Q, A>(file);
    try {
      await work((question) => worker.ask(question));
      return worker.cpuSeconds;
    } finally {
      worker.end();
    }
  };

  const seconds = await Promise.all(Array.from({ length: workers }, withOne));
  const { user, system } = process.cpuUsage(before);
  return seconds.reduce((sum, one) => sum + one, (user + system) / 1e6);
}

/**
 * Returns this process's Node options, unless they hold its script, which each worker would run
 * again.
 */
function inheritedOptions(): readonly string[] {
  const hasScript = process.execArgv.some((option) =>
    /^(-p?e|-p|--eval|--print)(=|$)/.test(option),
  );
  return hasScript ? [] : process.execArgv;
}

/** A process that answers questions one by one. */
class WorkerProcess<Q, A> {
  readonly #process: ChildProcess;
  readonly #gone = new AbortController();
  #cpuSeconds = 0;

  constructor(file: string) {
    this.#process = fork(file, {
      execArgv: [...inheritedOptions(), ...WITHOUT_DEBUGGER, ...ENGINE_OPTIONS],
      serialization: "advanced",
    });
    this.#process.on("error", (error) => this.#gone.abort(error));
    this.#process.once("exit", (code, signal) => {
      const message =
        `a worker process ended (${signal ?? `exit code ${code}`}) before it had answered: ` +
        `where memory is short, fewer workers may do`;
      this.#gone.abort(new Error(message));
    });
  }

  get cpuSeconds(): number {
    return this.#cpuSeconds;
  }

  /** Sends a question. It rejects if the process ends first, whose error is then on stderr. */
  async ask(question: Q): Promise<A> {
    // Racing with a promise of the exit would keep every answer in memory until the exit.
    const { signal } = this.#gone;
    signal.throwIfAborted();
    const messages = on(this.#process, "message", { signal }) as AsyncIterable<[Answered<A>]>;
    this.#process.send(question as object);

    try {
      for await (const [message] of messages) {
        // In watch mode, Node sends messages of its own.
        if (!("answer" in message)) continue;
        this.#cpuSeconds = message.cpuSeconds;
        return message.answer;
      }
    } catch (thrown) {
      if (!signal.aborted) throw thrown;
    }
    throw signal.reason;
  }

  /** Lets the process end after its last answer. */
  end(): void {
    if (this.#process.connected) this.#process.disconnect();
  }
}

/**
 * Answers the questions of the parent process, and ends with it. An exception ends the process, and
 * the command.
 */
export function serveRequests<Q, A>(answerTo: (question: Q) => Promise<A>): void {
  process.on("disconnect", () => process.exit());
  // Ctrl-C reaches all processes of a terminal. The parent decides what it means.
  process.on("SIGINT", () => undefined);
  ignoreHangupWithoutTerminal();
  // Simulated nodes create many errors whose stack traces are never read.
  Error.stackTraceLimit = 0;
  const reply = async (question: Q): Promise<void> => {
    const answer = await answerTo(question);
    const { user, system } = process.cpuUsage();
    process.send?.({ answer, cpuSeconds: (user + system) / 1e6 } satisfies Answered<A>);
  };
  process.on("message", (question) => void reply(question as Q));
}
