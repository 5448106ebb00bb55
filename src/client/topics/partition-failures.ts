// This file decides whether the failure of one partition ends a call that covers a whole topic.
//
// | the cause of the failure                  | while another partition works | if all fail |
// |-------------------------------------------|-------------------------------|-------------|
// | the call, the program, or a closed client | ends                          | ends        |
// | the partition's data (`CORRUPT`)          | goes on                       | ends        |
// | an outage                                 | goes on                       | as on a log |
//
// `common/error-causes.ts` has the cause of each error code. Without retries, every failure ends.
import { sparesOtherPartitions } from "../../common/error-causes.ts";
import { LogError } from "../../common/errors.ts";
import { sleep } from "../../common/scope.ts";
import type { ClientContext } from "../connection/calls.ts";
import { isTransient } from "../connection/retries.ts";

/** The pause before a partition that has failed is tried again. */
const RETRY_MS = 1000;

/** Whether a failure says nothing about the other partitions, so that they can go on. */
export function staysInPartition(
  { closing, policy }: ClientContext,
  thrown: unknown,
): thrown is LogError {
  const mayRetry = policy.enabled && !closing.aborted;
  return mayRetry && thrown instanceof LogError && sparesOtherPartitions(thrown);
}

/** The failing partitions of one reader or worker. */
export class PartitionFailures {
  readonly #topic: ClientContext;
  readonly #waitsOutOutages: boolean;
  /** The partitions whose last failure would have ended the call on a log of their own. */
  readonly #failing = new Set<number>();

  /**
   * @param topic the context of the name that the caller has given
   * @param waitsOutOutages whether the call outlasts an outage of a log with one partition
   */
  constructor(topic: ClientContext, { waitsOutOutages = false } = {}) {
    this.#topic = topic;
    this.#waitsOutOutages = waitsOutOutages;
  }

  /** Records that a node has served the partition. */
  served(partition: number): void {
    this.#failing.delete(partition);
  }

  has(partition: number): boolean {
    return this.#failing.has(partition);
  }

  /** Records a failure, and returns whether the call goes on and tries the partition again. */
  outlasts(partition: number, thrown: unknown): thrown is LogError {
    if (!staysInPartition(this.#topic, thrown)) return false;

    if (this.#waitsOutOutages && isTransient(thrown)) this.#failing.delete(partition);
    else this.#failing.add(partition);
    return this.#failing.size < this.#topic.binding.partitions;
  }

  /** Waits until it is time to try a partition again, or until `signal` aborts. Never rejects. */
  async pause(signal: AbortSignal): Promise<void> {
    await sleep(this.#topic.scheduler, RETRY_MS, signal).catch(() => undefined);
  }
}
