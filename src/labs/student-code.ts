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
export const CALL_TIMEOUT_MS = 1500;
/** A call that got less of a CPU in that time was kept waiting, and is made again. */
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
  #isTimed: boolean;
  readonly #context: Context;
  readonly #module: { exports: Record<string, unknown> } = { exports: {} };
  #printed: string[] = [];

  /** @param isTimed whether calls have a time limit, which costs a thread for each */
  constructor(compiled: Compiled, isTimed: boolean) {
    this.#isTimed = isTimed;
    this.#compiled = compiled;
    this.#context = createContext({
      module: this.#module,
      console: consoleOf((values) => addPrinted(this.#printed, values)),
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

  /**
   * Makes many calls under one time limit, which is far cheaper than a limit for each. If the time
   * runs out, the calls are made again with their own limits, to find the one that does not end.
   */
  together<Result>(calls: () => Result): Result {
    if (!this.#isTimed) return calls();
    let result: Result | undefined;
    this.#isTimed = false;
    const hasEnded = endsWithin(CALL_TIMEOUT_MS, () => void (result = calls()));
    this.#isTimed = true;
    return hasEnded ? (result as Result) : calls();
  }

  #run(call: () => unknown): Outcome {
    const printed: string[] = [];
    this.#printed = printed;
    try {
      if (!this.#isTimed) return { kind: "returned", value: call(), printed };
      const before = process.cpuUsage();
      let value: unknown;
      if (endsWithin(CALL_TIMEOUT_MS, () => void (value = call())))
        return { kind: "returned", value, printed };
      if (!hasComputedSince(before)) return this.#run(call);
    } catch (thrown) {
      return { ...failureOf(this.#compiled, thrown), printed };
    }
    this.hasHung = true;
    const problem = `did not return within ${CALL_TIMEOUT_MS / 1000} s: does a loop never end?`;
    return { kind: "endless", problem, printed };
  }
}

export function failureOf(
  compiled: Compiled,
  thrown: unknown,
): { kind: "blank" | "threw"; problem: string } {
  if (!types.isNativeError(thrown)) return { kind: "threw", problem: `threw ${shown(thrown)}` };
  if (thrown.message === NOT_WRITTEN) return { kind: "blank", problem: `is ${NOT_WRITTEN}` };
  const problem = `threw ${thrown.name}: ${thrown.message}${placeOf(compiled, thrown)}`;
  return { kind: "threw", problem };
}

const MAX_CALLERS = 4;

/** Returns the innermost line of the student's file in the error's stack, and then its callers. */
export function placeOf({ file, map }: Compiled, { stack = "" }: Error): string {
  const sourceMap = new SourceMap(JSON.parse(map) as SourceMapPayload);
  const frames = stack.matchAll(new RegExp(`at (?:(.*) \\()?${file}:(\\d+):(\\d+)`, "g"));
  const [first, ...callers] = [...frames].flatMap(([, path = "", line, column]) => {
    const found = sourceMap.findEntry(Number(line) - 1, Number(column) - 1);
    // The helpers that esbuild adds have no line in the working copy.
    if (!("originalLine" in found)) return [];
    const name = /([\w$#]+)(?: \[as .*)?$/.exec(path)?.[1];
    return [{ name, place: `${file}:${found.originalLine + 1}` }];
  });
  if (first === undefined) return "";
  const named = callers.map(({ name, place }) => (name ? `${name} (${place})` : place));
  // A recursion repeats its lines.
  const chain = [...new Set(named)].slice(0, MAX_CALLERS).map((one) => `, called from ${one}`);
  return ` (${first.place})${chain.join("")}`;
}

/** Every method of this console prints its arguments, also `table` and `dir`. */
export function consoleOf(print: (values: unknown[]) => unknown): object {
  const method = (...values: unknown[]): void => void print(values);
  return new Proxy({}, { get: () => method });
}

/**
 * Adds a line to the output of one call and returns the line, unless the call has printed too many.
 */
export function addPrinted(printed: string[], values: unknown[]): string | undefined {
  if (printed.length > MAX_PRINTED_LINES) return undefined;
  const isLast = printed.length === MAX_PRINTED_LINES;
  printed.push(isLast ? "(and more)" : format(...values).slice(0, MAX_PRINTED_COLUMNS));
  return printed.at(-1);
}

const TIMED = createContext();

/** Runs `work`, and returns false if it was stopped after `timeout` milliseconds. */
export function endsWithin(timeout: number, work: () => void): boolean {
  TIMED["balsaLabCall"] = work;
  try {
    RUN.runInContext(TIMED, { timeout, displayErrors: false });
    return true;
  } catch (thrown) {
    if (isTimeout(thrown)) return false;
    throw thrown;
  }
}

export function hasComputedSince(before: NodeJS.CpuUsage): boolean {
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000 >= ENDLESS_CPU_MS;
}

function isTimeout(thrown: unknown): boolean {
  return types.isNativeError(thrown) && "code" in thrown && thrown.code === TIMED_OUT;
}

const TIMED_OUT = "ERR_SCRIPT_EXECUTION_TIMEOUT";
