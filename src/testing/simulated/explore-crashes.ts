// `exploreCrashes` runs a test once to learn where a crash is possible, and then once for each of
// those places. That works because a simulated run repeats itself exactly up to the crash.
import { shownOption } from "../../client/producer/append-arguments.ts";
import { usageWarnings } from "../../client/client-warnings.ts";
import { type AnyNames, rejectUnknownOptions } from "../../client/usage-warnings.ts";
import { invalid } from "../../common/errors.ts";

export interface CrashOptions {
  /** The number of nodes. Default 3. */
  readonly nodes?: number | undefined;
  /** The seed of every run. Default 1. */
  readonly seed?: number | undefined;
  /** The largest number of crashes to try. Each costs one run of the test. Default 200. */
  readonly maxCrashes?: number | undefined;
  /** Tries only the crash of this name. The error of a failed `exploreCrashes` gives the name. */
  readonly only?: string | undefined;
}

/** The result of `exploreCrashes`: how many crashes were possible, and which were tried. */
export interface CrashCoverage {
  /** The number of possible crashes, as counted in a first run of the test without any crash. */
  readonly found: number;
  /** The crashes that the test has survived. Each is a value for the option `only`. */
  readonly tried: readonly string[];
  /** A sentence that says how many of the possible crashes were tried. */
  readonly summary: string;
}

/** A point in a test run at which a node or one of the test's programs can be made to crash. */
export interface CrashPlace {
  /** The name of a node or of a program. */
  readonly process: string;
  readonly isNode: boolean;
  /** A text such as `at append.committed` or `after client.group().commit()`. */
  readonly when: string;
}

/**
 * Called whenever a process reaches a point at which it can be crashed. If the function returns
 * true, the process crashes there, and restarts later.
 */
export type CrashesAt = (place: CrashPlace) => boolean;

interface ExploredCluster {
  explain(): string;
  close(): Promise<void>;
}

export interface Exploration<Cluster extends ExploredCluster> {
  readonly options: CrashOptions;
  /** The names of the options that configure the cluster, as opposed to the choice of crashes. */
  readonly clusterOptions: AnyNames;
  readonly create: (nodes: number, seed: number, crashesAt: CrashesAt) => Promise<Cluster>;
  readonly test: (cluster: Cluster) => unknown;
}

interface Run {
  /**
   * The names of the crashes that were possible in this run, grouped by their place in the code,
   * such as `at append.committed`.
   */
  readonly passed: ReadonlyMap<string, readonly string[]>;
  readonly hasCrashed: boolean;
  readonly failure: { readonly thrown: unknown; readonly explain: () => string } | undefined;
}

const OPTIONS = { nodes: true, seed: true, maxCrashes: true, only: true } as const;
const MAX_CRASHES = 200;

/** Implements `exploreCrashes`. */
export async function explore<Cluster extends ExploredCluster>(
  exploration: Exploration<Cluster>,
): Promise<CrashCoverage> {
  checkArguments(exploration);
  const { maxCrashes, only, seed = 1 } = exploration.options;
  if (only !== undefined) return repeat(exploration, only);
  const { failure, passed } = await run(exploration, undefined);
  if (failure !== undefined) throw failed("the test fails even without a crash", failure.thrown);
  const crashes = inTurns([...passed.values()].map(spread));
  const found = crashes.length;
  if (found === 0)
    throw invalid(
      "the test has passed no place for a crash",
      "let it append records or start a program, and await its calls",
    );
  const tried: string[] = [];
  for (const crash of crashes.slice(0, maxCrashes ?? MAX_CRASHES)) {
    const { failure, hasCrashed } = await run(exploration, crash);
    if (!hasCrashed) throw notRepeated(crash, failure?.thrown);
    if (failure !== undefined)
      throw failed(
        `the test fails with a crash of ${crash}, ` +
          `after it has survived ${tried.length} of ${found} possible crashes`,
        failure.thrown,
        "To repeat that run and see its timeline, add to the options: " +
          `seed: ${seed}, only: ${JSON.stringify(crash)}`,
      );
    tried.push(crash);
  }
  const isAll = tried.length === found;
  const summary = isAll
    ? `survived all ${found} possible crashes`
    : `survived ${tried.length} of ${found} possible crashes, which cover ` +
      `${Math.min(tried.length, passed.size)} of ${passed.size} kinds; maxCrashes is the limit`;
  // The default `maxCrashes` has left some crashes untried. The user is warned, because they did
  // not set that limit and may believe that all crashes were tried.
  if (!isAll && maxCrashes === undefined) usageWarnings.notify(`exploreCrashes() ${summary}.`);
  return { found, tried, summary };
}

function checkArguments<Cluster extends ExploredCluster>({
  clusterOptions,
  options,
  test,
}: Exploration<Cluster>): void {
  if (typeof test !== "function")
    throw invalid(
      "exploreCrashes needs options and a function",
      "write await exploreCrashes({ seed: 1 }, async (cluster) => { … })",
    );
  rejectUnknownOptions("exploreCrashes()", options, { ...clusterOptions, ...OPTIONS });
  const { maxCrashes = MAX_CRASHES, only = "" } = options;
  if (!(Number.isInteger(maxCrashes) || maxCrashes === Infinity) || maxCrashes < 1)
    throw invalid(`maxCrashes is ${shownOption(maxCrashes)}`, "give 1 or more, or Infinity");
  if (typeof only !== "string")
    throw invalid(`only is ${shownOption(only)}`, "give the text that a failure has printed");
}

async function repeat<Cluster extends ExploredCluster>(
  exploration: Exploration<Cluster>,
  crash: string,
): Promise<CrashCoverage> {
  const { failure, hasCrashed } = await run(exploration, crash);
  if (failure !== undefined) {
    const how = hasCrashed ? "with" : "without reaching";
    throw failed(`the test fails ${how} a crash of ${crash}`, failure.thrown, failure.explain());
  }
  if (!hasCrashed)
    throw invalid(
      `the test never came to the crash ${JSON.stringify(crash)}`,
      "if the test, its program or the seed has changed, remove the option only",
    );
  return { found: 1, tried: [crash], summary: `survived a crash of ${crash}, and tried no other` };
}

async function run<Cluster extends ExploredCluster>(
  { create, options: { nodes = 3, seed = 1 }, test }: Exploration<Cluster>,
  crash: string | undefined,
): Promise<Run> {
  const passed = new Map<string, string[]>();
  const counts = new Map<string, number>();
  let hasBegun = false;
  let hasCrashed = false;
  const cluster = await create(nodes, seed, ({ isNode, process, when }) => {
    if (!hasBegun || hasCrashed) return false;
    const place = `${process} ${when}`;
    const count = (counts.get(place) ?? 0) + 1;
    counts.set(place, count);
    const name = `${place} #${count}`;
    // Crashes are grouped by their point in the code. All nodes run the same code, so the group of
    // a node's crash does not depend on the node's name.
    const kind = isNode ? when : place;
    if (!passed.has(kind)) passed.set(kind, []);
    passed.get(kind)?.push(name);
    hasCrashed = name === crash;
    return hasCrashed;
  });
  hasBegun = true;
  try {
    await test(cluster);
    return { passed, hasCrashed, failure: undefined };
  } catch (thrown) {
    return { passed, hasCrashed, failure: { thrown, explain: () => cluster.explain() } };
  } finally {
    await cluster.close();
  }
}

/**
 * Interleaves the lists, taking one item from each in turn. So even if only the start of the result
 * is used, every list is represented.
 */
function inTurns(lists: readonly (readonly string[])[]): readonly string[] {
  const longest = Math.max(0, ...lists.map(({ length }) => length));
  return Array.from({ length: longest }, (_, at) => lists.flatMap((list) => list[at] ?? [])).flat();
}

/**
 * Reorders the items: first, last, and then those in between at ever smaller distances. So any
 * prefix of the result is spread over the whole list.
 */
function spread(items: readonly string[]): readonly string[] {
  const order = new Set([0, items.length - 1]);
  for (let step = 2 ** Math.floor(Math.log2(items.length)); step >= 1; step /= 2)
    for (let at = step; at < items.length; at += step) order.add(at);
  return [...order].map((at) => items[at] as string);
}

function failed(what: string, cause: unknown, advice?: string): Error {
  const why = (cause instanceof Error ? cause.message : String(cause)).trimEnd();
  return new Error([`${what}:`, why, advice ?? []].flat().join("\n"), { cause });
}

function notRepeated(crash: string, cause: unknown): Error {
  return new Error(
    `the test does not repeat itself: its first run passed ${crash}, and a later run did not. ` +
      "Create all state inside the test's function, and use cluster.random() and cluster.wallMs " +
      "in place of Math.random() and Date.now()",
    { cause },
  );
}
