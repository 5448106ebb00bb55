import { compileFunction } from "node:vm";
import { type Compiled, consoleOf } from "../student-code.ts";
import type { RaftNode, Start } from "./starter.ts";

const USE_TIMER = "the time is simulated, so use host.setTimer";
const NO_CLOCK = "a node has no clock, so use host.setTimer, and count the timeouts if you need to";
const NO_WAITING = "a node does all its work within a call, without async, await or promises";
const USE_HOST = "a node reaches the world only through its host";
const USE_RANDOM = "a run must repeat from its seed, so use host.random";

/**
 * The globals that would make a run nondeterministic, each with the advice that the student gets.
 */
const FORBIDDEN: Readonly<Record<string, string>> = {
  setTimeout: USE_TIMER,
  setInterval: USE_TIMER,
  setImmediate: USE_TIMER,
  clearTimeout: USE_TIMER,
  clearInterval: USE_TIMER,
  Date: NO_CLOCK,
  performance: NO_CLOCK,
  Promise: NO_WAITING,
  queueMicrotask: NO_WAITING,
  crypto: USE_RANDOM,
  fetch: USE_HOST,
  process: USE_HOST,
  require: USE_HOST,
};

/** The student's code has used something that it may not use. */
export class Misuse extends Error {}

function forbidden(name: string, advice: string): unknown {
  const refuse = (): never => {
    throw new Misuse(`The code uses ${name}, but ${advice}`);
  };
  return new Proxy(Object, { get: refuse, apply: refuse, construct: refuse });
}

const REPLACED: Readonly<Record<string, unknown>> = {
  ...Object.fromEntries(
    Object.entries(FORBIDDEN).map(([name, advice]) => [name, forbidden(name, advice)]),
  ),
  Math: Object.create(Math, { random: { value: forbidden("Math.random", USE_RANDOM) } }),
};

const SHARED_GLOBALS: object = Object.setPrototypeOf({ ...REPLACED }, globalThis);

/**
 * A student's compiled file. It is evaluated again for each start of a node, so that nodes share no
 * variable and a crash loses all memory. This guards against mistakes, not against malicious code.
 */
export class Program {
  readonly compiled: Compiled;
  readonly #load: (...globals: unknown[]) => void;

  constructor(compiled: Compiled) {
    this.compiled = compiled;
    const names = ["module", "console", "globalThis", "self", ...Object.keys(REPLACED)];
    // The inner function lets the student's code declare its own variables with the replaced names.
    const body = `(() => { "use strict";\n${compiled.code}\n})();`;
    const options = { filename: compiled.file, lineOffset: -1 };
    this.#load = compileFunction(body, names, options) as (...globals: unknown[]) => void;
  }

  createNode(start: Start, print: (values: unknown[]) => void): RaftNode {
    const module: { exports: { createNode?: (start: Start) => RaftNode } } = { exports: {} };
    const globals: unknown = Object.create(SHARED_GLOBALS);
    this.#load(module, consoleOf(print), globals, globals, ...Object.values(REPLACED));
    const { createNode } = module.exports;
    if (typeof createNode !== "function")
      throw new Misuse("The file has no `export function createNode`");
    const node = createNode(start);
    if (typeof node?.status !== "function")
      throw new Misuse("createNode must return a node with the function `status`");
    return node;
  }
}
