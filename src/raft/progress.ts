import { assert } from "../common/assert.ts";
import type { LogIndex, NodeId } from "../common/brand.ts";
import { larger, next, ZERO_INDEX } from "./log.ts";
import type { AppendEntriesResult } from "./messages.ts";
import type { RaftConfig } from "./types.ts";

/** A leader's view of one follower. */
export interface PeerProgressStatus {
  readonly peer: NodeId;
  /** `snapshot`: it lacks entries from before the leader's log. */
  readonly state: "probe" | "replicate" | "snapshot";
  readonly matchIndex: LogIndex;
  readonly nextIndex: LogIndex;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  readonly lastContactMs: number | undefined;
  /** It counts: it runs on its own disk and has not lost what it had acknowledged. */
  readonly admitted: boolean;
  readonly diskLow: boolean;
}

/** An AppendEntries with frames that was sent; removed when the follower has stored `last`. */
interface Inflight {
  readonly last: LogIndex;
  readonly bytes: number;
  /** It was sent before the follower had answered, so it may never have arrived. */
  readonly isProbe: boolean;
}

/**
 * What a leader knows of one follower, which is in one of three states:
 *
 * - `probe`: it is not known up to where the logs agree. The leader sends one message at a time,
 *   to ask about the entry at `nextIndex - 1`.
 * - `replicate`: it is known. The leader sends entries without waiting for the answers, within the
 *   inflight window.
 * - `snapshot`: the follower lacks entries from before the leader's log, or they are corrupt there.
 *   Only a snapshot helps. Meanwhile heartbeats ask about the entry before the leader's first one,
 *   or about the last one that matched. A match ends the state, whatever led to it.
 *
 * Invariant: matchIndex < nextIndex.
 */
export class Progress {
  lastContactMs: number;
  /** Highest ReadIndex round that the follower has echoed. */
  readRound = 0;
  /** Highest commitIndex sent to it. */
  commitSent = ZERO_INDEX;
  /** Readers wait there for the next commit, by its last answer. */
  readersWait = false;
  #state: PeerProgressStatus["state"] = "probe";
  #matchIndex = ZERO_INDEX;
  /** Highest ReadIndex round that had begun when matchIndex was received. */
  #matchRound = 0;
  #nextIndex: LogIndex;
  #inflight: Inflight[] = [];
  #inflightBytes = 0;
  /** First index of the last `sendEntries`, until `sent` answers it. */
  #sendingFrom: LogIndex | undefined;
  /** First entry that the leader holds. */
  #firstIndex: LogIndex;
  /** From `sendSnapshot` until `snapshotSent` answers it. */
  #transferring = false;
  /** Nothing is sent before the next answer or heartbeat. */
  #paused = false;
  #diskLow = false;
  #bytesSentWhileLow = 0;
  #firstFaulty: LogIndex | undefined;

  constructor(nextIndex: LogIndex, nowMs: number, firstIndex: LogIndex) {
    this.#nextIndex = nextIndex;
    this.#firstIndex = firstIndex;
    this.lastContactMs = nowMs;
  }

  get state(): PeerProgressStatus["state"] {
    return this.#state;
  }

  get matchIndex(): LogIndex {
    return this.#matchIndex;
  }

  get matchRound(): number {
    return this.#matchRound;
  }

  get nextIndex(): LogIndex {
    return this.#nextIndex;
  }

  get inflightMessages(): number {
    return this.#inflight.length;
  }

  get inflightBytes(): number {
    return this.#inflightBytes;
  }

  /** Whether its disk was nearly full when it last answered. */
  get diskLow(): boolean {
    return this.#diskLow;
  }

  /** Bytes of frames sent to it since its disk became nearly full. */
  get bytesSentWhileLow(): number {
    return this.#bytesSentWhileLow;
  }

  /** Its lowest corrupt entry, by its last answer. */
  get firstFaulty(): LogIndex | undefined {
    return this.#firstFaulty;
  }

  /** Records what every answer contains, whether the logs match or not. */
  answered(nowMs: number, { diskLow, readersWait, readRound }: AppendEntriesResult): void {
    this.lastContactMs = nowMs;
    this.readRound = Math.max(this.readRound, readRound);
    this.readersWait = readersWait === true;
    this.#diskLow = diskLow;
    if (!diskLow) this.#bytesSentWhileLow = 0;
  }

  /** The follower has stored all entries up to `matchIndex`, before any round after `round`. */
  matched(matchIndex: LogIndex, round: number): void {
    const advances = matchIndex > this.#matchIndex;
    if (advances) {
      this.#matchIndex = matchIndex;
      this.#matchRound = round;
    }
    if (this.#canReplicate(advances, matchIndex)) this.#startReplicating();
    this.#nextIndex = larger(this.#nextIndex, next(this.#matchIndex));
    while (this.#inflight[0] !== undefined && this.#inflight[0].last <= this.#matchIndex)
      this.#inflightBytes -= this.#inflight.shift()?.bytes ?? 0;
  }

  /** Whether the match shows where the logs agree, and the leader holds the entries after it. */
  #canReplicate(advances: boolean, matchIndex: LogIndex): boolean {
    if (this.#state === "replicate") return false;
    // An earlier match does not help: entries before it may have become corrupt.
    if (this.#state === "snapshot") return next(matchIndex) >= this.#firstIndex;
    if (next(this.#matchIndex) < this.#firstIndex) return false;
    return advances || next(matchIndex) === this.#nextIndex;
  }

  /** Whether a rejection of `prevLogIndex` answers the current question, not an earlier one. */
  isFresh(prevLogIndex: LogIndex): boolean {
    if (this.#state === "snapshot") return false;
    if (this.#state === "probe") return next(prevLogIndex) === this.#nextIndex;
    return prevLogIndex > this.#matchIndex && prevLogIndex < this.#nextIndex;
  }

  /** Asks at `nextIndex` next, but never below the match. Below the leader's log: a snapshot. */
  probeAt(nextIndex: LogIndex): void {
    const from = larger(nextIndex, next(this.#matchIndex));
    if (from < this.#firstIndex) return this.#needSnapshot();
    this.#startProbing(from);
    this.#paused = false;
  }

  /** Bytes that the next message with frames may hold; 0 while the follower has to wait. */
  room(config: RaftConfig): number {
    if (this.#sendingFrom !== undefined || this.#paused) return 0;
    // If the probe was lost, the follower rejects all that follows it. On a slow link, a window of
    // such frames would have to drain before the leader could send them again.
    if (this.#inflight[0]?.isProbe === true) return 0;
    if (this.#inflight.length >= config.maxInflightMessages) return 0;
    const windowBytes = Math.max(0, config.maxInflightBytes - this.#inflightBytes);
    return Math.min(config.maxAppendEntriesBytes, windowBytes);
  }

  sendStarted(): void {
    assert(this.#sendingFrom === undefined, "one sendEntries at a time for each follower");
    this.#sendingFrom = this.#nextIndex;
  }

  /** Frames up to `last` were sent. If there were none, the next heartbeat tries again. */
  sent(last: LogIndex, bytes: number): void {
    const from = this.#sendingFrom;
    this.#sendingFrom = undefined;
    if (this.#diskLow) this.#bytesSentWhileLow += bytes;
    if (from !== this.#nextIndex || this.#state === "snapshot") return;
    this.#paused = this.#state === "probe" || last < from;
    if (last < from) return;
    this.#inflight.push({ last, bytes, isProbe: this.#state === "probe" });
    this.#inflightBytes += bytes;
    if (this.#state === "replicate") this.#nextIndex = next(last);
  }

  /** A heartbeat was sent. It repeats the question of a probe whose frames are in flight. */
  resume(): void {
    if (this.#state === "replicate" || this.#inflight.length === 0) this.#paused = false;
  }

  /** What was in flight is lost. The next heartbeat opens a new stream. */
  streamClosed(): void {
    const lost = this.#state === "replicate" ? next(this.#matchIndex) : this.#nextIndex;
    this.#startProbing(lost);
  }

  /** The follower runs on another disk, or its disk lost entries: earlier answers are void. */
  reset(nextIndex: LogIndex): void {
    this.#matchIndex = ZERO_INDEX;
    this.readRound = 0;
    this.#startProbing(nextIndex);
  }

  /** The follower was removed, and is a member again: nothing is known of it. */
  addedAgain(nextIndex: LogIndex, nowMs: number, firstIndex: LogIndex): void {
    this.#firstIndex = firstIndex;
    this.#firstFaulty = undefined;
    this.#diskLow = false;
    this.lastContactMs = nowMs;
    this.reset(nextIndex);
  }

  /** The leader's log now begins at `firstIndex`. */
  logBegins(firstIndex: LogIndex): void {
    this.#firstIndex = firstIndex;
    if (this.#nextIndex < firstIndex || this.#isCorruptBefore(firstIndex)) this.#needSnapshot();
  }

  /**
   * The follower's lowest corrupt entry is `firstFaulty`. If the leader's log begins after it, only
   * a snapshot can replace it; the next heartbeat requests one.
   */
  corruptFrom(firstFaulty: LogIndex | undefined): void {
    this.#firstFaulty = firstFaulty;
    if (this.#state === "snapshot" || !this.#isCorruptBefore(this.#firstIndex)) return;
    this.#needSnapshot();
    this.#paused = true;
  }

  #isCorruptBefore(firstIndex: LogIndex): boolean {
    return this.#firstFaulty !== undefined && this.#firstFaulty < firstIndex;
  }

  get wantsSnapshot(): boolean {
    return this.#state === "snapshot" && !this.#transferring && !this.#paused;
  }

  snapshotStarted(): void {
    assert(!this.#transferring, "one transfer at a time for each follower");
    this.#transferring = true;
  }

  /**
   * A transfer delivered everything up to `last`, or failed. Whether the follower has installed it
   * is shown by its answer to the next heartbeat.
   */
  snapshotSent(last: LogIndex | undefined): void {
    this.#transferring = false;
    if (this.#state !== "snapshot") return;
    this.#paused = true;
    if (last === undefined || next(last) < this.#firstIndex) return;
    this.#startProbing(next(larger(last, this.#matchIndex)));
  }

  #startProbing(nextIndex: LogIndex): void {
    this.#state = "probe";
    this.#nextIndex = larger(nextIndex, this.#firstIndex);
    this.#paused = true;
    this.#clearInflight();
  }

  #needSnapshot(): void {
    if (this.#state !== "snapshot") this.#paused = false;
    this.#state = "snapshot";
    this.#nextIndex = larger(this.#firstIndex, next(this.#matchIndex));
    this.#clearInflight();
  }

  /** The frames of the probe stay in flight. If they were lost, the next heartbeat is rejected. */
  #startReplicating(): void {
    const probe = this.#nextIndex <= next(this.#matchIndex) ? this.#inflight.at(-1) : undefined;
    if (probe === undefined) this.#clearInflight();
    this.#state = "replicate";
    this.#paused = false;
    this.#nextIndex = next(larger(this.#matchIndex, probe?.last ?? ZERO_INDEX));
  }

  #clearInflight(): void {
    this.#inflight = [];
    this.#inflightBytes = 0;
  }
}
