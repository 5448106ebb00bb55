import { DEFAULT_LOG, type LogId } from "../../../common/log-id.ts";
import { partitionOf } from "../../../common/partition-name.ts";
import { areSameSettings, type LogSettings } from "../../../statemachine/settings.ts";
import type { ProposalQueue } from "../appends/proposals.ts";
import type { Neighbour } from "../holds/consumers.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { remoteStorageProblem } from "./remote-tier.ts";

/**
 * Keeps the settings of a further partition equal to those of partition 0. So one entry changes a
 * whole topic, whichever node fails afterwards.
 */
export class PartitionSettings {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  #firstId: LogId | undefined;
  #isCopying = false;

  constructor(context: ReplicaContext, proposals: ProposalQueue) {
    this.#context = context;
    this.#proposals = proposals;
  }

  /** The settings in this node's copy of partition 0, if this log is a further partition. */
  get wanted(): LogSettings | undefined {
    return this.#first()?.state.settings;
  }

  /** Whether this node's copy of partition 0 has other settings than this log. */
  get differ(): boolean {
    const { wanted } = this;
    return wanted !== undefined && !areSameSettings(wanted, this.#proposals.settings);
  }

  /** On the leader, a message that says why it cannot copy the settings. */
  get obstacle(): string | undefined {
    const { wanted } = this;
    if (wanted === undefined || !this.#proposals.open || !this.differ) return undefined;
    const problem = remoteStorageProblem(this.#context, wanted);
    return problem && `this partition cannot take the settings of its topic: ${problem}`;
  }

  /** On the leader, copies the settings if they differ. The next call repeats a failed copy. */
  follow(): void {
    if (this.#isCopying || !this.#proposals.open || !this.differ) return;
    this.#isCopying = true;
    void this.#copy()
      .catch(this.#context.unexpected)
      .finally(() => {
        this.#isCopying = false;
      });
  }

  async #copy(): Promise<void> {
    const { leader } = this.#context;
    const { term } = leader;
    const first = this.#first();
    // An earlier leader may have copied newer settings than this node has applied. A read that
    // begins and ends in this term cannot be older than those.
    await first?.catchUp();
    const wanted = first?.state.settings;
    if (wanted === undefined || leader.term !== term || !this.differ) return;
    if (this.obstacle === undefined) await this.#proposals.changeSettings(wanted);
  }

  /** Returns partition 0, if this log is a further partition and this node has both open. */
  #first(): Neighbour | undefined {
    const { logRef, neighbour } = this.#context;
    const { partition, topic } = partitionOf(logRef.name);
    if (partition === 0) return undefined;
    if (this.#firstId === undefined) {
      const { logs = [] } = neighbour(DEFAULT_LOG.id)?.state.catalogue ?? {};
      // In a catalogue without this log, the name may belong to an earlier or a later topic.
      if (logs.some(({ id }) => id === logRef.id))
        this.#firstId = [DEFAULT_LOG, ...logs].find(({ name }) => name === topic)?.id;
    }
    return this.#firstId === undefined ? undefined : neighbour(this.#firstId);
  }
}
