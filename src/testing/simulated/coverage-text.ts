import { joinNames } from "../../common/event-text.ts";
import { type CrashPlace, EARLY_MS, type ExploredRun } from "./explored-run.ts";

interface Coverage {
  /** The run without a crash. */
  readonly first: ExploredRun;
  readonly found: number;
  readonly kinds: number;
  readonly tried: readonly string[];
  /** The number of runs that have ended before their programs could recover. */
  readonly earlyEnds: number;
  /** True if the test has also passed with its programs skipped. */
  readonly needsNoProgram: boolean;
}

/** Says which crashes an exploration has tried, and what it has left untested. */
export function coverageText(coverage: Coverage): string {
  const { earlyEnds, first, found, kinds, needsNoProgram, tried } = coverage;
  const places = tried.flatMap((name) => first.places.get(name) ?? []);
  const ofPrograms = places.filter(({ isNode }) => !isNode);
  const counts = [
    `${places.length - ofPrograms.length} of nodes`,
    ...[...first.startedPrograms].map((name) => programText(name, ofPrograms)),
  ];
  const isAll = tried.length === found;
  const total = isAll
    ? `survived all ${found} possible crashes`
    : `survived ${tried.length} of ${found} possible crashes, which cover ` +
      `${Math.min(tried.length, kinds)} of ${kinds} kinds`;
  const parts = [`${total}: ${counts.join(", ")}`];
  if (!isAll) parts.push("maxCrashes is the limit");
  if (ofPrograms.length === 0) parts.push("no program was crashed");
  if (first.externals.size === 0)
    parts.push("no external object was declared, so crashes were tried only around Balsa's calls");
  for (const name of first.externals.keys())
    if (!places.some(({ external }) => external === name))
      parts.push(`no crash was tried around ${name}`);
  if (earlyEnds > 0)
    parts.push(
      `the test ended within ${EARLY_MS} ms of ${earlyEnds} of the crashes, ` +
        "so it may miss repeated work",
    );
  if (needsNoProgram)
    parts.push("the test also passes if its programs do nothing, so it cannot notice lost work");
  return parts.join("; ");
}

function programText(name: string, places: readonly CrashPlace[]): string {
  const own = places.filter(({ process }) => process === name);
  const externals = own.flatMap(({ external }) => external ?? []);
  const around = [...new Set(externals)].map(
    (external) => `${externals.filter((each) => each === external).length} around ${external}`,
  );
  const text = `${own.length} of the program ${name}`;
  return around.length === 0 ? text : `${text} (${joinNames(around)})`;
}
