import { listedLogs } from "../../wire/answers/listed-logs.ts";
import { LogError } from "../../common/errors.ts";
import { MAX_LOGS } from "../../common/limits.ts";
import { deletedLog } from "../../common/log-errors.ts";
import { checkTopicName, DEFAULT_LOG, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { partitionsOf } from "../../common/partition-name.ts";
import { randomHex } from "../../common/platform.ts";
import type { WireListedLog } from "../../wire/messages/log-messages.ts";
import type { LogSettings } from "../../common/log-settings.ts";
import { toWireChanges } from "./settings.ts";
import { common, joinedOffsets, sumOf } from "./topic-answers.ts";
import { callCluster, type CallOptions, type ClientContext, logIdOf } from "../connection/calls.ts";
import type { Log } from "../log.ts";

export interface LogOptions {
  /** The `id` of an earlier handle. Calls fail with `LOG_NOT_FOUND` if the name has another id. */
  readonly id?: string | undefined;
}

export interface CreateLogOptions extends CallOptions {
  /**
   * If true and a log with this name exists, that log is returned with its settings unchanged. Any
   * right to the log is enough for that.
   */
  readonly ifNotExists?: boolean | undefined;
  /**
   * The number of partitions. The default is 1. The name `orders` means all of them, and
   * `orders@0`, `orders@1` and so on mean one.
   */
  readonly partitions?: number | undefined;
}

export interface ExtendLogOptions extends LogOptions, CallOptions {
  /** Allows the extension of a log that has records, whose keys then lose their order. */
  readonly confirmMovedKeys?: boolean | undefined;
}

/** Information about a log, according to the node that answered. */
export interface LogInfo {
  /** A name for `client.log`. It is `orders@0` for the first of several partitions. */
  readonly name: string;
  /** The id of the log, or `null` for the default log. */
  readonly id: string | null;
  /** The id of the leader, or `null` if no leader is known. */
  readonly leader: string | null;
  readonly term: number;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** The size of the log's segments on one node. */
  readonly bytes: number;
  /**
   * The place of a corrupt entry that has stopped the log. If this is set, `highWatermark` is not
   * the end of the log.
   */
  readonly corruption?: string;
  /** True if no majority confirms these numbers, so they may be out of date. */
  readonly unconfirmed?: true;
  /**
   * True if the log is not running on the answering node, because the node has closed it or has not
   * opened it yet. In that case, `bytes` is unknown. If `term` is 0, the offsets are unknown too.
   */
  readonly notOpen?: true;
}

/**
 * A topic with several partitions has the sums of their offsets and sizes, and the id of partition
 * 0. Its `term` is 0, and it has a `leader` only if one node leads all partitions.
 */
export interface TopicInfo extends LogInfo {
  readonly partitions?: readonly LogInfo[];
}

/** The logs of a cluster. */
export interface Logs {
  /**
   * Creates a log, and resolves when it accepts appends. Omitted settings come from the nodes'
   * configuration.
   * @throws LogError LOG_EXISTS; INVALID_ARGUMENT for an invalid name or setting, or too many logs
   */
  create(name: string, settings?: Partial<LogSettings>, options?: CreateLogOptions): Promise<Log>;
  /**
   * Adds partitions until the log has `partitions` of them. A key's partition depends on their
   * number, so most keys go to a different partition afterwards.
   * @throws LogError LOG_NOT_FOUND; INVALID_ARGUMENT if the log already has that many or more, or
   *   needs `confirmMovedKeys`
   */
  extend(name: string, partitions: number, options?: ExtendLogOptions): Promise<void>;
  /** Lists the default log and the logs to which the caller has a right, oldest first. */
  list(options?: CallOptions): Promise<readonly LogInfo[]>;
  /** @throws LogError LOG_NOT_FOUND */
  describe(name: string, options?: CallOptions): Promise<TopicInfo>;
  /**
   * Deletes a log with all its partitions, records, groups and producers.
   * @throws LogError LOG_NOT_FOUND
   */
  delete(name: string, options?: LogOptions & CallOptions): Promise<void>;
}

const TOKEN_BYTES = 8;

/** @param cluster the context of the default log, whose leader creates and deletes logs */
export function createLogs(cluster: ClientContext, handleOf: (log: ClientContext) => Log): Logs {
  const list = async (options?: CallOptions): Promise<readonly LogInfo[]> => {
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", brief: false } as const;
    const answer = await callCluster(cluster, "read", "ListLogs", request, options);
    return listedLogs(answer).logs.map(logInfo);
  };

  return {
    async create(name, settings = {}, options = {}) {
      const log = cluster.forLog(name);
      const { changes, unlimited } = toWireChanges(checkedSettings(settings));
      const token = randomHex(cluster.random, TOKEN_BYTES);
      const partitions = checkedPartitions(options.partitions ?? 1);
      const request = {
        name,
        settings: changes,
        unlimited,
        token,
        ...(partitions > 1 && { partitions }),
      };

      // The lookup comes first, because only a caller with the right `admin` may try to create.
      if (options.ifNotExists === true && (await exists(log, options))) return handleOf(log);

      try {
        const created = await callCluster(cluster, "change", "CreateLog", request, options);
        log.binding.resolved({ id: created.id, partitions: created.partitions });
      } catch (thrown) {
        const { code, hint, message } = LogError.from(thrown);
        if (code === "PERMISSION_DENIED" && options.ifNotExists === true) {
          throw new LogError(code, `the log ${name} does not exist; to create it: ${message}`, {
            hint: `create it with the right admin:${name}; afterwards any right to it is enough`,
          });
        }
        if (code !== "LOG_EXISTS") throw thrown;
        // This call did not create the log: the node would have recognized an earlier attempt by
        // its token.
        if (options.ifNotExists !== true) throw new LogError(code, message, { hint });
        await logIdOf(log, options);
      }

      return handleOf(log);
    },
    async extend(name, wanted, options = {}) {
      const partitions = checkedPartitions(wanted);
      const id = await logIdOf(cluster.forLog(checkTopicName(name), idIn(options)), options);
      const token = randomHex(cluster.random, TOKEN_BYTES);
      const refuseReorderedKeys = options.confirmMovedKeys !== true;
      const request = { id, partitions, token, refuseReorderedKeys };
      await callCluster(cluster, "change", "AddPartitions", request, options);
    },
    list,
    async describe(name, options) {
      const log = cluster.forLog(name);
      const id = await logIdOf(log, options);
      const all = await list(options);
      const found = all.find((one) => (one.id ?? DEFAULT_LOG.id) === id);
      if (found === undefined) throw deletedLog(name);

      const partitions = log.binding.meansTopic ? partitionsOf(all, log.binding.topic) : [];
      return partitions.length > 1 ? topicInfo({ ...found, name }, partitions) : { ...found, name };
    },
    async delete(name, options = {}) {
      if (checkTopicName(name) === DEFAULT_LOG_NAME) {
        throw new LogError("INVALID_ARGUMENT", "the default log cannot be deleted", {
          hint:
            "`balsa segments trim --before-offset OFFSET --log default` deletes its older " +
            "records for good",
        });
      }

      const id = await logIdOf(cluster.forLog(name, idIn(options)), options);
      await callCluster(cluster, "change", "DeleteLog", { id }, options).catch((thrown) => {
        // The log existed when this call began, so an earlier attempt or another client deleted it.
        if (LogError.from(thrown).code !== "LOG_NOT_FOUND") throw thrown;
      });
    },
  };
}

function topicInfo({ id, name }: LogInfo, partitions: readonly LogInfo[]): TopicInfo {
  const corrupt = partitions.find(({ corruption }) => corruption !== undefined);
  return {
    name,
    id,
    leader: common(partitions.map(({ leader }) => leader)) ?? null,
    term: 0,
    ...joinedOffsets(partitions),
    bytes: sumOf(partitions, "bytes"),
    ...(corrupt && { corruption: `${corrupt.name}: ${corrupt.corruption}` }),
    ...(partitions.some(({ unconfirmed }) => unconfirmed) && { unconfirmed: true }),
    ...(partitions.some(({ notOpen }) => notOpen) && { notOpen: true }),
    partitions,
  };
}

async function exists(log: ClientContext, options: CallOptions): Promise<boolean> {
  try {
    await logIdOf(log, options);
    return true;
  } catch (thrown) {
    if (LogError.from(thrown).code === "LOG_NOT_FOUND") return false;
    throw thrown;
  }
}

/**
 * Returns the id in the options. Refuses a bare string, which would be ignored and protect nothing.
 */
export function idIn(options: LogOptions | undefined): string | undefined {
  if (typeof options !== "string") return options?.id;
  throw new LogError("INVALID_ARGUMENT", "the options of the log are a string", {
    hint: `write { id: ${JSON.stringify(options)} }`,
  });
}

function checkedPartitions(partitions: number): number {
  if (Number.isInteger(partitions) && partitions >= 1 && partitions < MAX_LOGS) return partitions;
  throw new LogError("INVALID_ARGUMENT", `a log cannot have ${String(partitions)} partitions`, {
    hint: `give a whole number from 1 to ${MAX_LOGS - 1}`,
  });
}

function checkedSettings(settings: Partial<LogSettings>): Partial<LogSettings> {
  const isObject = typeof settings === "object" && settings !== null;
  if (isObject && !("ifNotExists" in settings) && !("partitions" in settings)) return settings;
  throw new LogError("INVALID_ARGUMENT", "the second argument holds the settings of the log", {
    hint: 'as in create("map", { cleanupPolicy: "compact" }, { ifNotExists: true })',
  });
}

export function logInfo({ bytes, id, name, notOpen, status, unconfirmed }: WireListedLog): LogInfo {
  const { highWatermark = 0, leaderId = "", logStartOffset = 0, term = 0 } = status ?? {};
  const corruption = status?.corruption?.stopsLog === true ? status.corruption : undefined;
  return {
    name,
    id: id || null,
    // A node may have won an election in a log with a lost entry, but it can never accept appends.
    leader: corruption?.isLost === true ? null : leaderId || null,
    term,
    logStartOffset,
    highWatermark,
    bytes,
    ...(corruption && { corruption: corruption.what }),
    ...(unconfirmed === true && { unconfirmed }),
    ...(notOpen === true && { notOpen }),
  };
}
