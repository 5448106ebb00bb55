import { listed } from "../../common/event-text.ts";
import { namingLog } from "../../common/log-hints.ts";
import type { Check, Finding } from "./finding.ts";
import type { Observed } from "./observed.ts";

/** More logs with the same finding are only counted. */
const NAMES_SHOWN = 3;

/** A check of one log as a check of all: the worst log decides, and each finding is said once. */
export function inEveryLog(check: Check): Check {
  return (cluster: Observed) => {
    const ofDefault = check(cluster);
    const known = typeof ofDefault === "string" ? [] : ofDefault;
    const { named = [] } = cluster;
    const others = new Map<string, { readonly finding: Finding; readonly logs: string[] }>();
    for (const log of named) {
      const result = check(log);
      for (const finding of typeof result === "string" ? [] : result) {
        // A node that is down, for instance.
        if (known.some(({ what }) => what === finding.what)) continue;
        const same = others.get(finding.what) ?? { finding, logs: [] };
        same.logs.push(log.name);
        others.set(finding.what, same);
      }
    }
    const found = [...others.values()].map(({ finding: { level, what, fix }, logs }) => ({
      level,
      what: `${logsText(logs)}: ${what}`,
      fix: namingLog(fix, logs[0]),
    }));
    if (found.length > 0 || typeof ofDefault !== "string") return [...known, ...found];
    if (named.length === 0) return ofDefault;
    const more = named.length === 1 ? "the other log is" : `the ${named.length} other logs are`;
    return `${ofDefault}; ${more} well too`;
  };
}

/** `log orders`, `logs a, b, c and 5 more`. */
export function logsText(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN;
  const shown = more > 0 ? [...names.slice(0, NAMES_SHOWN), `${more} more`] : names;
  return `${names.length === 1 ? "log" : "logs"} ${listed(shown)}`;
}
