import type { Topic } from "../topics/topic.ts";
import type { Membership } from "./membership.ts";

/** The number that tells a program when to drop the records that it has collected. */
export class Generation {
  /** The memberships of all partitions. That of the first partition comes first. */
  readonly memberships: Membership[] = [];
  /** Whether a partition was lost since the latest delivery, with uncommitted records. */
  hasLostRecords = false;
  readonly #topic: Topic;
  readonly #commitsItself: boolean;
  #ofLatestDelivery = 0;

  constructor(topic: Topic, commitsItself: boolean) {
    this.#topic = topic;
    this.#commitsItself = commitsItself;
  }

  get current(): number {
    return this.#topic.known.length === 1 ? this.#ofFirstPartition : this.#ofLatestDelivery;
  }

  get #ofFirstPartition(): number {
    return this.memberships[0]?.generation ?? 0;
  }

  /**
   * On a topic, the number changes only between two records. A program then drops what it has
   * collected from all partitions, so the others repeat their uncommitted records too.
   */
  beforeDelivery(): void {
    const { hasLostRecords } = this;
    this.hasLostRecords = false;
    const isNew = this.#topic.known.length > 1 && (hasLostRecords || this.current === 0);
    this.#ofLatestDelivery = isNew
      ? Math.max(this.current, this.#ofFirstPartition) + 1
      : this.current;
    if (!isNew || !hasLostRecords || !this.#commitsItself) return;

    for (const { hasUncommitted, period } of this.memberships) {
      if (period === undefined || period.isConcurrent || !hasUncommitted) continue;
      period.mustRepeat = true;
      period.stopReading();
    }
  }
}
