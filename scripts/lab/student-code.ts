import { SourceMap, type SourceMapPayload } from "node:module";
import { format, types } from "node:util";
import { type Context, createContext, Script } from "node:vm";
import { shown } from "./lab.ts";

/** What a blank function throws. */
export const NOT_WRITTEN = "not written yet";

/** A working copy as CommonJS. */
export interface Compiled {
  readonly file: string;
  readonly code: string;
  readonly map: string;
}

export type Outcome = { readonly printed: readonly string[] } & (
  | { readonly kind: "returned"; readonly value: unknown }
  | { readonly kind: "blank" | "threw" | "endless"; readonly problem: string }
);

/** A right function needs microseconds. */
const CALL_TIMEOUT_MS = 1500;
/** A call that got less of a processor in that time was kept waiting, and is made again. */
const ENDLESS_CPU_MS = 300;
const MAX_PRINTED_LINES = 10;
const MAX_PRINTED_COLUMNS = 300;

const RUN = new Script("balsaLabCall()");

/**
 * A student's functions, with globals of their own. That contains mistakes; it is no defence
 * against code that means harm.
 */
export class StudentCode {
  /** A call has reached its time limit. */
  hasHung = false;
  readonly #compiled: Compiled;
  readonly #limit: { readonly timeout?: number };
  readonly #context: Context;
  readonly #module: { exports: Record<string, unknown> } = { exports: {} };
  #printed: string[] = [];

  /** @param isTimed whether calls have a time limit, which costs a thread for each */
  constructor(compiled: Compiled, isTimed: boolean) {
    this.#limit = isTimed ? { timeout: CALL_TIMEOUT_MS } : {};
    this.#compiled = compiled;
    const print = (...values: unknown[]): void => this.#print(values);
    this.#context = createContext({
      module: this.#module,
      // Every method prints its arguments, also `table` and `dir`.
      console: new Proxy({}, { get: () => print }),
      structuredClone,
    });
  }

  /** Runs what stands outside the functions. */
  load(): Outcome {
    const { code, file } = this.#compiled;
    return this.#run(() => new Script(code, { filename: file }).runInContext(this.#context));
  }

  has(name: string): boolean {
    return typeof this.#module.exports[name] === "function";
  }

  /** @param args makes the arguments, for each attempt */
  call(name: string, args: () => unknown[]): Outcome {
    const called = this.#module.exports[name] as (...values: unknown[]) => unknown;
    return this.#run(() => called(...args()));
  }

  #run(call: () => unknown): Outcome {
    const printed: string[] = [];
    this.#printed = printed;
    this.#context["balsaLabCall"] = call;
    const before = process.cpuUsage();
    try {
      const value: unknown = RUN.runInContext(this.#context, {
        ...this.#limit,
        displayErrors: false,
      });
      return { kind: "returned", value, printed };
    } catch (thrown) {
      if (!isTimeout(thrown)) return { ...this.#failure(thrown), printed };
      const { user, system } = process.cpuUsage(before);
      if ((user + system) / 1000 < ENDLESS_CPU_MS) return this.#run(call);
      this.hasHung = true;
      const problem = `did not return within ${CALL_TIMEOUT_MS / 1000} s: does a loop never end?`;
      return { kind: "endless", problem, printed };
    }
  }

  #failure(thrown: unknown): { kind: "blank" | "threw"; problem: string } {
    if (!types.isNativeError(thrown)) return { kind: "threw", problem: `threw ${shown(thrown)}` };
    if (thrown.message === NOT_WRITTEN) return { kind: "blank", problem: `is ${NOT_WRITTEN}` };
    const problem = `threw ${thrown.name}: ${thrown.message}${this.#placeOf(thrown)}`;
    return { kind: "threw", problem };
  }

  /** The innermost line of the working copy in the stack. */
  #placeOf({ stack = "" }: Error): string {
    const { file, map } = this.#compiled;
    const [, line, column] = new RegExp(`[ (]${file}:(\\d+):(\\d+)`).exec(stack) ?? [];
    if (line === undefined) return "";
    const sourceMap = new SourceMap(JSON.parse(map) as SourceMapPayload);
    const found = sourceMap.findEntry(Number(line) - 1, Number(column) - 1);
    return "originalLine" in found ? ` (${file}:${found.originalLine + 1})` : "";
  }

  #print(values: unknown[]): void {
    const printed = this.#printed;
    if (printed.length < MAX_PRINTED_LINES)
      printed.push(format(...values).slice(0, MAX_PRINTED_COLUMNS));
    else if (printed.length === MAX_PRINTED_LINES) printed.push("(and more)");
  }
}

function isTimeout(thrown: unknown): boolean {
  return types.isNativeError(thrown) && "code" in thrown && thrown.code === TIMED_OUT;
}

const TIMED_OUT = "ERR_SCRIPT_EXECUTION_TIMEOUT";
