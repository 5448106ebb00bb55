import { DEFAULT_LOG_NAME, isTopicName } from "./log-id.ts";
import { partitionOf } from "./partition-name.ts";

/**
 * The rights that a client can have. `inspect` allows no changes. `read` includes `inspect`, and
 * also lets a client join consumer groups and move their positions. No other right includes
 * another.
 */
export const RIGHTS = ["read", "append", "admin", "inspect"] as const;

export type RightKind = (typeof RIGHTS)[number];

/** This right allows the page `/metrics` and no call. It concerns no log, so it names none. */
export const METRICS_RIGHT = "metrics";

/** The client that has the right `metrics`, unless an access file gives it other rights. */
export const MONITOR = "monitor";

/**
 * A right, optionally limited to some logs. `read:orders` applies to one log, and `read:shop-*` to
 * all logs whose name begins with `shop-`. Without a log name, `admin` applies to the cluster and
 * all its logs, and the other rights apply to the default log. A right to a log covers all its
 * partitions.
 */
export type Right = RightKind | `${RightKind}:${string}` | typeof METRICS_RIGHT;

export const ALL_RIGHTS: readonly Right[] = ["read:*", "append:*", "admin"];

/** The error message for a text that is not a valid right. */
export const RIGHT_FORMS =
  "a right is one of read, append, admin, inspect, metrics, " +
  "or for other logs as in read:orders, read:shop-*";

export function isRight(text: unknown): text is Right {
  if (typeof text !== "string") return false;
  if (text === METRICS_RIGHT) return true;

  const [kind, logs = "*", ...rest] = text.split(":");
  const isPattern = logs === "*" || isTopicName(logs.replace(/\*$/, ""));
  return RIGHTS.some((one) => one === kind) && isPattern && rest.length === 0;
}

/** Describes the right that a call needs, for an error message. */
export function needText(need: RightKind | "any"): string {
  if (need === "any") return "a right";
  return need === "inspect" ? "the right read or inspect" : `the right ${need}`;
}

/** Returns whether `rights` include a right of this kind (or of `any` kind) for the named log. */
export function grants(rights: readonly string[], kind: RightKind | "any", log: string): boolean {
  const { topic } = partitionOf(log);
  return rights.some((right) => {
    const [own, logs = own === "admin" ? "*" : DEFAULT_LOG_NAME] = right.split(":");
    const includes = kind === "any" || kind === own || (kind === "inspect" && own === "read");
    if (!includes) return false;
    return logs.endsWith("*") ? topic.startsWith(logs.slice(0, -1)) : topic === logs;
  });
}
