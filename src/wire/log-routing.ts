// This file defines how a call names its log. An older node ignores fields and metadata that it
// does not know, and would serve its only log. So the calls for a named log go to "twins" of the
// two services, which have the same calls under other service names. An older node refuses them.
import { withReason } from "../common/error-reasons.ts";
import { LogError } from "../common/errors.ts";
import { isLogId, type LogId } from "../common/log-id.ts";
import type { CallName } from "./call-network.ts";
import type { NotInNamedLogAdmin } from "./messages/admin-messages.ts";
import type { NotInNamedLog } from "./messages/log-messages.ts";

/** The metadata key that names the log in a call to a twin service. */
export const LOG_ID_KEY = "balsa-log-id";

const TWINS: ReadonlyMap<string, string> = new Map([
  ["balsa.log.v1.Log", "balsa.log.v1.NamedLog"],
  ["balsa.admin.v1.Admin", "balsa.admin.v1.NamedLogAdmin"],
]);

/** What a call concerns: one log, the logs that its request names, the cluster, or the node. */
type CallScope = "log" | "byName" | "cluster" | "node";

/** If the compiler misses a call about one log here, add the call to its twin service instead. */
const SCOPES: ReadonlyMap<string, CallScope> = new Map(
  Object.entries({
    ResolveLog: "byName",
    ListLogs: "byName",
    CreateLog: "byName",
    AddPartitions: "byName",
    DeleteLog: "byName",
    Upgrade: "cluster",
    ChangeMember: "cluster",
    Diagnostics: "node",
  } satisfies Record<NotInNamedLog | NotInNamedLogAdmin, Exclude<CallScope, "log">>),
);

export function scopeOf(call: string): CallScope {
  return SCOPES.get(call) ?? "log";
}

/** Returns the path of the same call for a named log, or undefined if the call concerns no log. */
export function namedPath(path: string): string | undefined {
  const [, service = "", name = ""] = path.split("/");
  const twin = TWINS.get(service);
  return twin !== undefined && scopeOf(name) === "log" ? `/${twin}/${name}` : undefined;
}

/** Returns the log id in the metadata of a call to a twin service, or an error if it is invalid. */
export function logIdIn(metadata: unknown): LogId | LogError {
  if (isLogId(metadata)) return metadata;
  const fault = metadata === undefined ? "is missing" : "is not the id of a log";
  return new LogError("INVALID_ARGUMENT", `the metadata ${LOG_ID_KEY} ${fault}`, {
    hint: "ResolveLog gives the id for a name; the default log has none, and is served by Log",
  });
}

const NO_QUEUES = "has no queues";
const NO_NAMED_LOGS = "has only the default log";

/** What a node cannot do if it does not know a call that a later release has added. */
const LACKS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ResolveLog: NO_NAMED_LOGS,
    ListLogs: NO_NAMED_LOGS,
    CreateLog: NO_NAMED_LOGS,
    DeleteLog: NO_NAMED_LOGS,
    Work: NO_QUEUES,
    Queues: NO_QUEUES,
    RetryJobs: NO_QUEUES,
    DropJobs: NO_QUEUES,
    DeleteQueue: NO_QUEUES,
    ChangeQueue: "cannot pause or change a queue",
    CheckRepeat: "cannot compare a repeated input",
    DelayLimit: "runs a delayed job at once",
  } satisfies Partial<Record<CallName, string>>),
);

/** Returns the error for a node that does not know a call, if a later release has added it. */
export function nodeTooOld(unknownMethod: string): LogError | undefined {
  const [, service = "", call = ""] = /(balsa\.[\w.]+)\/(\w+)/.exec(unknownMethod) ?? [];
  const isOfTwin = [...TWINS.values()].includes(service);
  const lack = LACKS.get(call) ?? (isOfTwin ? NO_NAMED_LOGS : undefined);
  return lack === undefined ? undefined : earlierNode(lack);
}

/**
 * Returns the error for a call that the node's older version cannot serve.
 * @param lack what that version does not do, such as `has no queues`
 */
export function earlierNode(lack: string): LogError {
  const message = `the node is of an earlier version, which ${lack}`;
  const hint = "upgrade every node, then run `balsa upgrade`, which cannot be undone";
  return withReason("nodeTooOld", new LogError("INVALID_ARGUMENT", message, { hint }));
}
