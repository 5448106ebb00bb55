import { assert } from "../../common/assert.ts";
import { type FatalError, LogError } from "../../common/errors.ts";
import { deletedLog } from "../../common/log-errors.ts";
import {
  type CatalogueIds,
  isLogId,
  type LogId,
  type NamedLog,
  sequenceOf,
} from "../../common/log-id.ts";
import { type PartitionName, partitionName } from "../../common/partition-name.ts";
import type { Cancel } from "../../common/platform.ts";
import { within } from "../../common/scope.ts";
import { byCreation, topicOf } from "../../common/topics.ts";
import { NodeMetrics } from "../../replica/observers/metrics/metrics.ts";
import { Tracer } from "../../replica/observers/tracer.ts";
import {
  type Catalogue,
  EMPTY_CATALOGUE,
  findLog,
  hasDeleted,
  isDisplaced,
  type LogDescriptor,
} from "../../statemachine/catalogue.ts";
import { settingsOf } from "../../statemachine/settings.ts";
import { CorruptionError, corruptionIn } from "../../storage/disk/corruption.ts";
import { IoError } from "../../storage/disk/file-system.ts";
import type { Founding, NamedDirectories } from "../../storage/named-directories.ts";
import type { LogChannel } from "../../transport/peer-transport.ts";
import { LocalLog, type LogHost } from "../local-log.ts";
import { asFatal } from "../log-contexts.ts";
import { ClosedLog, canBecomeNonVoter } from "./closed-log.ts";
import type { IncomingLogs } from "./incoming-logs.ts";
import { initialIdentityOf } from "./initial-identity.ts";
import { LogNames } from "./log-names.ts";

/**
 * The number of logs that are opened at a time. Opening them together saves writes and messages,
 * but each needs several open files meanwhile. So a node with a low limit on open files opens
 * fewer.
 */
const OPENED_AT_ONCE = { min: 4, max: 16, filesForEach: 16 };

/**
 * How long newly opened logs wait before they first contact their peers. The wait lets many logs
 * start together, so that their handshakes share network messages. It ends `afterLast` ms after the
 * last log was opened, but at most `afterFirst` ms after the first.
 */
const ANNOUNCE_MS = { afterLast: 250, afterFirst: 5000 };

const NO_ROOM_RETRY_MS = 1000;

/** How long a node that cannot open a log waits to hear whether that log was deleted. */
const VERDICT_TIMEOUT_MS = 5000;
const VERDICT_RETRY_MS = 100;

interface OpenLog {
  readonly log: LocalLog;
  readonly channel: LogChannel;
}

interface CorruptLog {
  readonly log: ClosedLog;
  readonly channel: LogChannel;
  /** Resolves when the corrupt log has closed any files that it had open. */
  readonly filesClosed: Promise<void>;
}

interface LeaderWaiter {
  readonly id: LogId;
  readonly resolve: () => void;
}

/**
 * Manages the named logs of this node. At startup it opens the logs on the disk. Then a single loop
 * creates and deletes logs until they match the catalogue. The loop compares states instead of
 * following events, so it can start from any state. A log whose files are corrupt is closed, and
 * stays so until the next start.
 */
export class NamedLogs {
  /** The paths that were found in `logs/` at startup and that the list of logs does not name. */
  unknownPaths: readonly string[] = [];
  /** True until each log that was on the disk is recovered, or has failed to open. */
  isStarting = true;
  readonly #host: LogHost;
  readonly #defaultLog: LocalLog;
  readonly #directories: NamedDirectories;
  readonly #incoming: IncomingLogs;
  readonly #open = new Map<LogId, OpenLog>();
  readonly #closed = new Map<LogId, CorruptLog>();
  /** The cached result of `all`. It is cleared when a log is opened, closed or deleted. */
  #sorted: readonly LocalLog[] | undefined;
  readonly #names = new LogNames(() => this.#catalogue);
  /**
   * The logs that were closed as corrupt and have stopped writing, but may still have entries in
   * the journal, which is the write-ahead file that all logs of this node share.
   */
  readonly #inJournal = new Set<LogId>();
  /** The catalogue with which the loop began its latest pass. */
  #followed: Catalogue | undefined;
  /** The catalogue with the most deletions among those that other members have reported. */
  #heard: CatalogueIds = EMPTY_CATALOGUE;
  /**
   * The logs that failed to open. Each such log is later deleted, or marked as corrupt on this
   * node, unless the failure halts the node.
   */
  readonly #unopened = new Set<LogId>();
  /** The running pass of the loop, or undefined while the loop is idle. */
  #working: Promise<void> | undefined;
  /** The logs that are open, but have not yet contacted their peers. */
  readonly #unannounced: LocalLog[] = [];
  #firstOpenedMs = 0;
  #cancelAnnouncement: Cancel | undefined;
  #cancelRetry: Cancel | undefined;
  readonly #cancelVerdicts: Cancel[] = [];
  readonly #leaderWaiters = new Set<LeaderWaiter>();
  #isDiskLow = false;
  #started = false;
  #stopped = false;

  constructor(
    host: LogHost,
    defaultLog: LocalLog,
    directories: NamedDirectories,
    incoming: IncomingLogs,
  ) {
    this.#incoming = incoming;
    this.#host = host;
    this.#defaultLog = defaultLog;
    this.#directories = directories;
  }

  /** Returns the open logs in the order of their creation. */
  all(): readonly LocalLog[] {
    return (this.#sorted ??= [...this.#open.values()].map(({ log }) => log).sort(byCreation));
  }

  /**
   * Returns the open logs and those that this node has shut down because their files are corrupt,
   * in the order of their creation.
   */
  withClosed(): readonly (LocalLog | ClosedLog)[] {
    if (this.#closed.size === 0) return this.all();
    return [...this.all(), ...[...this.#closed.values()].map(({ log }) => log)].sort(byCreation);
  }

  find(id: LogId): LocalLog | ClosedLog | undefined {
    return (this.#open.get(id) ?? this.#closed.get(id))?.log;
  }

  /** Returns the partition with this name. A deleted log that had the same name is ignored. */
  named(name: PartitionName): LocalLog | ClosedLog | undefined {
    const id = this.#names.idOf(name);
    return id === undefined ? undefined : this.find(id);
  }

  /** Whether a partition with this name is in the catalogue, or open here. */
  knows(name: PartitionName): boolean {
    const id = this.#names.idOf(name);
    const first = this.#names.idOf(partitionName(topicOf(name), 0));
    // After a start, the catalogue may still list partitions of an earlier topic of this name.
    return id !== undefined && sequenceOf(id) >= sequenceOf(first ?? id);
  }

  /** After a start, the catalogue lacks its newest logs for a while, but they are open here. */
  knowsAllUpTo(sequence: number): boolean {
    const { created } = this.#catalogue;
    if (sequence <= created) return true;
    const newer = this.withClosed().filter(({ id }) => sequenceOf(id) > created);
    return created + newer.length >= sequence;
  }

  /** @throws LogError LOG_NOT_FOUND | UNAVAILABLE | INVALID_ARGUMENT */
  get(id: LogId): LocalLog | ClosedLog {
    if (!isLogId(id)) throw new LogError("INVALID_ARGUMENT", "this is not the id of a log");
    const log = this.find(id);
    if (log !== undefined) return log;
    if (hasDeleted(this.#catalogue, id)) throw deletedLog();
    const { nodeId } = this.#defaultLog;
    const why = this.#isDiskLow ? ", and its disk is nearly full" : "";
    throw new LogError("UNAVAILABLE", `${nodeId} has not opened this log yet${why}`, {
      retryAfterMs: this.#isDiskLow ? undefined : this.#host.budgets.starting.retryAfterMs,
      hint: "try again, or ask another node",
    });
  }

  /** Resolves when this node knows the log's leader and settings, or the log is deleted. */
  async waitForLeader(id: LogId, signal: AbortSignal): Promise<void> {
    if (!this.#lacksLeader(id)) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const waiter = { id, resolve };
    this.#leaderWaiters.add(waiter);
    await within(signal, promise).finally(() => this.#leaderWaiters.delete(waiter));
  }

  /** Opens the logs on the disk. Call it after the default log has been recovered. */
  start(): void {
    this.#started = true;
    this.#work(() => this.#openListed());
  }

  /**
   * Starts the loop if the catalogue has changed. Call it after the default log applies entries.
   */
  catalogueChanged(): void {
    this.#wakeWaiters();
    if (this.#started && this.#working === undefined && this.#followed !== this.#catalogue) {
      this.#work(() => this.#follow());
    }
  }

  /** Handles the catalogue that another member reported in a handshake. */
  catalogueHeard(catalogue: CatalogueIds): void {
    if (deletionsIn(catalogue) > deletionsIn(this.#heard)) this.#heard = catalogue;
    if (this.#listed().some((id) => this.#isDeleted(id))) this.#followAgain();
  }

  diskSpaceChanged(low: boolean): void {
    this.#isDiskLow = low;
    if (low) this.#incoming.diskIsLow();
    for (const log of this.all()) log.recoveredReplica?.diskSpaceChanged(low);
    // Logs that were created while the disk was nearly full can be opened now.
    if (!low) this.#followed = undefined;
    this.catalogueChanged();
  }

  stop(error: LogError): void {
    this.#stopped = true;
    this.#incoming.stop();
    this.#cancelAnnouncement?.();
    this.#cancelRetry?.();
    for (const cancel of this.#cancelVerdicts) cancel();
    for (const log of this.all()) log.stop(error);
  }

  /** Closes all logs. Call `stop` first. */
  async close(): Promise<void> {
    await this.#working;
    await Promise.all(this.all().map((log) => log.close()));
    for (const { filesClosed } of this.#closed.values()) await filesClosed;
    await this.#directories.close();
  }

  #lacksLeader(id: LogId): boolean {
    const replica = this.find(id)?.recoveredReplica;
    // A follower knows the leader before it has the settings, which the next call may need.
    const isReady = replica?.reports.healthy === true && replica.settings.current() !== undefined;
    return !isReady && !hasDeleted(this.#catalogue, id);
  }

  /** @param changed the only log that has changed. If omitted, any log may have changed. */
  #wakeWaiters(changed?: LogId): void {
    for (const { id, resolve } of this.#leaderWaiters) {
      if ((changed === undefined || changed === id) && !this.#lacksLeader(id)) resolve();
    }
  }

  get #catalogue(): Catalogue {
    return this.#defaultLog.recoveredReplica?.state.catalogue ?? EMPTY_CATALOGUE;
  }

  /**
   * Returns whether the log was deleted. The node trusts another member's catalogue only if it
   * cannot wait for the deletion entry: either its disk is too full to receive entries, or it
   * cannot open this log.
   */
  #isDeleted(id: LogId): boolean {
    if (this.#isDisplaced(id)) return false;
    const cannotWait = this.#isDiskLow || this.#unopened.has(id);
    const mayTrust =
      cannotWait && this.#defaultLog.recoveredReplica?.reports.conflict === undefined;
    const known = mayTrust ? [this.#catalogue, this.#heard] : [this.#catalogue];
    return known.some((catalogue) => hasDeleted(catalogue, id) && !isDisplaced(catalogue, id));
  }

  /**
   * Whether the cluster has lost the creation of this log, and has given its number to another one.
   * The disk remembers that, because the catalogue shows it only until the other log is deleted.
   */
  #isDisplaced(id: LogId): boolean {
    const { displaced = [] } = this.#directories.list;
    return displaced.includes(id) || isDisplaced(this.#catalogue, id);
  }

  /** Names a log of this disk whose committed creation the cluster has lost, if there is one. */
  get conflict(): string | undefined {
    const id = this.#listed().find((one) => this.#isDisplaced(one));
    return id && `the cluster has lost the log with the id ${id}: this node may have its last copy`;
  }

  #listed(): readonly LogId[] {
    return [...this.#directories.list.logs.keys()];
  }

  #work(job: () => Promise<void>): void {
    if (this.#stopped) return;
    const failed = (thrown: unknown): void => {
      this.#stopped = true;
      this.#host.fail(thrown);
    };

    this.#working = job()
      .catch(failed)
      .then(() => {
        this.#working = undefined;
        this.catalogueChanged();
      });
  }

  async #openListed(): Promise<void> {
    const { tracer } = this.#defaultLog.context;
    const directories = this.#directories;
    this.unknownPaths = await directories.recover();
    if (!this.#stopped) this.#incoming.start();
    for (const path of this.unknownPaths) tracer.trace("log.unknown", { path });
    for (const note of directories.notes) tracer.trace("log.listRepaired", { note });
    await this.#inTurns(directories.idsOf("ready"), (id) =>
      this.#openLog(id).catch((thrown: unknown) => this.#haltUnlessDeleted(id, asFatal(thrown))),
    );
    this.isStarting = false;
  }

  /**
   * Handles a log that could not be opened. A missing key or an unknown file does not matter if the
   * log was deleted while this node was down. The node halts as soon as a majority confirms that
   * the log exists, or if no answer arrives in time.
   */
  #haltUnlessDeleted(id: LogId, error: FatalError): void {
    if (error.kind !== "config") throw error;

    const { scheduler } = this.#host.deps;
    this.#unopened.add(id);
    this.#open.get(id)?.log.wait(error.message);

    const isUndecided = () => !this.#stopped && !this.#isDeleted(id);
    const halt = (): void => {
      if (isUndecided()) this.#host.fail(error);
    };
    const ask = (): void => {
      if (!isUndecided()) return;
      const { gate } = this.#defaultLog.replica().reader;
      gate.pass().then(halt, () => isUndecided() && scheduler.after(VERDICT_RETRY_MS, ask));
    };

    this.#cancelVerdicts.push(scheduler.after(VERDICT_TIMEOUT_MS, halt));
    ask();
  }

  async #follow(): Promise<void> {
    const catalogue = this.#catalogue;
    const directories = this.#directories;
    this.#followed = catalogue;

    const displaced = this.#listed().filter((id) => this.#isDisplaced(id));
    if (displaced.length > (directories.list.displaced?.length ?? 0)) {
      await directories.markDisplaced(displaced);
    }
    await this.#delete(this.#listed().filter((id) => this.#isDeleted(id)));

    this.#avoidLeadingDefaultLog();
    await this.#detachJournal();
    if (!this.#stopped) await this.#startJournal();
    if (this.#isDiskLow || this.#stopped) return;

    // A stale catalogue may name a log that this disk has deleted. That log must not be recreated.
    const { created, logs: listed } = directories.list;
    const isNew = ({ id }: LogDescriptor): boolean => !listed.has(id) && sequenceOf(id) > created;
    const added = catalogue.logs.filter(isNew).map(({ id }) => id);
    const count = added.length + directories.idsOf("creating").length;
    // Check the space here: just after a start, or if the disk has only just filled up, the monitor
    // has not reported it yet.
    if (count > 0 && !(await directories.hasRoomFor(count))) return this.#followLater();
    await directories.add(added);

    const missing = catalogue.logs.filter(
      ({ id }) => directories.list.logs.get(id) === "creating" && !this.#closed.has(id),
    );
    const byId = new Map(missing.map((log) => [log.id, log]));
    await this.#inTurns([...byId.keys()], async (id) => {
      // Space may run low while the earlier logs are being created. The remaining logs are then
      // skipped, and are created when the disk has room again.
      if (!this.#isDiskLow) {
        await this.#openLog(id, this.#foundingOf(byId.get(id) as LogDescriptor));
      }
    });
  }

  /**
   * Makes this node avoid leading the default log while its copy of any other log is shut down as
   * corrupt. The default log's leader needs to read all logs for an upgrade or a change of members.
   */
  #avoidLeadingDefaultLog(): void {
    if (!canBecomeNonVoter(this.#defaultLog)) return;
    for (const id of this.#closed.keys()) this.#defaultLog.replica().sources.need(id);
  }

  async #detachJournal(): Promise<void> {
    for (const id of this.#inJournal) {
      if (!this.#stopped && (await this.#directories.detachJournal(id))) this.#inJournal.delete(id);
    }
    if (this.#inJournal.size > 0 && !this.#isDiskLow && !this.#stopped) this.#followLater();
  }

  /**
   * Starts the journal, which is the write-ahead file that all logs of this node share. If the disk
   * has no room for it, this is tried again whenever the list of logs is processed, because
   * deleting a log may free the space.
   */
  async #startJournal(): Promise<void> {
    const { isShortLived, random, scheduler } = this.#host.deps;
    const { journalBytes: bytes } = this.#defaultLog.context.options;
    const failed = (thrown: unknown): void => this.#host.fail(thrown);
    const whenNeeded = isShortLived ? () => this.#followAgain() : undefined;
    const options = { random, scheduler, bytes, failed, whenNeeded };
    const hasRoom = await this.#directories.startJournal(options);
    // The monitor reports when a disk is no longer low, but not when it has room for the journal.
    if (!hasRoom && !this.#isDiskLow && !this.#stopped) this.#followLater();
  }

  #followLater(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = this.#host.deps.scheduler.after(NO_ROOM_RETRY_MS, () =>
      this.#followAgain(),
    );
  }

  #followAgain(): void {
    this.#followed = undefined;
    this.catalogueChanged();
  }

  /** Handles an error that an open log cannot survive. */
  #failed(log: LocalLog, thrown: unknown): void {
    const isOpen = this.#open.has(log.id);
    if (isOpen && this.#closeIfCorrupt(log.context.logRef, thrown)) return;
    // If the log is open, the error halts the node. If the log was deleted, or shut down as
    // corrupt, the error is ignored, because work in progress is expected to find the files closed
    // or gone. But a disk failure halts the node even if the log was shut down as corrupt.
    const isOfDisk = thrown instanceof IoError && corruptionIn(thrown) === undefined;
    if (isOpen || (isOfDisk && this.#closed.has(log.id))) {
      this.#host.fail(asFatal(thrown, log.name));
    }
  }

  /**
   * Takes a log out of service on this node, if the error concerns only that log's files. To the
   * other nodes, this looks like a crash of this replica.
   * @returns whether the log is closed afterwards
   */
  #closeIfCorrupt(logRef: NamedLog, thrown: unknown): boolean {
    const { id } = logRef;
    const reason = corruptionIn(thrown);
    if (reason === undefined) return false;
    if (this.#stopped || this.#closed.has(id)) return true;

    const { clock, trace, transport } = this.#host.deps;
    const open = this.#open.get(id);
    const tracer =
      open?.log.context.tracer ?? new Tracer(this.#defaultLog.nodeId, clock, trace, false, logRef);
    const log = new ClosedLog(logRef, this.#defaultLog, tracer, reason);

    this.#open.delete(id);
    this.#sorted = undefined;
    this.#unopened.add(id);
    open?.log.delete(log.unavailable());
    open?.channel.close();

    const channel = transport.openLog(id, log.peerHandler);
    this.#closed.set(id, { log, channel, filesClosed: this.#closeFiles(id, open?.log) });

    tracer.trace("log.closed", { kind: asFatal(thrown).kind, reason });
    return true;
  }

  async #closeFiles(id: LogId, log: LocalLog | undefined): Promise<void> {
    await log?.close().catch(log.context.fail);
    if (!this.#closed.has(id)) return;
    this.#inJournal.add(id);
    this.#followAgain();
  }

  async #delete(ids: readonly LogId[]): Promise<void> {
    await this.#directories.markDeleted(ids);
    if (this.#stopped) return;

    const closing = ids.flatMap((id) => this.#open.get(id) ?? []);
    const closed = ids.flatMap((id) => this.#closed.get(id) ?? []);
    for (const id of ids) {
      this.#open.delete(id);
      this.#sorted = undefined;
      this.#closed.delete(id);
      this.#inJournal.delete(id);
      this.#names.remove(id);
    }

    for (const { channel, log } of [...closing, ...closed]) {
      log.delete(deletedLog(topicOf(log.name)));
      channel.close();
    }
    await Promise.all(closing.map(({ log }) => log.close()));
    for (const { filesClosed } of closed) await filesClosed;

    await this.#directories.removeDeleted();
    for (const { log } of closing) log.context.tracer.trace("log.deleted");
    for (const { log } of closed) log.tracer.trace("log.deleted");
  }

  async #inTurns(ids: readonly LogId[], open: (id: LogId) => Promise<void>): Promise<void> {
    const { starting } = this.#host.budgets;
    for (const id of ids) starting.set(id, true);

    const waiting = ids.values();
    const takeTurns = async (): Promise<void> => {
      for (const id of waiting) {
        if (!this.#stopped) await open(id);
        if (this.#open.get(id)?.log.recoveredReplica === undefined) starting.set(id, false);
      }
    };

    const { filesForEach, max, min } = OPENED_AT_ONCE;
    const { namedLogFiles = Number.POSITIVE_INFINITY } = this.#defaultLog.context.options;
    const length = Math.min(max, Math.max(min, Math.floor(namedLogFiles / filesForEach)));
    await Promise.all(Array.from({ length }, takeTurns));

    this.#announce();
  }

  #announceSoon(log: LocalLog): void {
    const { budgets, clock } = this.#defaultLog.context;
    if (this.#unannounced.push(log) === 1) this.#firstOpenedMs = clock.nowMs();
    const leftMs = budgets.processor.leftOf(ANNOUNCE_MS.afterFirst, this.#firstOpenedMs);
    const waitMs = Math.min(leftMs, ANNOUNCE_MS.afterLast);
    this.#cancelAnnouncement?.();
    this.#cancelAnnouncement = budgets.processor.after(waitMs, () => this.#announce());
  }

  /** Lets the newly opened logs make their first contact (a handshake) with the other nodes. */
  #announce(): void {
    this.#cancelAnnouncement?.();
    for (const { context, validation } of this.#unannounced.splice(0)) {
      if (!context.stopped.aborted) validation.handshakes.start();
    }
  }

  #foundingOf(log: LogDescriptor): Founding {
    const { clusterId } = this.#defaultLog.validation.ours();
    assert(clusterId !== undefined, "logs are created in a cluster");
    return { ...initialIdentityOf(log, clusterId), filesKey: log.origin?.key };
  }

  async #openLog(id: LogId, founding?: Founding): Promise<void> {
    try {
      await this.#openAndStart(id, founding);
    } catch (thrown) {
      const named = this.find(id) ?? findLog(this.#catalogue.logs, id);
      const name = named?.name ?? (await this.#directories.nameOf(id)) ?? id;
      const logRef = this.#names.add({ id, name });
      if (!this.#closeIfCorrupt(logRef, thrown)) throw asFatal(thrown, logRef.name);
    }
  }

  async #openAndStart(id: LogId, founding?: Founding): Promise<void> {
    const { transport } = this.#host.deps;
    const directory = await this.#directories.open(id, founding);
    if (this.#stopped) return directory.close();

    const { cipherId, name, preferred } = directory.log;
    const { cluster } = directory.identity.current;
    const settings = settingsOf(directory.log.settings);
    if (cluster === undefined || typeof settings === "string") {
      throw new CorruptionError(`${directory.path} does not say how its log began`);
    }

    const { members, options } = this.#defaultLog.context;
    const { bootId } = this.#defaultLog.validation.ours();
    let channel: LogChannel | undefined;
    const log: LocalLog = new LocalLog(this.#host, {
      logRef: this.#names.add({ id, name, cipherId }),
      directory,
      registry: new NodeMetrics(),
      options: { ...options, dataDirectory: directory.path, settings, voterAddresses: undefined },
      defaultLog: {
        members,
        bootId,
        link: this.#defaultLog.validation.link,
        starts: this.#defaultLog.validation.starts,
        isReachable: (peer) => this.#defaultLog.validation.handshakes.isReachable(peer),
        keyIds: () => this.#keyIds(),
        clusterVersion: () => this.#defaultLog.recoveredReplica?.state.clusterVersion,
      },
      fail: (thrown) => this.#failed(log, thrown),
      connect(handler) {
        channel = transport.openLog(id, handler);
        return channel;
      },
    });
    assert(channel !== undefined, "a log connects when it is made");

    this.#open.set(id, { log, channel });
    this.#sorted = undefined;
    log.onChange(() => this.#wakeWaiters(id));

    const founders = cluster.voters.map(({ nodeId }) => nodeId).join(", ");
    // The process that created the directory may have ended before it traced the creation.
    const isNew =
      founding !== undefined || (directory.hardState.trusted && directory.held.term === 0);
    if (isNew) log.context.tracer.trace("log.created", { founders });

    log.context.members.joined(cluster, preferred);
    log.wait(`recovering the log ${log.name}`);
    const replica = await log.start();
    replica?.onStateChange(() => this.#wakeWaiters(id));
    if (this.#isDiskLow) replica?.diskSpaceChanged(true);
    if (replica !== undefined) this.#announceSoon(log);
    log.changed();
  }

  /** Returns the keys of the default log, but none while its last key may be an old one. */
  #keyIds(): readonly string[] {
    const replica = this.#defaultLog.recoveredReplica;
    if (replica?.replay.isOver !== true) return [];
    return replica.state.encryptionKeys.map(({ keyId }) => keyId);
  }
}

/**
 * Counts the deleted logs. The count only grows, so it shows which of two catalogues knows of more
 * deletions.
 */
function deletionsIn({ created, logs }: CatalogueIds): number {
  return created - logs.length;
}
