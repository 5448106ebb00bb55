import type { NodeId } from "../../common/brand.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { bytesOf, hasRecords } from "../../runtime/replica/maintenance/retention.ts";
import { isGroup } from "../../statemachine/cursors.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { compacts } from "../../statemachine/settings.ts";
import type { EarlyDeletion, LogSize, RunRecord, TrimOrder, TrimSeen } from "./history.ts";
import { isLeader, type SimHost } from "../cluster/host.ts";
import { TOMBSTONES_STAY_MS } from "../options.ts";
import type { Watcher, Simulation } from "../cluster/simulation.ts";

/** Settings that were replaced less than this long ago may still have caused a trim. */
const SETTINGS_COUNT_MS = 10_000;
/** Segments that should be deleted are deleted within this time after the faults. */
const SETTLE_MS = 20_000;

/** A node that has run for longer than this has heard from a leader, if there was one. */
const HEARS_A_LEADER_MS = 5000;

interface PastSettings {
  readonly timeMs: number;
  readonly retentionBytes: number | undefined;
  readonly retentionMs: number | undefined;
}

/** Records trims and log sizes for the retention check. */
export class RetentionWatch implements Watcher {
  readonly #trims: TrimSeen[] = [];
  readonly #early: EarlyDeletion[] = [];
  readonly #simulation: Simulation;
  readonly #settings: PastSettings[] = [];
  /** The offsets of the trims seen so far. */
  readonly #trimmedTo = new Set<number>();
  #blackout = false;
  #latestSkewMs = Number.NEGATIVE_INFINITY;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    if (simulation.remoteStore !== undefined)
      simulation.remoteStore.deleting = (nodeId, object) => this.#deleting(nodeId, object);
  }

  ending(host: SimHost): void {
    const { running, time } = this.#simulation;
    const others = running.filter((other) => other !== host);
    // A process that has just started may not know the time from a leader yet.
    const knowsTime = others.some(
      ({ process }) => time.nowMs - process.startedMs > HEARS_A_LEADER_MS,
    );
    if (!knowsTime) this.#blackout = true;
  }

  traced(event: TraceEvent, host: SimHost): void {
    for (const { wallSkewMs } of this.#simulation.hosts)
      if (wallSkewMs > this.#latestSkewMs) this.#latestSkewMs = wallSkewMs;
    if (event.event === "settings.applied") this.#settingsSeen(event);
    if (event.event === "log.trimmed") this.#trimmed(event, host);
  }

  /** Waits until the nodes have applied the retention policy; returns the sizes of their logs. */
  async settle(): Promise<readonly LogSize[]> {
    const simulation = this.#simulation;
    // Two kinds of nodes are left out: one with a corrupt file deletes nothing until it is
    // repaired, and a removed one receives no trims.
    const { members, running } = simulation;
    const intact = running.filter((host) => !host.disk.corrupt && members.includes(host));
    const sizes = () => intact.flatMap((host) => this.#sizeOf(host));
    await simulation.runUntil(() => sizes().every(isSettled), SETTLE_MS);
    return sizes();
  }

  /**
   * Returns the input of the retention check.
   * @param orders The trims that an operator requested.
   */
  record(orders: readonly TrimOrder[], sizes: readonly LogSize[]): RunRecord["retention"] {
    const { deleteRetentionMs } = this.#simulation.options.settings ?? {};
    return {
      orders,
      trims: this.#trims,
      sizes,
      early: this.#early,
      deletionsStay: deleteRetentionMs === TOMBSTONES_STAY_MS,
      keepsLastRecord: this.#simulation.running.some(
        ({ node }) =>
          node?.defaultLog.recoveredReplica?.settings.current()?.compactionKeepLastRecord,
      ),
    };
  }

  #deleting(nodeId: NodeId, object: string): void {
    const { hosts, time } = this.#simulation;
    const node = hosts.find((host) => host.nodeId === nodeId)?.node;
    const segments = node?.defaultLog.recoveredReplica?.maintenance.retentionStatus() ?? [];
    const isNamed = segments.some((one) => one.object === object);
    if (isNamed) this.#early.push({ nodeId, timeMs: time.nowMs, object });
  }

  #settingsSeen({ time: timeMs, facts }: TraceEvent): void {
    const { retentionBytes, retentionMs } = facts;
    this.#settings.push({
      timeMs,
      retentionBytes: typeof retentionBytes === "number" ? retentionBytes : undefined,
      retentionMs: typeof retentionMs === "number" ? retentionMs : undefined,
    });
  }

  #trimmed({ time: timeMs, facts }: TraceEvent, host: SimHost): void {
    const logStartOffset = Number(facts["logStartOffset"]);
    const replica = host.node?.defaultLog.recoveredReplica;
    const segments = replica?.maintenance.retentionStatus().map(({ segment }) => segment) ?? [];
    // A restarted node traces older trims again.
    if (segments.length === 0 || this.#trimmedTo.has(logStartOffset)) return;
    const unprocessed = this.#oldestUnprocessed(host, Math.max(0, ...this.#trimmedTo));
    this.#trimmedTo.add(logStartOffset);
    const settings = replica?.settings.current();
    const { retentionBytes, retentionMs } = settings ?? {};
    const isCompacted = settings !== undefined && compacts(settings);
    // A compaction may have made the log smaller since the leader decided.
    const isProcessed = logStartOffset <= (unprocessed ?? logStartOffset);
    if (isCompacted && retentionBytes !== undefined && isProcessed) return;
    const seen = [...this.#settingsAt(timeMs), { retentionBytes, retentionMs }];
    const [oldest] = segments;
    // Segments in the remote store leave the list at once, but local segments only when their files
    // are deleted.
    const isGone = (oldest?.baseOffset ?? 0) >= logStartOffset;
    const last = isGone ? -1 : segments.findIndex(({ nextOffset }) => nextOffset >= logStartOffset);
    // Compaction may have merged expired records and newer ones into one file. The new log start
    // then lies inside that file.
    const isMerged = isCompacted && (segments[last]?.nextOffset ?? 0) > logStartOffset;
    this.#trims.push({
      nodeId: host.nodeId,
      timeMs,
      logStartOffset,
      bytesKept: bytesOf(segments.slice(last + 1)),
      newestGone: segments[isMerged ? last - 1 : last]?.lastTimestamp,
      wallMs: this.#simulation.time.clock(() => this.#latestSkewMs).wallMs(),
      blackout: this.#blackout,
      unprocessed,
      retentionBytes: least(seen.map((settings) => settings.retentionBytes)),
      retentionMs: least(seen.map((settings) => settings.retentionMs)),
    });
  }

  /**
   * Returns the offset of the default log's oldest record, from `start` on, that a consumer has not
   * processed. It reads the consumers' positions from the most up-to-date replica of each log.
   * Returns undefined if `host` is not the leader. When a follower deletes records, the leader that
   * ordered the deletion may already have crashed, and it may have been the only node that had
   * applied the latest positions.
   */
  #oldestUnprocessed(host: SimHost, start: number): number | undefined {
    const { proposals, state: own } = host.node?.find(DEFAULT_LOG.id)?.recoveredReplica ?? {};
    if (proposals?.open !== true || own?.settings?.retentionKeepUnprocessed !== true)
      return undefined;
    const offsets = [DEFAULT_LOG, ...own.catalogue.logs].flatMap(({ id }) => {
      const [newest] = this.#simulation.running
        .flatMap(({ node }) => node?.find(id)?.recoveredReplica?.state ?? [])
        .toSorted((a, b) => b.appliedIndex - a.appliedIndex);
      return newest === undefined ? [] : unprocessedOffsets(id, newest, start);
    });
    return least(offsets);
  }

  /** Returns the settings that were in force shortly before `timeMs`. */
  #settingsAt(timeMs: number): readonly PastSettings[] {
    const from = timeMs - SETTINGS_COUNT_MS;
    const first = this.#settings.findLastIndex((seen) => seen.timeMs < from);
    return this.#settings.slice(Math.max(0, first));
  }

  /**
   * Whether the leader keeps the oldest records because consumers have not processed them. A
   * follower then has to keep them too, although its own status may call them expired, because it
   * judges by its own clock. Seed 63100161 of the fault mix `everything` shows this.
   */
  #awaitsConsumers(): boolean {
    const replica = this.#simulation.running.find(isLeader)?.node?.defaultLog.recoveredReplica;
    const oldest = replica?.maintenance
      .retentionStatus()
      .find(({ segment }) => hasRecords(segment));
    return oldest?.reason === "unprocessed";
  }

  #sizeOf(host: SimHost): readonly LogSize[] {
    const { nodeId, node } = host;
    const settings = node?.defaultLog.recoveredReplica?.settings.current();
    if (node === undefined || settings === undefined) return [];
    const statuses = node.defaultLog.replica().maintenance.retentionStatus();
    // A segment without records is deleted together with the next segment that has records.
    const end = statuses.findIndex(({ segment }) => hasRecords(segment)) + 1;
    const oldest = statuses.slice(0, end);
    // Nodes compact into different files, and the policy applies to those of the leader.
    const judged = isLeader(host) || !compacts(settings);
    const why = oldest.at(-1)?.reason;
    const mayGo = judged && why !== "active" && why !== "unprocessed" && !this.#awaitsConsumers();
    const { retentionBytes, minCleanableDirtyRatio } = settings;
    const clean = minCleanableDirtyRatio > 0;
    const waiting = statuses.filter(({ reason }) => reason === "waits for compaction").length;
    return [
      {
        nodeId,
        timeMs: this.#simulation.time.nowMs,
        retentionBytes,
        bytes: bytesOf(statuses.map(({ segment }) => segment)),
        oldestBytes: mayGo ? bytesOf(oldest.map(({ segment }) => segment)) : 0,
        waiting: clean ? 0 : waiting,
      },
    ];
  }
}

/**
 * Returns the offsets of the default log that consumers still need. It covers the groups and queues
 * whose state is stored in the log `id`.
 */
function unprocessedOffsets(id: LogId, { cursors, queues }: LogState, start: number): number[] {
  const reads = (source = id): boolean => source === DEFAULT_LOG.id;
  const groups = cursors.all().filter((cursor) => isGroup(cursor) && reads(cursor.source));
  const reading = queues.all().filter(({ definition }) => reads(definition.source));
  const open = reading.flatMap(({ jobs }) => [...jobs.values()].map(({ offset }) => offset));
  const positions = [...groups, ...reading].map(({ next }) => Math.max(start, next));
  return [...positions, ...open.filter((offset) => offset >= start)];
}

function isSettled({ bytes, oldestBytes, retentionBytes, waiting }: LogSize): boolean {
  const enough = retentionBytes ?? Number.POSITIVE_INFINITY;
  return waiting === 0 && (oldestBytes === 0 || bytes - oldestBytes < enough);
}

function least(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce(
    (low, value) => (low === undefined || (value ?? low) < low ? value : low),
    undefined,
  );
}
