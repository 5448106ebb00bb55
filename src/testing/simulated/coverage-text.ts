import { joinNames } from "../../common/text/event-text.ts";
import type { CrashPlace, ExploredRun } from "./explored-run.ts";

interface Coverage {
  /** The run without a crash. */
  readonly first: ExploredRun;
  readonly found: number;
  readonly kinds: number;
  readonly tried: readonly string[];
  /** The shortest time for which a run with unfinished programs went on after its crash. */
  readonly watchedMs: number;
  readonly warnings: ReadonlySet<string>;
}

/** Says which crashes an exploration has tried, and what it has left untested. */
export function coverageText(coverage: Coverage): string {
  const { first, found, kinds, tried, warnings, watchedMs } = coverage;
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
  if (first.externals.size === 0) {
    parts.push("no external object was declared, so crashes were tried only around Balsa's calls");
  }
  for (const name of first.externals.keys()) {
    if (!places.some(({ external }) => external === name)) {
      parts.push(`no crash was tried around ${name}`);
    }
  }

  const synchronous = new Set<string>();
  for (const { external, wasPossible } of first.places.values()) {
    if (external !== undefined && wasPossible?.() === false) synchronous.add(external);
  }
  if (synchronous.size > 0) {
    parts.push(
      `synchronous calls of ${joinNames([...synchronous])} are never in flight, which hides a ` +
        "missing await or an early commit: make the methods async if the real ones are",
    );
  }

  if (watchedMs < Infinity) {
    parts.push(
      `watched for at least ${Math.round(watchedMs)} ms after each crash, ` +
        "so it may miss work that is repeated later (see recoveryMs)",
    );
  }

  return [...parts, ...warnings].join("; ");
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
