import { DEFAULT_LOG_NAME, isLogName } from "../../common/log-id.ts";

/**
 * What a client may be allowed. `inspect` changes nothing. `read` includes it, and also lets a
 * client join and move groups. No other right includes another.
 */
export const RIGHTS = ["read", "append", "admin", "inspect"] as const;

export type RightKind = (typeof RIGHTS)[number];

/**
 * `read:orders` is for one log, `read:shop-*` for those whose name begins so. Without a name,
 * `admin` is for the cluster and all its logs, and the others are for the default log.
 */
export type Right = RightKind | `${RightKind}:${string}`;

export const ALL_RIGHTS: readonly Right[] = ["read:*", "append:*", "admin"];

/** What an error says about a text that is no right. */
export const RIGHT_FORMS =
  "a right is one of read, append, admin, inspect, " +
  "or for other logs as in read:orders, read:shop-*";

export function isRight(text: unknown): text is Right {
  if (typeof text !== "string") return false;
  const [kind, logs = "*", ...rest] = text.split(":");
  const isPattern = logs === "*" || isLogName(logs.replace(/\*$/, ""));
  return RIGHTS.some((one) => one === kind) && isPattern && rest.length === 0;
}

/** How an error names what a call needs. */
export function needText(need: RightKind | "any"): string {
  if (need === "any") return "a right";
  return need === "inspect" ? "the right read or inspect" : `the right ${need}`;
}

/** Whether a right of this kind, or of `any` kind, is given for the log with this name. */
export function grants(rights: readonly string[], kind: RightKind | "any", log: string): boolean {
  return rights.some((right) => {
    const [own, logs = own === "admin" ? "*" : DEFAULT_LOG_NAME] = right.split(":");
    const includes = kind === "any" || kind === own || (kind === "inspect" && own === "read");
    if (!includes) return false;
    return logs.endsWith("*") ? log.startsWith(logs.slice(0, -1)) : log === logs;
  });
}
