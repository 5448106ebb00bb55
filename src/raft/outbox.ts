import { assert } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import type { Effect } from "./effects.ts";
import { type RaftLog, ZERO_INDEX } from "./log.ts";
import type { Message } from "./messages.ts";
import type { HardState } from "./types.ts";
import { WriteTimer } from "./write-timer.ts";

/** A message that waits until the term and vote under which it was made are durable. */
interface HeldMessage {
  readonly needs: HardState;
  readonly to: NodeId;
  readonly message: Message;
}

/** This limit is enough for a few seconds of answers to heartbeats. */
const MAX_HELD_MESSAGES = 64;

/** Whether a message made under `older` may be sent when `newer` is durable. */
function covers(newer: HardState, older: HardState): boolean {
  if (newer.currentTerm !== older.currentTerm) return newer.currentTerm > older.currentTerm;
  return older.votedFor === undefined || newer.votedFor === older.votedFor;
}

/**
 * Collects the effects of a step. No message leaves before the term and vote under which it was
 * made are on disk: it waits here for `hardStatePersisted`, in order (Figure 2: "updated on stable
 * storage before responding to RPCs").
 */
export class Outbox {
  #effects: Effect[] = [];
  readonly #held: HeldMessage[] = [];
  #requested: HardState;
  #durable: HardState;

  constructor(durable: HardState) {
    this.#requested = durable;
    this.#durable = durable;
  }

  get durable(): HardState {
    return this.#durable;
  }

  push(effect: Effect): void {
    this.#effects.push(effect);
  }

  send(to: NodeId, message: Message, under: HardState): void {
    if (this.#held.length === 0 && covers(this.#durable, under)) {
      this.#effects.push({ type: "send", to, message });
    } else this.#hold({ needs: under, to, message });
  }

  /** If the disk hangs, the oldest messages are dropped, as on any unreliable network. */
  #hold(message: HeldMessage): void {
    this.#held.push(message);
    if (this.#held.length > MAX_HELD_MESSAGES) this.#held.shift();
  }

  isDurable(hardState: HardState): boolean {
    return covers(this.#durable, hardState);
  }

  /** Releases every message that waited for `hardState` or an older one. */
  hardStatePersisted(hardState: HardState): void {
    assert(covers(this.#requested, hardState), "only a hard state that was asked for is persisted");
    if (!covers(hardState, this.#durable)) return;
    this.#durable = hardState;
    const firstHeld = this.#held.findIndex(({ needs }) => !covers(hardState, needs));
    const free = firstHeld < 0 ? this.#held.length : firstHeld;
    for (const { to, message } of this.#held.splice(0, free)) {
      this.#effects.push({ type: "send", to, message });
    }
  }

  /** Ends a step. Returns its effects; a changed hard state comes first, as one record. */
  take(hardState: HardState): readonly Effect[] {
    const effects = this.#effects;
    this.#effects = [];
    if (hardState === this.#requested) return effects;
    this.#requested = hardState;
    return [{ type: "persistHardState", hardState }, ...effects];
  }
}

/** What {@link DiskMonitor} observes after every step. */
interface Watched {
  readonly nowMs: number;
  readonly log: RaftLog;
  readonly outbox: Outbox;
  readonly hardState: HardState;
}

/**
 * Tracks the state of this node's own disk. A leader whose disk hangs still sends heartbeats, so
 * only the node itself can notice the problem, by measuring how long its writes take.
 */
export class DiskMonitor {
  /** True while the free space is below the limit. */
  low = false;
  /** True if the disk is low on space, and even its allowance (see `Proposal`) is used up. */
  full = false;
  #synced = ZERO_INDEX;
  #durable: HardState | undefined;
  readonly entries = new WriteTimer();
  readonly hardState = new WriteTimer();
  /** When the disk was last seen to finish the writes of other logs. */
  #busyMs = Number.NEGATIVE_INFINITY;

  observe({ nowMs, log, outbox, hardState }: Watched): void {
    if (log.syncedIndex > this.#synced) this.entries.finished(nowMs);
    this.#synced = log.syncedIndex;
    this.entries.observe(nowMs, log.syncedIndex < log.lastIndex);
    if (outbox.durable !== this.#durable) this.hardState.finished(nowMs);
    this.#durable = outbox.durable;
    this.hardState.observe(nowMs, !outbox.isDurable(hardState));
  }

  /** Restarts the measurement of the time without progress. */
  progressed(nowMs: number): void {
    this.#busyMs = nowMs;
  }

  /**
   * Excludes the last `ms` from the time for which writes count as stalled, because this process
   * was paused or short of CPU time.
   */
  extendTimeout(ms: number): void {
    this.entries.exclude(ms);
    this.hardState.exclude(ms);
    this.#busyMs += ms;
  }

  /** Whether a write has made no progress for longer than `limitMs`. */
  stalled(nowMs: number, limitMs: number): boolean {
    const waitedMs = Math.max(this.entries.waitedMs(nowMs), this.hardState.waitedMs(nowMs));
    return Math.min(waitedMs, nowMs - this.#busyMs) > limitMs;
  }
}
