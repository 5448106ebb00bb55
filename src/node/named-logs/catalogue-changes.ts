import { crc32 } from "node:zlib";
import { assert } from "../../common/assert.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import { MAX_LOGS } from "../../common/limits.ts";
import { deletedLog } from "../../common/log-errors.ts";
import { logAsLastWord } from "../../common/log-hints.ts";
import {
  checkTopicName,
  cipherOf,
  DEFAULT_LOG_NAME,
  isLogId,
  type LogId,
  type NamedLog,
  newLogId,
  newLogToken,
  notAlone,
} from "../../common/log-id.ts";
import {
  partitionName,
  type PartitionName,
  partitionOf,
  partitionsOf,
  type TopicName,
} from "../../common/partition-name.ts";
import { Sequencer } from "../../common/promises.ts";
import { topicOf } from "../../common/topics.ts";
import { requireVersion } from "../../replica/cluster-versions.ts";
import type { Replica } from "../../replica/replica.ts";
import {
  type Catalogue,
  findLog,
  type LogDescriptor,
  NO_DELETIONS,
} from "../../statemachine/catalogue.ts";
import {
  awaitsKeyRouting,
  badCombination,
  type LogSettings,
  settingsProblem,
} from "../../statemachine/settings.ts";
import type { WireIncomingLog } from "../../wire/messages/admin-messages.ts";
import type { LocalLog } from "../local-log.ts";
import type {
  CatalogueApi,
  CatalogueConsistency,
  Creation,
  Extension,
  KnownDeletions,
  Publication,
} from "../node-api.ts";
import { type Beginning, partitionsOfIncoming } from "./incoming-log.ts";
import type { IncomingLogs } from "./incoming-logs.ts";
import { roundRobinLeader } from "./initial-identity.ts";
import { checkFounders, checkIncoming } from "./publication-checks.ts";
import { askForTopic } from "./wanted-topics.ts";

/** A call of `create` that waits for earlier changes to the cluster's list of logs. */
interface WaitingCreation extends Creation {
  readonly name: string;
  readonly changes: Partial<LogSettings>;
  readonly done: PromiseWithResolvers<NamedLog>;
}

/** A log or partition that is about to be created. */
interface NewLog {
  readonly name: PartitionName;
  readonly settings: LogSettings;
  readonly token: string | undefined;
  /** Set if the log begins with the files of a backup. */
  readonly beginning?: Beginning | undefined;
  /** Settles the call of `create` that asked for this log. It is set only for partition 0. */
  readonly done?: PromiseWithResolvers<NamedLog> | undefined;
}

/** Reads and changes the catalogue, through the default log. */
export class CatalogueChanges implements CatalogueApi {
  readonly #defaultLog: LocalLog;
  readonly #incoming: IncomingLogs;
  /** Runs one change at a time, so that each change sees the result of all earlier ones. */
  readonly #turns = new Sequencer();
  /**
   * The waiting calls of `create`. Each has queued a task in `#turns`, but the first task that runs
   * may serve several calls at once.
   */
  readonly #creations: WaitingCreation[] = [];

  constructor(defaultLog: LocalLog, incoming: IncomingLogs) {
    this.#defaultLog = defaultLog;
    this.#incoming = incoming;
  }

  create(name: string, changes: Partial<LogSettings>, options: Creation = {}): Promise<NamedLog> {
    const done = Promise.withResolvers<NamedLog>();
    this.#creations.push({ ...options, name, changes, done });
    void this.#turns.run(() => this.#createWaiting());
    return done.promise;
  }

  publish(log: WireIncomingLog, onlyChecks: boolean): Promise<Publication> {
    const { token } = log;
    const name = checkTopicName(log.name);
    return this.#change(async (replica) => {
      const published = (): Publication => {
        const [found] = partitionsOf(replica.state.catalogue.logs, name);
        const created = found && hasToken(found, token) ? namedOf(found) : undefined;
        return { created, voters: replica.members.present().voters };
      };
      if (published().created !== undefined) return published();

      const partitions = partitionsOfIncoming(log);
      using _files = this.#incoming.hold(partitions);
      const isStaged = !onlyChecks && (await this.#incoming.hasStaged(partitions));
      // Nothing is awaited from here to the entry, so that the members stay those that are checked.
      checkNewName(name, replica);
      checkRoom(replica, partitions.length);
      checkToken(token);
      const { context, nodeId, validation } = this.#defaultLog;
      const { core, leader, members, state } = replica;
      checkIncoming({ ...context, core, leader, state, validation }, log, partitions);
      if (onlyChecks) return published();

      checkFounders(nodeId, members.present().voters, log, isStaged);
      const added = partitions.map(({ files, settings }, at) => {
        const own = partitionName(name, at, partitions.length);
        return { name: own, settings, token, beginning: files?.beginning };
      });
      await this.#add(added, replica);
      return published();
    });
  }

  hasRemoteStore(): boolean {
    return this.#defaultLog.context.remoteStore !== undefined;
  }

  defaultSettings(): LogSettings {
    return this.#defaultLog.context.options.settings;
  }

  check(name: string, changes: Partial<LogSettings>, options: Creation = {}): Promise<LogSettings> {
    const { partitions = 1 } = options;
    return this.#change(async (replica) => this.#settingsOfNew(name, changes, partitions, replica));
  }

  want(name: string, partitions: number): Promise<string | undefined> {
    return askForTopic(this.#defaultLog, this, { name, partitions });
  }

  extend(id: LogId, settings: LogSettings, options: Extension): Promise<void> {
    const { onlyChecks = false, partitions, token } = options;
    return this.#change(async (replica) => {
      const { logs, name } = topicWithId(replica.state.catalogue, id);
      const last = logs[partitions - 1];
      if (last !== undefined && hasToken(last, token)) return;

      if (partitions <= logs.length) {
        throw new LogError(
          "INVALID_ARGUMENT",
          `the number of partitions can only grow, and the log ${name} has ${logs.length}`,
          { hint: "give the number that it should have afterwards" },
        );
      }
      checkRoom(replica, partitions - logs.length);
      checkToken(token);

      const names = partitionNames(name, partitions).slice(logs.length);
      const added = names.map((one) => ({ name: one, settings, token }));
      const { clusterVersion, positions } = replica.state;
      const isDated = clusterVersion >= SINCE_VERSION.addedPartitions;
      const date = isDated ? { addedAtEpoch: positions.lastEpoch } : {};
      if (!onlyChecks) await this.#add(added, replica, date);
    });
  }

  delete(id: LogId): Promise<void> {
    return this.#change(async ({ proposals, state }) => {
      const { logs, name } = topicWithId(state.catalogue, id);
      const control = logs.length > 1 ? "deleteTopic" : "deleteLog";
      const erase = this.#defaultLog.context.remoteStore !== undefined;
      await proposals.appendMaintenance([
        { control, id, ...(erase && { erase }), nameHash: crc32(name) },
      ]);
    });
  }

  deletions(): KnownDeletions {
    const catalogue = this.#defaultLog.recoveredReplica?.state.catalogue;
    const { count, nameHashes } = catalogue?.deletions ?? NO_DELETIONS;
    const since = (topic: TopicName): number => {
      const at = nameHashes.lastIndexOf(crc32(topic));
      return at < 0 ? Number.POSITIVE_INFINITY : nameHashes.length - 1 - at;
    };
    return { count, since };
  }

  /**
   * Raises the cluster version once all earlier calls of `create` have finished. So each log either
   * exists before the upgrade, or is created with the new version.
   */
  upgrade(): Promise<number> {
    return this.#change(({ duties }) => duties.upgrade());
  }

  async list(consistency: CatalogueConsistency): Promise<readonly NamedLog[]> {
    const { reader, state } = this.#defaultLog.replica();
    if (consistency === "linearizable") await reader.gate.pass();
    return state.catalogue.logs.map(namedOf);
  }

  #change<T>(decide: (replica: Replica) => Promise<T>): Promise<T> {
    return this.#turns.run(async () => decide(await this.#confirmedLeader()));
  }

  /**
   * Returns the default log's replica once a majority has confirmed that this node leads. A deposed
   * leader must not even refuse a change, because its catalogue may be stale.
   */
  async #confirmedLeader(): Promise<Replica> {
    const replica = this.#defaultLog.replica();
    const { leader, proposals, reader } = replica;
    if (proposals.open) await reader.gate.pass();
    if (!proposals.open) throw leader.refusal();
    return replica;
  }

  /**
   * Serves as many waiting calls of `create` as can share one Raft entry, so that the nodes open
   * the new logs together.
   */
  async #createWaiting(): Promise<void> {
    let calls = this.#creations.splice(0);
    if (calls.length === 0) return;

    try {
      const replica = await this.#confirmedLeader();
      const planned: NewLog[] = [];
      const later: WaitingCreation[] = [];
      for (const call of calls) {
        if (later.length > 0 || !canShareEntry(planned, call, replica)) later.push(call);
        else planned.push(...this.#plan(call, replica));
      }

      calls = calls.filter((call) => !later.includes(call));
      this.#creations.unshift(...later);
      if (planned.length > 0) await this.#add(planned, replica);
    } catch (thrown) {
      for (const { done } of calls) done.reject(thrown);
    }
  }

  /**
   * Returns the logs, one for each partition, that a call of `create` must add. If the call is
   * invalid, or repeats a call that has succeeded, this method settles it and returns no logs.
   */
  #plan(call: WaitingCreation, replica: Replica): readonly NewLog[] {
    const { changes, done, partitions = 1, token } = call;
    try {
      const name = checkTopicName(call.name);
      const [existing] = partitionsOf(replica.state.catalogue.logs, name);
      if (existing === undefined || !hasToken(existing, token)) {
        const settings = this.#settingsOfNew(name, changes, partitions, replica);
        checkToken(token);
        const shared = token ?? newLogToken(this.#defaultLog.context.random);
        return partitionNames(name, partitions).map((one, at) => {
          return { name: one, settings, token: shared, done: at === 0 ? done : undefined };
        });
      }

      done.resolve(namedOf(existing));
    } catch (thrown) {
      done.reject(thrown);
    }
    return [];
  }

  /** Creates logs with one Raft entry. The voters take turns as the new logs' preferred leader. */
  async #add(
    added: readonly NewLog[],
    { members, proposals, state }: Replica,
    date: Pick<LogDescriptor, "addedAtEpoch"> = {},
  ): Promise<void> {
    const { catalogue, clusterVersion } = state;
    const voters = members.votersWithDisks();
    const logs = added.map(({ beginning, name, settings, token }, at) => {
      const id = newLogId(catalogue.created + at + 1, this.#defaultLog.context.random, token);
      const preferred = roundRobinLeader(catalogue.created + at, voters);
      // Each entry's checksum includes that of the entry before it. `firstChain` is the starting
      // value. It differs for every log, so that one log's entries fail the check in any other log.
      const firstChain = crc32(`balsa log\n${this.#defaultLog.validation.ours().clusterId}\n${id}`);
      const founded = { id, name, voters, preferred, settings, clusterVersion, firstChain };
      return { ...founded, ...beginning, ...date };
    });

    const [log] = logs;
    assert(log !== undefined, "an entry creates at least one log");
    await proposals.appendMaintenance([
      logs.length > 1 ? { control: "createLogs", logs } : { control: "createLog", log },
    ]);

    for (const [at, created] of logs.entries()) added[at]?.done?.resolve(namedOf(created));
  }

  /** @throws LogError if the log cannot be created */
  #settingsOfNew(
    name: string,
    changes: Partial<LogSettings>,
    partitions: number,
    replica: Replica,
  ): LogSettings {
    checkNewName(name, replica);
    if (partitions < 1) {
      throw new LogError("INVALID_ARGUMENT", `a log has at least 1 partition, not ${partitions}`);
    }
    checkRoom(replica, partitions);

    const settings = { ...this.defaultSettings(), ...changes };
    if (settings.keyRouting !== "auto") {
      const { core, leader, state } = replica;
      const context = { ...this.#defaultLog.context, core, leader, state };
      requireVersion(context, SINCE_VERSION.keyRouting, "the setting key.routing");
    }

    const problem =
      settings.remoteStorageEnable && !this.hasRemoteStore()
        ? "this node has no remote storage: set remote.storage.location on every node first"
        : settingsProblem(settings);
    if (problem === undefined) return withFirstRouting(settings, partitions, replica);

    const hint =
      "settings that you do not give come from the nodes' configuration; " +
      "retention.ms=unlimited, key.index=false or remote.storage.enable=false overrides them";
    throw new LogError("INVALID_ARGUMENT", problem, badCombination(settings) && { hint });
  }
}

/**
 * Whether a call of `create` can share the Raft entry that creates the `planned` logs. It cannot if
 * the call's result depends on whether that entry commits. For example, the call may want to create
 * a log with the same name as a planned one, or the planned logs may use up the limit on logs.
 */
function canShareEntry(
  planned: readonly NewLog[],
  { name, partitions = 1 }: WaitingCreation,
  { state }: Replica,
): boolean {
  if (planned.length === 0) return true;
  const hasRoom = state.catalogue.logs.length + planned.length + partitions < MAX_LOGS;
  return hasRoom && planned.every((log) => topicOf(log.name) !== name);
}

/** A new topic has no keys to verify. */
function withFirstRouting(
  settings: LogSettings,
  partitions: number,
  { state }: Replica,
): LogSettings {
  const isChosen = awaitsKeyRouting(settings) && state.clusterVersion >= SINCE_VERSION.keyRouting;
  if (!isChosen && settings.keyRouting !== "hash") return settings;
  return { ...settings, keyRouting: "hash", keyPartitions: partitions };
}

function checkNewName(name: string, { state }: Replica): void {
  const isDefault = checkTopicName(name) === DEFAULT_LOG_NAME;
  if (isDefault || state.catalogue.logs.some((log) => topicOf(log.name) === name)) {
    throw new LogError("LOG_EXISTS", `the log ${name} exists already`, {
      hint: `\`balsa log describe ${logAsLastWord(name)}\` shows it`,
    });
  }
}

function checkToken(token: string | undefined): void {
  if (token !== undefined && !isLogId(`1-${token}`)) {
    throw new LogError("INVALID_ARGUMENT", "the token is not 16 hex digits");
  }
}

function hasToken({ id }: NamedLog, token: string | undefined): boolean {
  return token !== undefined && id.endsWith(`-${token}`);
}

function partitionNames(topic: TopicName, count: number): PartitionName[] {
  return Array.from({ length: count }, (_, partition) => partitionName(topic, partition, count));
}

/** @throws LogError unless `id` belongs to partition 0 of an existing log */
function topicWithId(
  { logs }: Catalogue,
  id: LogId,
): { readonly name: TopicName; readonly logs: readonly NamedLog[] } {
  const first = findLog(logs, id);
  if (first === undefined) throw deletedLog();

  const { partition, topic } = partitionOf(first.name);
  if (partition > 0) throw notAlone(first.name);
  return { name: topic, logs: partitionsOf(logs, topic) };
}

function checkRoom(replica: Replica, added: number): void {
  const present = replica.state.catalogue.logs.length + 1;
  if (present + added > MAX_LOGS) {
    throw new LogError(
      "INVALID_ARGUMENT",
      `a cluster has at most ${MAX_LOGS} logs, the default log and all partitions included; ` +
        `this one has ${present}, and no room for ${added} more`,
      {
        hint:
          "keep many small streams as keys of one log, or delete a log and all its records: " +
          "`balsa log delete NAME`",
      },
    );
  }
}

function namedOf(log: NamedLog): NamedLog {
  return { id: log.id, name: log.name, ...cipherOf(log) };
}
