import type { NodeId } from "../../common/brand.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { bytesOf, hasRecords } from "../../runtime/replica/maintenance/retention.ts";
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
    const maintenance = host.node?.defaultLog.recoveredReplica?.maintenance;
    const segments = maintenance?.retentionStatus().map(({ segment }) => segment) ?? [];
    // A restarted node traces older trims again.
    if (segments.length === 0 || this.#trimmedTo.has(logStartOffset)) return;
    this.#trimmedTo.add(logStartOffset);
    const settings = maintenance?.settings();
    const { retentionBytes, retentionMs } = settings ?? {};
    // A compaction may have made the log smaller since the leader decided.
    if (settings !== undefined && compacts(settings) && retentionBytes !== undefined) return;
    const seen = [...this.#settingsAt(timeMs), { retentionBytes, retentionMs }];
    const [oldest] = segments;
    // Segments in the remote store leave the list at once, but local segments only when their files
    // are deleted.
    const isGone = (oldest?.baseOffset ?? 0) >= logStartOffset;
    const last = isGone ? -1 : segments.findIndex(({ nextOffset }) => nextOffset >= logStartOffset);
    this.#trims.push({
      nodeId: host.nodeId,
      timeMs,
      logStartOffset,
      bytesKept: bytesOf(segments.slice(last + 1)),
      newestGone: segments[last]?.lastTimestamp,
      wallMs: this.#simulation.time.clock(() => this.#latestSkewMs).wallMs(),
      blackout: this.#blackout,
      retentionBytes: least(seen.map((settings) => settings.retentionBytes)),
      retentionMs: least(seen.map((settings) => settings.retentionMs)),
    });
  }

  /** Returns the settings that were in force shortly before `timeMs`. */
  #settingsAt(timeMs: number): readonly PastSettings[] {
    const from = timeMs - SETTINGS_COUNT_MS;
    const first = this.#settings.findLastIndex((seen) => seen.timeMs < from);
    return this.#settings.slice(Math.max(0, first));
  }

  #sizeOf(host: SimHost): readonly LogSize[] {
    const { nodeId, node } = host;
    const settings = node?.defaultLog.recoveredReplica?.maintenance.settings();
    if (node === undefined || settings === undefined) return [];
    const statuses = node.defaultLog.replica().maintenance.retentionStatus();
    // A segment without records is deleted together with the next segment that has records.
    const end = statuses.findIndex(({ segment }) => hasRecords(segment)) + 1;
    const oldest = statuses.slice(0, end);
    // Nodes compact into different files, and the policy applies to those of the leader.
    const judged = isLeader(host) || !compacts(settings);
    const mayGo = judged && oldest.at(-1)?.reason !== "active";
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
