import { LogError } from "../common/errors.ts";
import { checkLogName, DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { shownOption } from "../client/shown-values.ts";
import { isPromise } from "../common/realms.ts";
import type { StateCallOptions } from "../embedding/state-machine.ts";

/**
 * This file has the argument checks that the simulated and the real test cluster share, so that the
 * same mistake gets the same error from both. All throw a LogError with the code INVALID_ARGUMENT.
 */

export const DEFAULT_TIMEOUT_MS = 30_000;
/** The largest test cluster. Production clusters are smaller than this. */
const MAX_NODES = 9;

export function checkSize(nodes: number): void {
  if (Number.isInteger(nodes) && nodes >= 1 && nodes <= MAX_NODES) return;
  const shown = typeof nodes === "number" ? nodes : JSON.stringify(nodes);
  const message =
    nodes === undefined ? "the number of nodes is missing" : `a cluster of ${shown} nodes`;
  throw new LogError("INVALID_ARGUMENT", message, {
    hint: `give 1 to ${MAX_NODES} as the first argument; three survive the loss of one`,
  });
}

export function checkNode(node: string, nodes: readonly string[]): void {
  if (nodes.includes(node)) return;
  if (isPromise(node)) {
    throw new LogError("INVALID_ARGUMENT", "the name of the node is a promise", {
      hint: "write await cluster.leader()",
    });
  }
  if (node === "leader") {
    throw new LogError("INVALID_ARGUMENT", "a node that is down is not the leader", {
      hint: 'keep its name, as in const node = await cluster.kill("leader")',
    });
  }
  throw new LogError("INVALID_ARGUMENT", `there is no node ${JSON.stringify(node)}`, {
    hint: `the nodes are ${nodes.join(", ")}`,
  });
}

export function checkUp(node: string, isUp: boolean): void {
  if (isUp) return;
  throw new LogError("INVALID_ARGUMENT", `${node} is down already`, {
    hint: `await cluster.restart("${node}") starts it`,
  });
}

export function checkDown(node: string, isUp: boolean): void {
  if (!isUp) return;
  throw new LogError("INVALID_ARGUMENT", `${node} is running`, {
    hint: `cluster.kill("${node}") ends it`,
  });
}

export function checkFaultsStopped(hasFaults: boolean): void {
  if (!hasFaults) return;
  throw new LogError("INVALID_ARGUMENT", "the faults have started already", {
    hint: "await cluster.stopFaults() ends them",
  });
}

export function checkFaults(names: readonly string[], known: readonly string[]): void {
  if (Array.isArray(names) && names.every((name: string) => known.includes(name))) return;
  throw new LogError("INVALID_ARGUMENT", `the faults are ${JSON.stringify(names)}`, {
    hint: `give an array with some of ${known.join(", ")}`,
  });
}

/** Maps each node to the index of its group in a network partition. Unlisted nodes are left out. */
export function groupNumbers(
  groups: readonly (readonly string[])[],
  nodes: readonly string[],
  named: (name: string) => string = (name) => name,
): ReadonlyMap<string, number> {
  const groupOf = new Map<string, number>();
  groups.forEach((group, number) => {
    if (typeof group === "string") {
      throw new LogError("INVALID_ARGUMENT", "a group is a string", {
        hint: `write cluster.partition([${JSON.stringify(group)}])`,
      });
    }
    if (!(Symbol.iterator in Object(group))) {
      throw new LogError("INVALID_ARGUMENT", "a group is not an array of names", {
        hint: "write cluster.partition([await cluster.leader()])",
      });
    }

    for (const name of group) {
      const node = named(name);
      checkNode(node, nodes);
      if (groupOf.has(node)) throw new LogError("INVALID_ARGUMENT", `${node} is in two groups`);
      groupOf.set(node, number);
    }
  });
  return groupOf;
}

export function checkDuration(name: string, ms: number): void {
  if (!Number.isNaN(Number(ms))) return;
  throw new LogError("INVALID_ARGUMENT", `${name} is ${shownOption(ms)}`, {
    hint: "give milliseconds",
  });
}

export function checkShare(share: number): void {
  if (typeof share === "number" && share > 0 && share <= 1) return;
  throw new LogError("INVALID_ARGUMENT", `the share of a core is ${shownOption(share)}`, {
    hint: "give a number above 0 and at most 1, such as 0.1 for a tenth; 1 ends the throttle",
  });
}

export function checkCondition(condition: unknown): void {
  if (typeof condition === "function") return;
  throw new LogError("INVALID_ARGUMENT", "the condition is not a function", {
    hint: "write await cluster.until(() => …)",
  });
}

export interface TestLogOptions extends StateCallOptions {
  /** The name of a log that a client has created. By default, the call uses the default log. */
  readonly log?: string | undefined;
}

/**
 * Returns the options with the log's name filled in. It refuses a plain string in place of the
 * options, because the string would be ignored and the default log would be used.
 * @throws LogError INVALID_ARGUMENT
 */
export function withLog<Options extends TestLogOptions>(
  options: Options | undefined,
): Partial<Options> & { readonly log: string } {
  if (typeof options === "string") {
    throw new LogError("INVALID_ARGUMENT", "the options are a string", {
      hint: `write { log: ${JSON.stringify(options)} }`,
    });
  }
  const given: Partial<Options> = options ?? {};
  return { ...given, log: checkLogName(given.log ?? DEFAULT_LOG_NAME) };
}
