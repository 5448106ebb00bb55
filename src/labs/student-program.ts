import { compileFunction } from "node:vm";
import { type Compiled, consoleOf } from "./student-code.ts";

/** The globals that would make a run nondeterministic, by what a student wants from them. */
const FORBIDDEN = {
  timer: ["setTimeout", "setInterval", "setImmediate", "clearTimeout", "clearInterval"],
  clock: ["Date", "performance"],
  waiting: ["Promise", "queueMicrotask", "Atomics"],
  random: ["crypto"],
  world: ["fetch", "process", "require", "Buffer"],
} as const;

/** What a lab tells a student who uses a forbidden global. Each text follows the word "but". */
export type Advice = Readonly<Record<keyof typeof FORBIDDEN, string>>;

/** The student's code has used something that it may not use. */
export class Misuse extends Error {}

function forbidden(name: string, advice: string): unknown {
  const refuse = (): never => {
    throw new Misuse(`The code uses ${name}, but ${advice}`);
  };
  return new Proxy(Object, { get: refuse, apply: refuse, construct: refuse });
}

function replacedGlobals(advice: Advice): Record<string, unknown> {
  const random = { value: forbidden("Math.random", advice.random) };
  const replaced: Record<string, unknown> = { Math: Object.create(Math, { random }) };
  for (const [wish, names] of Object.entries(FORBIDDEN)) {
    for (const name of names) replaced[name] = forbidden(name, advice[wish as keyof Advice]);
  }
  return replaced;
}

/**
 * A student's compiled file. It is evaluated again for each start, so that nodes share no variable
 * and a crash loses all memory. This guards against mistakes, not against malicious code.
 */
export class StudentProgram {
  readonly compiled: Compiled;
  readonly #replaced: readonly unknown[];
  readonly #sharedGlobals: object;
  readonly #load: (...globals: unknown[]) => void;

  constructor(compiled: Compiled, advice: Advice) {
    this.compiled = compiled;
    const replaced = replacedGlobals(advice);
    this.#replaced = Object.values(replaced);
    this.#sharedGlobals = Object.setPrototypeOf({ ...replaced }, globalThis);
    const names = ["module", "console", "globalThis", "self", ...Object.keys(replaced)];
    // The inner function lets the student's code declare its own variables with the replaced names.
    const body = `(() => { "use strict";\n${compiled.code}\n})();`;
    const options = { filename: compiled.file, lineOffset: -1 };
    this.#load = compileFunction(body, names, options) as (...globals: unknown[]) => void;
  }

  /** Evaluates the file, and returns what its exported function `name` makes of `argument`. */
  start(name: string, argument: unknown, print: (values: unknown[]) => void): unknown {
    const module: { exports: Record<string, unknown> } = { exports: {} };
    const globals: unknown = Object.create(this.#sharedGlobals);
    this.#load(module, consoleOf(print), globals, globals, ...this.#replaced);
    const exported = module.exports[name];
    if (typeof exported !== "function") {
      throw new Misuse(`The file has no \`export function ${name}\``);
    }
    return exported(argument);
  }
}
