import type { LogIndex } from "../../../../common/brand.ts";
import type { SegmentStatus } from "../../../../storage/types.ts";
import { sizeText } from "../../../../common/text/event-text.ts";
import { settingsInForce } from "../../settings-in-force.ts";
import type { ReplicaContext } from "../../replica-context.ts";
import { bytesOf, hasRecords, type RetentionDecision } from "../../truncation/retention.ts";

/**
 * A problem is reported once a consumer has kept retention from deleting the same segment for this
 * long. Shorter delays are normal.
 */
const LASTING_HOLD_MS = 10_000;

/** Follows the segments that retention keeps for slow consumers, and measures their records. */
export class HeldSegments {
  readonly #context: ReplicaContext;
  /**
   * Describes the segments that retention keeps only because consumers have not processed their
   * records. `from` is their first index, `sinceMs` the time since which `from` has not changed,
   * and `bytes` their size.
   */
  #held: { readonly from: LogIndex; readonly sinceMs: number; readonly bytes: number } | undefined;
  /** True if the size of the records in each segment is known, or is being measured. */
  #isMeasured = false;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  get areAny(): boolean {
    return this.#held !== undefined;
  }

  forget(): void {
    this.#held = undefined;
  }

  /**
   * A message that reports that retention has been blocked for a long time. Retention is blocked
   * when it must keep segments beyond its size or age limit for slow consumers. Only the leader
   * returns this message.
   */
  get lastingHold(): string | undefined {
    if (this.#held === undefined) return undefined;
    const { bytes, sinceMs } = this.#held;
    const { retentionBytes = 0, retentionKeepUnprocessed } = settingsInForce(this.#context);
    // Tolerate an excess of up to `retention.bytes`. Some excess is normal, because the entries in
    // which queues and groups record their progress make the log larger too.
    if (!retentionKeepUnprocessed && bytes <= retentionBytes) return undefined;
    if (this.#context.clock.nowMs() < sinceMs + LASTING_HOLD_MS) return undefined;
    return `retention keeps ${sizeText(bytes)} beyond its limits for unprocessed records`;
  }

  note({ awaited }: RetentionDecision): void {
    const { clock, fail } = this.#context;
    const from = awaited[0]?.firstIndex;
    const before = this.#held?.from === from ? this.#held : undefined;
    const sinceMs = before?.sinceMs ?? clock.nowMs();
    this.#held = from === undefined ? undefined : { from, sinceMs, bytes: bytesOf(awaited) };

    if (
      from !== undefined &&
      !this.#isMeasured &&
      !settingsInForce(this.#context).retentionKeepUnprocessed
    ) {
      this.#measureSegments().catch(fail);
    }
  }

  /**
   * Measures how many bytes of each segment are records. If that fails, the next retention check
   * tries again.
   */
  async #measureSegments(): Promise<void> {
    const { log, unexpected } = this.#context;
    this.#isMeasured = true;
    for (const { firstIndex } of log.segments()) {
      await log.measureNonData(firstIndex).catch(unexpected);
    }
    this.#isMeasured = log
      .segments()
      .every(({ firstIndex }) => log.nonDataBytes(firstIndex) !== undefined);
  }

  recordBytes(segment: SegmentStatus): number | undefined {
    if (!hasRecords(segment)) return 0;
    const { bytes, firstIndex, lastIndex, nonDataBytes = 0, state } = segment;
    const { compacted, log } = this.#context;
    if (state === "remote" || lastIndex <= compacted.upTo.index) return bytes - nonDataBytes;
    const measured = log.nonDataBytes(firstIndex);
    return measured === undefined ? undefined : bytes - measured;
  }
}
