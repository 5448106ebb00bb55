import type { NodeId } from "../../common/brand.ts";
import type { Clock } from "../../common/ports.ts";

/** A node that loses less than this share of its time to delays can take more work. */
const CALM_SHARE = 0.1;
/** Routine handshakes renew a report more often, so an older one is from a node that is away. */
const REPORT_LASTS_MS = 30_000;

/** What the other nodes report of their own delays (docs/internals/raft.md#a-slow-processor). */
export class PeerDelays {
  readonly #clock: Clock;
  readonly #reports = new Map<NodeId, { readonly atMs: number; readonly lostShare: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param lostPercent undefined if the peer runs an earlier release, which reports nothing */
  heard(peer: NodeId, lostPercent: number | undefined): void {
    if (lostPercent === undefined) this.#reports.delete(peer);
    else this.#reports.set(peer, { atMs: this.#clock.nowMs(), lostShare: lostPercent / 100 });
  }

  isLate(peer: NodeId): boolean {
    return runsLate(this.lostShare(peer) ?? 0);
  }

  /**
   * Returns those of `voters` that can take work from a node that is short of processor time. If
   * one of them runs late too, the load is the likely cause, and moving it would only add work.
   */
  relievers(voters: readonly NodeId[]): readonly NodeId[] {
    if (voters.some((voter) => this.isLate(voter))) return [];
    return voters.filter((voter) => this.lostShare(voter) !== undefined);
  }

  /** Returns the share of its time that the peer loses, if it has reported that lately. */
  lostShare(peer: NodeId): number | undefined {
    const { atMs = Number.NEGATIVE_INFINITY, lostShare } = this.#reports.get(peer) ?? {};
    return this.#clock.nowMs() - atMs < REPORT_LASTS_MS ? lostShare : undefined;
  }
}

/** Whether a node with this share of lost time should put off work that can wait. */
export function runsLate(lostShare: number): boolean {
  return lostShare >= CALM_SHARE;
}
