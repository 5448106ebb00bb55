import type { AppendStreamResponse } from "../../wire/messages/log-messages.ts";

/**
 * Knows where the segments of a log with `segment.records` end. A node never splits a batch, so the
 * producer ends its batches there. A wrong guess only makes a segment shorter.
 */
export class SegmentRoom {
  #limit: number | undefined;
  #baseOffset = 0;
  /** The offset after the newest record that the leader has told of. */
  #knownEnd = 0;

  get isLimited(): boolean {
    return this.#limit !== undefined;
  }

  /** Takes what the leader has added to an answer. */
  told({ opened, segmentBaseOffset = 0, segmentRecords }: AppendStreamResponse): void {
    this.#limit = segmentRecords || undefined;
    this.#baseOffset = segmentBaseOffset;
    if (opened !== null) this.#knownEnd = opened.barrier;
  }

  acknowledged(end: number): void {
    this.#knownEnd = Math.max(this.#knownEnd, end);
  }

  /** Returns how many records fit into the segment that is active after `ahead` more records. */
  after(ahead: number): number {
    if (this.#limit === undefined) return Number.POSITIVE_INFINITY;
    return this.#limit - (Math.max(0, this.#knownEnd + ahead - this.#baseOffset) % this.#limit);
  }
}
