import { Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import { DEFAULT_LOG, isDefaultLog, type LogId } from "../../common/log-id.ts";
import { type Problem, problemsOf } from "../../common/problems.ts";
import { BackgroundTask } from "../../replica/background-task.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Replica } from "../../replica/replica.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";
import {
  awaitsKeyRouting,
  type LogSettings,
  looksUpKeys,
  withKeyRouting,
} from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import { type StrayKey, strayInRun } from "./stray-keys.ts";
import type { TopicPartitions } from "./topic-partitions.ts";

/** The bytes that are read at once. Hashing their keys takes a few milliseconds at most. */
const READ_BYTES = 512 << 10;
/** How often the leader looks whether the other partitions have copied its settings. */
const POLL_MS = 100;
const RETRY_MS = 1000;
/** A verification that cannot go on for this long needs an operator. */
const LASTING_MS = 10_000;

/**
 * Runs in partition 0, and gives its topic `key.routing=hash` if no stored key is stray
 * (docs/internals/logs.md#one-home-for-each-key). Each step is stored in the settings, so any later
 * leader can take the next one.
 */
export class KeyVerifier implements Feature {
  /** The stray key that this node has found in its last search of the topic. */
  stray: StrayKey | undefined;
  readonly #context: FeatureContext;
  readonly #replica: Pick<Replica, "proposals" | "settings">;
  readonly #partitions: TopicPartitions;
  readonly #task: BackgroundTask;
  /** Below these offsets, no key is stray while the topic has this many partitions. */
  #searched = { partitions: 0, to: new Map<LogId, Offset>() };
  /** The partition that has not copied the settings yet, and since when the leader waits. */
  #awaited: { readonly name: string; readonly sinceMs: number } | undefined;
  #isStopped = false;

  constructor(
    context: FeatureContext,
    replica: Pick<Replica, "proposals" | "settings">,
    partitions: TopicPartitions,
  ) {
    this.#context = context;
    this.#replica = replica;
    this.#partitions = partitions;
    this.#task = new BackgroundTask(context, { step: () => this.#step(), retryMs: RETRY_MS });
  }

  get isRunning(): boolean {
    return this.#task.isRunning;
  }

  /** On the leader, begins a verification because the owner has asked for `hash`. */
  async request(): Promise<void> {
    const { leader, logRef, state } = this.#context;
    const { proposals, settings } = this.#replica;
    if (!proposals.open) throw leader.refusal();
    settings.check({ keyRouting: "hash" });
    if (isDefaultLog(logRef)) return void (await settings.propose(withKeyRouting("hash", 1)));

    await this.#learnPartitions();
    const { keyRouting, keyVerification } = settings.proposed ?? state.settings ?? {};
    if (keyRouting !== "hash" && keyVerification === undefined) await this.#begin();
    else if (settings.areChanging) await settings.propose({});
  }

  stateChanged(): void {
    this.wake();
  }

  wake(): void {
    if (this.#dueSettings !== undefined) this.#task.wake();
  }

  check(): boolean {
    if (this.#dueSettings === undefined) return false;
    // After a start, the other partitions may get their records later than this one.
    const isReplayed = ({ id }: LogDescriptor) => this.#context.neighbour(id)?.isReplayed === true;
    return this.#canStore || !this.#partitions.all.every(isReplayed);
  }

  problems(): readonly Problem[] {
    if (!this.#canStore || this.#dueSettings === undefined) return [];
    const { failure } = this.#task;
    const { sinceMs = Infinity } = failure ?? this.#awaited ?? {};
    if (this.#context.clock.nowMs() < sinceMs + LASTING_MS) return [];

    const cause = failure?.error.message ?? `${this.#awaited?.name} lacks the topic's settings`;
    return problemsOf({ keysUnverified: `the keys of the topic cannot be verified: ${cause}` });
  }

  stop(): void {
    this.#isStopped = true;
    void this.#task.stop();
  }

  get #canStore(): boolean {
    return this.#context.state.clusterVersion >= SINCE_VERSION.keyRouting;
  }

  /** The topic's settings, if they give this replica something to do. */
  get #dueSettings(): LogSettings | undefined {
    const { logRef, state } = this.#context;
    const { settings } = state;
    if (settings === undefined) return undefined;
    const isOpen = awaitsKeyRouting(settings);
    if (!isOpen && settings.keyRouting !== "hash") return undefined;

    const { all } = this.#partitions;
    if (all[0]?.id !== logRef.id) return undefined;
    // Before the upgrade nothing can be stored, so each node searches for itself. That is repeated
    // at each start, so it must not fetch a whole history from the remote store.
    if (!this.#canStore) {
      const isWorthwhile = all.length > 1 && !settings.remoteStorageEnable;
      return isWorthwhile && this.stray === undefined ? settings : undefined;
    }

    // An append may have raced with the extension of an empty topic.
    const isExtended = settings.keyPartitions !== all.length;
    return this.#replica.proposals.open && (isOpen || isExtended) ? settings : undefined;
  }

  async #step(): Promise<void> {
    if (this.#dueSettings === undefined) return;
    if (!this.#canStore) return this.#search(this.#partitions.all);

    await this.#learnPartitions();
    const settings = this.#dueSettings;
    const partitions = this.#partitions.all;
    if (settings === undefined) return;

    // A partition refuses stray keys from the entry on in which it has copied the verification. So
    // if this node has applied that entry before the search, the search misses none.
    const { keyPartitions, keyRouting, keyVerification } = settings;
    const late = partitions.find(({ id }) => this.#verificationOf(id) !== keyVerification);
    const isOfKafka = keyRouting === "auto" && keyVerification === undefined && this.#isOfKafka;
    if (!isOfKafka) await this.#search(partitions);

    await this.#learnPartitions();
    const { settings: changer } = this.#replica;
    const isOutdated = this.#dueSettings !== settings || changer.areChanging;
    if (isOutdated || this.#partitions.all.length !== partitions.length) {
      return this.#task.pause(POLL_MS);
    }

    if (isOfKafka || this.stray !== undefined) {
      const stays = keyRouting === "auto" && !looksUpKeys(settings);
      await changer.propose(withKeyRouting(stays ? "auto" : "any"));
    } else if (keyVerification === undefined || keyPartitions !== partitions.length) {
      await this.#begin();
    } else if (late === undefined) {
      await changer.propose(withKeyRouting("hash", partitions.length));
    } else {
      const { sinceMs = this.#context.clock.nowMs() } = this.#awaited ?? {};
      this.#awaited = { name: late.name, sinceMs };
      this.#task.pause(POLL_MS);
    }
  }

  /** Proposes the settings that make all partitions refuse stray keys. */
  async #begin(): Promise<void> {
    const keyPartitions = this.#partitions.all.length;
    const keyVerification = this.#context.log.tail.last.index;
    this.#awaited = undefined;
    this.stray = undefined;
    await this.#replica.settings.propose(
      keyPartitions === 1 ? withKeyRouting("hash", 1) : { keyPartitions, keyVerification },
    );
  }

  /**
   * Whether a Kafka client has created the topic. Before version 16, the only sign of that is the
   * setting `compaction.keep.last.record`. A restored topic may be that old too.
   */
  get #isOfKafka(): boolean {
    const [first] = this.#partitions.all;
    if (first?.settings.compactionKeepLastRecord !== true) return false;
    const mayBeOld = first.clusterVersion < SINCE_VERSION.keyRouting || first.origin !== undefined;
    return mayBeOld || first.settings.keyRouting === "any";
  }

  #verificationOf(id: LogId): number | undefined {
    return this.#context.neighbour(id)?.state.settings?.keyVerification;
  }

  async #learnPartitions(): Promise<void> {
    await this.#context.neighbour(DEFAULT_LOG.id)?.catchUp();
    if (this.#partitions.all.length > 0) return;
    throw new LogError("UNAVAILABLE", "this node does not know the partitions of the topic");
  }

  /** Searches this node's committed records, from where the last search has ended. */
  async #search(partitions: readonly LogDescriptor[]): Promise<void> {
    if (this.#searched.partitions !== partitions.length) {
      this.#searched = { partitions: partitions.length, to: new Map() };
    }

    // A partition that cannot be read must not hide a stray key of another one.
    let failure: LogError | undefined;
    for (const partition of partitions.length > 1 ? partitions : []) {
      try {
        const stray = await this.#searchPartition(partition, partitions.length);
        if (stray !== undefined) return void (this.stray = stray);
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
        failure ??= thrown;
      }
    }

    if (failure !== undefined) throw failure;
    this.stray = undefined;
  }

  async #searchPartition(
    { id, name }: LogDescriptor,
    partitions: number,
  ): Promise<StrayKey | undefined> {
    const { keysOf, scheduler } = this.#context;
    const reader = keysOf(id)?.reader;
    if (reader === undefined) throw new LogError("UNAVAILABLE", `${name} is not open on this node`);

    const { to } = this.#searched;
    for (const end = reader.highWatermark; ;) {
      const from = Offset(Math.max(to.get(id) ?? 0, reader.logStartOffset));
      if (from >= end) return undefined;
      if (this.#isStopped || this.#dueSettings === undefined) throw NOT_NEEDED;

      const { run, nextOffset = from } = await reader.read(from, READ_BYTES, "local");
      const stray = strayInRun(run, from, name, partitions);
      if (stray === undefined) to.set(id, nextOffset);
      else if (!(await this.#isTrimmed(id, stray))) return stray;

      // This lets other events run between reads.
      await new Promise<void>((resolve) => scheduler.defer(resolve));
    }
  }

  /** The owner may have trimmed the record just now, at another node. */
  async #isTrimmed(id: LogId, { offset }: StrayKey): Promise<boolean> {
    const { keysOf, neighbour, unexpected } = this.#context;
    if (this.#canStore) await neighbour(id)?.catchUp().catch(unexpected);
    return offset < (keysOf(id)?.reader.logStartOffset ?? 0);
  }
}

const NOT_NEEDED = new LogError("ABORTED", "this node need not verify the keys any more");
