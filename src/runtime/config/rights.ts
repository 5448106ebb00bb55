import { DEFAULT_LOG_NAME, isLogName } from "../../common/log-id.ts";

/** What a client may be allowed. `append` does not include `read`, and `admin` neither. */
export const RIGHTS = ["read", "append", "admin"] as const;

export type RightKind = (typeof RIGHTS)[number];

/**
 * `read:orders` is for one log, `read:shop-*` for those whose name begins so. Without a name,
 * `read` and `append` are for the default log, and `admin` is for the cluster and all its logs.
 */
export type Right = RightKind | `${RightKind}:${string}`;

export const ALL_RIGHTS: readonly Right[] = ["read:*", "append:*", "admin"];

/** What an error says about a text that is no right. */
export const RIGHT_FORMS =
  "a right is one of read, append, admin, or for other logs as in read:orders, read:shop-*";

export function isRight(text: unknown): text is Right {
  if (typeof text !== "string") return false;
  const [kind, logs = "*", ...rest] = text.split(":");
  const isPattern = logs === "*" || isLogName(logs.replace(/\*$/, ""));
  return RIGHTS.some((one) => one === kind) && isPattern && rest.length === 0;
}

/** Whether one of the rights is of this kind, or of `any`, and covers the log with this name. */
export function grants(rights: readonly string[], kind: RightKind | "any", log: string): boolean {
  return rights.some((right) => {
    const [own, logs = own === "admin" ? "*" : DEFAULT_LOG_NAME] = right.split(":");
    if (kind !== "any" && kind !== own) return false;
    return logs.endsWith("*") ? log.startsWith(logs.slice(0, -1)) : log === logs;
  });
}
