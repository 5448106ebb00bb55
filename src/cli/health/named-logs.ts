import { joinNames } from "../../common/text/event-text.ts";
import { DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import type { Check, Finding } from "./finding.ts";
import type { ClusterObservation } from "./observed.ts";

/** A finding names at most this many logs, and counts the rest. */
const NAMES_SHOWN = 3;

interface LogFinding extends Finding {
  /** Undefined for the default log. */
  readonly log: string | undefined;
}

/** Runs a check on every log. The worst log decides the level, and each cause is shown once. */
export function inEveryLog(check: Check): Check {
  return (cluster: ClusterObservation) => {
    const { named = [] } = cluster;
    const ofDefault = check(cluster);

    const byCause = new Map<string, [LogFinding, ...LogFinding[]]>();
    for (const log of [cluster, ...named]) {
      const result = log === cluster ? ofDefault : check(log);
      for (const finding of typeof result === "string" ? [] : result) {
        const { cause = finding.what } = finding;
        const one = { ...finding, log: log.name };
        const same = byCause.get(cause);
        if (same === undefined) byCause.set(cause, [one]);
        else same.push(one);
      }
    }

    if (byCause.size > 0 || typeof ofDefault !== "string") {
      return [...byCause.values()].map((all) => merged(all, named.length > 0));
    }
    if (named.length === 0) return ofDefault;
    const more = named.length === 1 ? "the other log is" : `the ${named.length} other logs are`;
    return `${ofDefault}; ${more} well too`;
  };
}

/**
 * Merges findings into one, in the words of the worst log, and names the other logs that are
 * affected.
 */
function merged(all: readonly [LogFinding, ...LogFinding[]], hasNamedLogs: boolean): Finding {
  const { fix, level, log, what } = all.find((one) => one.level === "critical") ?? all[0];
  const logsOf = (some: readonly LogFinding[]) =>
    logsText(some.map((one) => one.log ?? DEFAULT_LOG_NAME));
  const same = all.filter((one) => one.what === what);
  const others = all.filter((one) => one.what !== what);

  // A finding that the default log has too, such as a node that is down, concerns no log in
  // particular.
  const prefix = log === undefined ? "" : `${logsOf(same)}: `;
  const suffix = others.length === 0 ? "" : `; likewise in ${logsOf(others)}`;
  // BALSA_LOG would send a command without `--log` to another log.
  const target = hasNamedLogs ? (log ?? DEFAULT_LOG_NAME) : undefined;
  return {
    level,
    what: `${prefix}${what}${suffix}`,
    fix: withLogFlag(fix, target),
    ...(all.every(({ advisory }) => advisory) && { advisory: true }),
  };
}

/** Formats names as `log orders` or `logs a, b, c and 5 more`. */
export function logsText(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN;
  const shown = more > 0 ? [...names.slice(0, NAMES_SHOWN), `${more} more`] : names;
  return `${names.length === 1 ? "log" : "logs"} ${joinNames(shown)}`;
}
