import { LogError } from "../common/errors.ts";
import { deletedLog, unknownLog } from "../common/log-errors.ts";
import {
  checkLogName,
  DEFAULT_LOG_NAME,
  isLogId,
  type LogId,
  type NamedLog,
} from "../common/log-id.ts";
import { deferred } from "../common/promises.ts";
import { nearest } from "../common/nearest.ts";
import { ALL_RIGHTS, grants, needText, type RightKind } from "../runtime/config/rights.ts";
import type { CatalogueConsistency, NodeApi, NodeLogApi } from "../runtime/node-api.ts";
import type {
  CreateLogRequest,
  CreateLogResponse,
  DeleteLogRequest,
} from "../wire/admin-messages.ts";
import type {
  ListLogsRequest,
  ListLogsResponse,
  ResolveLogRequest,
  ResolveLogResponse,
  WireListedLog,
} from "../wire/log-messages.ts";
import { requestedChanges } from "./admin.ts";
import type { ServiceContext } from "./context.ts";
import { readConsistency } from "./read.ts";
import { ownStatus } from "./status.ts";

/** The header in which the guard of a port tells these handlers the rights of their caller. */
export const RIGHTS_KEY = "balsa-rights";

/** What these handlers know of a call. Without rights, the caller has all. */
interface Caller {
  readonly rights?: readonly string[] | undefined;
}

/** @param log absent: the caller must not learn the name */
export function denied(
  need: RightKind | "any",
  log: string | undefined,
  unnamed = "this log",
): LogError {
  const which = log === undefined ? unnamed : `the log ${log}`;
  const example = `${need === "any" ? "read" : need}:${log ?? "NAME"}`;
  return new LogError("PERMISSION_DENIED", `this call needs ${needText(need)} to ${which}`, {
    hint: `the nodes' access file gives it, as in ${example}`,
  });
}

function may({ rights = ALL_RIGHTS }: Caller, need: RightKind | "any", log: string): boolean {
  return grants(rights, need, log);
}

/**
 * The id of the log with this name; absent for the default log. A caller without a right to it
 * does not learn whether it exists.
 */
export async function idOfLog(
  { catalogue }: NodeApi,
  name: string,
  consistency: CatalogueConsistency,
  caller: Caller,
): Promise<LogId | undefined> {
  if (checkLogName(name) === DEFAULT_LOG_NAME) return undefined;
  if (!may(caller, "any", name)) throw denied("any", name);
  const logs = await catalogue.list(consistency);
  const found = logs.find((log) => log.name === name);
  if (found !== undefined) return found.id;
  const known = logs.map((log) => log.name).filter((other) => may(caller, "any", other));
  throw unknownLog(name, nearest(name, [DEFAULT_LOG_NAME, ...known]));
}

/** `ResolveLog`. */
export async function resolveLog(
  { host }: ServiceContext,
  { consistency, name }: ResolveLogRequest,
  _signal: AbortSignal,
  caller: Caller,
): Promise<ResolveLogResponse> {
  return { id: (await idOfLog(host, name, readConsistency(consistency), caller)) ?? "" };
}

/** `ListLogs`. Everybody sees the default log, as everybody gets its status. */
export async function listLogs(
  context: ServiceContext,
  { brief, consistency }: ListLogsRequest,
  _signal: AbortSignal,
  caller: Caller,
): Promise<ListLogsResponse> {
  const all = await context.host.catalogue.list(readConsistency(consistency));
  const shown = all.filter(({ name }) => may(caller, "any", name));
  if (consistency === "CONSISTENCY_LINEARIZABLE") await catchUp(context, shown);
  const logs = [{ id: "", name: DEFAULT_LOG_NAME }, ...shown].map((log) =>
    listed(context, log, brief),
  );
  return { logs, hidden: all.length - shown.length };
}

/** A log without a majority must not keep the others from being listed. */
const CATCH_UP_MS = 300;

/** Waits until this node has what the logs have acknowledged, as far as they can say it. */
async function catchUp(
  { host, scheduler }: ServiceContext,
  logs: readonly NamedLog[],
): Promise<void> {
  const readers = logs.map(({ id }) => openHere(host, id)?.recoveredLog?.reader);
  const asked = readers.map(async (reader) => reader?.offsets("linearizable"));
  const { promise, resolve } = deferred<void>();
  const cancel = scheduler.after(CATCH_UP_MS, resolve);
  await Promise.race([Promise.allSettled(asked), promise]);
  cancel();
}

function listed(context: ServiceContext, { id, name }: NamedLog, brief: boolean): WireListedLog {
  const node = openHere(context.host, id);
  if (node === undefined) return { id, name, status: null, bytes: 0 };
  const status = node.status();
  const bytes = brief ? 0 : bytesOnDisk(node);
  return { id, name, status: ownStatus({ ...context, node }, status, []), bytes };
}

/** The status has only the segments that are not compacted. */
function bytesOnDisk({ recoveredLog }: NodeLogApi): number {
  const local = recoveredLog?.maintenance.retentionStatus((all) =>
    all.filter(({ state }) => state !== "remote"),
  );
  return (local ?? []).reduce(
    (sum, { segment }) => sum + (segment.storedBytes ?? segment.bytes),
    0,
  );
}

function openHere(host: NodeApi, id: string): NodeLogApi | undefined {
  return host.logs().find(({ named }) => (named?.id ?? "") === id);
}

/** `CreateLog`. */
export async function createLog(
  context: ServiceContext,
  request: CreateLogRequest,
  signal: AbortSignal,
  caller: Caller,
): Promise<CreateLogResponse> {
  const { name, settings: changes, token, unlimited } = request;
  if (!may(caller, "admin", checkLogName(name))) throw denied("admin", name);
  const settings = requestedChanges({ changes, unlimited });
  const { id } = await context.host.catalogue.create(name, settings, token || undefined);
  await untilLed(context, id, signal).catch((thrown: unknown) => {
    // The log is created, so no error may say that nothing was done.
    const { code, message } = LogError.from(thrown);
    throw new LogError(code, message, { outcome: "unknown" });
  });
  return { id };
}

/** The pauses double: many logs may be created at once, and the node is busy with them. */
const FIRST_PAUSE_MS = 5;
const LAST_PAUSE_MS = 100;

/** Waits until the new log takes appends, as far as this node knows, or is deleted again. */
async function untilLed(
  { host, scheduler }: ServiceContext,
  id: string,
  signal: AbortSignal,
): Promise<void> {
  let pauseMs = FIRST_PAUSE_MS;
  while (openHere(host, id)?.healthy !== true) {
    signal.throwIfAborted();
    if (!(await host.catalogue.list("local")).some((log) => log.id === id)) return;
    await new Promise<void>((resolve) => scheduler.after(pauseMs, resolve));
    pauseMs = Math.min(2 * pauseMs, LAST_PAUSE_MS);
  }
}

/** `DeleteLog`. */
export async function deleteLog(
  { host }: ServiceContext,
  { id }: DeleteLogRequest,
  _signal: AbortSignal,
  caller: Caller,
): Promise<object> {
  if (id === "") throw new LogError("INVALID_ARGUMENT", "the default log cannot be deleted");
  if (!isLogId(id))
    throw new LogError("INVALID_ARGUMENT", "this is not the id of a log", {
      hint: "ResolveLog gives the id for a name",
    });
  const found = (await host.catalogue.list("linearizable")).find((log) => log.id === id);
  if (found === undefined) throw deletedLog();
  if (!may(caller, "admin", found.name))
    throw denied("admin", may(caller, "any", found.name) ? found.name : undefined);
  await host.catalogue.delete(id);
  return {};
}
