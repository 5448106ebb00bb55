import { LogError } from "../common/errors.ts";
import { deletedLog } from "../common/log-errors.ts";
import { checkLogName, DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { randomHex } from "../common/ports.ts";
import type { WireListedLog } from "../wire/messages/log-messages.ts";
import { type LogSettings, toWireChanges } from "./admin.ts";
import { callCluster, type CallOptions, type ClientContext, logIdOf } from "./calls.ts";
import type { Log } from "./log.ts";

export interface LogOptions {
  /** The `id` of an earlier handle. If the name has another one by now: `LOG_NOT_FOUND`. */
  readonly id?: string | undefined;
}

export interface CreateLogOptions extends CallOptions {
  /** Take the log that has the name already, with the settings that it has. */
  readonly ifNotExists?: boolean | undefined;
}

/** A log, as the node that was asked knows it. */
export interface LogInfo {
  readonly name: string;
  /** `null`: the default log. */
  readonly id: string | null;
  /** `null`: none is known. */
  readonly leader: string | null;
  readonly term: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** Size of its segments on one node. */
  readonly bytes: number;
  /** A corrupt entry has stopped the log: its place. `highWatermark` is then not the log's end. */
  readonly corruption?: string;
  /** The log has no majority that confirms these numbers, so they may be old. */
  readonly unconfirmed?: true;
}

/** The logs of a cluster. */
export interface Logs {
  /**
   * Resolves when the new log takes appends. Settings that are not given are those in the nodes'
   * configuration.
   * @throws LogError LOG_EXISTS; INVALID_ARGUMENT for a name, a setting, or one log too many
   */
  create(name: string, settings?: Partial<LogSettings>, options?: CreateLogOptions): Promise<Log>;
  /** The default log, and those to which the caller has a right, oldest first. */
  list(options?: CallOptions): Promise<readonly LogInfo[]>;
  /** @throws LogError LOG_NOT_FOUND */
  describe(name: string, options?: CallOptions): Promise<LogInfo>;
  /** Deletes a log with its records, groups and producers. @throws LogError LOG_NOT_FOUND */
  delete(name: string, options?: LogOptions & CallOptions): Promise<void>;
}

const TOKEN_BYTES = 8;

/** @param cluster the context of the default log, whose leader creates and deletes logs */
export function createLogs(cluster: ClientContext, handleOf: (log: ClientContext) => Log): Logs {
  const list = async (options?: CallOptions): Promise<readonly LogInfo[]> => {
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: false } as const;
    return (await callCluster(cluster, "read", "ListLogs", request, options)).logs.map(logInfo);
  };
  return {
    async create(name, settings = {}, options = {}) {
      const log = cluster.forLog(name);
      const { changes, unlimited } = toWireChanges(checkedSettings(settings));
      const token = randomHex(cluster.random, TOKEN_BYTES);
      const request = { name, settings: changes, unlimited, token };
      try {
        const { id } = await callCluster(cluster, "change", "CreateLog", request, options);
        log.binding.resolved(id);
      } catch (thrown) {
        const { code, hint, message } = LogError.from(thrown);
        if (code !== "LOG_EXISTS") throw thrown;
        // The node would have recognised the token of an earlier attempt.
        if (options.ifNotExists !== true) throw new LogError(code, message, { hint });
        await logIdOf(log, options);
      }
      return handleOf(log);
    },
    list,
    async describe(name, options) {
      const id = await logIdOf(cluster.forLog(name), options);
      const found = (await list(options)).find((log) => (log.id ?? "") === id);
      if (found !== undefined) return found;
      throw deletedLog(name);
    },
    async delete(name, options = {}) {
      if (checkLogName(name) === DEFAULT_LOG_NAME)
        throw new LogError("INVALID_ARGUMENT", "the default log cannot be deleted", {
          hint: "`balsa segments trim --log default` removes its records",
        });
      const id = await logIdOf(cluster.forLog(name, idIn(options)), options);
      await callCluster(cluster, "change", "DeleteLog", { id }, options).catch((thrown) => {
        // It existed when this call began: an earlier attempt has deleted it, or somebody else.
        if (LogError.from(thrown).code !== "LOG_NOT_FOUND") throw thrown;
      });
    },
  };
}

/** An id in the place of the options would be ignored, and so protect nothing. */
export function idIn(options: LogOptions | undefined): string | undefined {
  if (typeof options !== "string") return options?.id;
  throw new LogError("INVALID_ARGUMENT", "the options of the log are a string", {
    hint: `write { id: ${JSON.stringify(options)} }`,
  });
}

function checkedSettings(settings: Partial<LogSettings>): Partial<LogSettings> {
  if (typeof settings === "object" && settings !== null && !("ifNotExists" in settings))
    return settings;
  throw new LogError("INVALID_ARGUMENT", "the second argument holds the settings of the log", {
    hint: 'as in create("map", { cleanupPolicy: "compact" }, { ifNotExists: true })',
  });
}

export function logInfo({ bytes, id, name, status, unconfirmed }: WireListedLog): LogInfo {
  const { highWatermark = 0, leaderId = "", logStartOffset = 0, term = 0 } = status ?? {};
  const corruption = status?.corruption?.stopsLog === true ? status.corruption : undefined;
  return {
    name,
    id: id || null,
    // A node may have won an election in such a log, but it can never take an append.
    leader: corruption?.isLost === true ? null : leaderId || null,
    term,
    logStartOffset,
    highWatermark,
    bytes,
    ...(corruption && { corruption: corruption.what }),
    ...(unconfirmed === true && { unconfirmed }),
  };
}
