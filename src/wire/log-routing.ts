// This file defines how a call names its log. The calls for a named log go to "twins" of the two
// services, which have the same calls under other service names and demand the log's id. So a call
// that has lost its metadata is refused, and does not reach the default log.
import { LogError } from "../common/errors.ts";
import { isLogId, type LogId } from "../common/log-id.ts";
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
    RelayKafka: "byName",
    CreateLog: "byName",
    AddPartitions: "byName",
    DeleteLog: "byName",
    ReceiveLog: "cluster",
    WriteFile: "cluster",
    PublishLog: "cluster",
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
