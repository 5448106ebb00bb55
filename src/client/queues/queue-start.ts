// This file finds the offsets at which a new queue begins. `from` only concerns the partitions that
// exist when the queue is created, which is the moment at which it gets its state for partition 0.
import type { ClientContext } from "../connection/calls.ts";
import { dependsOnEnd, EarlyStart, holdUntilPartitionsKnown } from "../reading/early-start.ts";
import { type SearchOptions, startOffset } from "../reading/positions.ts";
import type { From } from "../reading/read-options.ts";
import { Topic } from "../topics/topic.ts";

/** Whether `from` can only mean a position in one partition. */
export function needsOnePartition(from: From): boolean {
  return typeof from === "object" && ("offset" in from || "last" in from);
}

/** The offsets for one call of `work`. */
export class QueueStart {
  readonly #source: ClientContext;
  readonly #from: From;
  /** For a start that depends on the end, the search in each partition until it is taken. */
  readonly #searches = new Map<ClientContext, EarlyStart<number>>();
  /** The offsets that were found. A second search would skip the jobs that have come since. */
  readonly #found = new Map<ClientContext, number>();
  /** The partitions that the searches cover. */
  readonly #searched = Promise.withResolvers<readonly ClientContext[]>();

  constructor(source: ClientContext, from: From) {
    this.#source = source;
    this.#from = from;
    if (!dependsOnEnd(from)) return;

    const known = Promise.allSettled([this.#searched.promise]).then(() => undefined);
    if (source.binding.meansTopic) holdUntilPartitionsKnown(source, known);
    this.#searches.set(source, new EarlyStart(source, (search) => this.#searchAll(search)));
  }

  /** Returns the partitions that `from` concerns if the queue is new. */
  async partitions(signal: AbortSignal): Promise<readonly ClientContext[]> {
    if (this.#from === "start") return await Topic.of(this.#source).refreshed(signal);
    const first = this.#searches.get(this.#source);
    if (first === undefined) return await this.#currentPartitions(signal);

    // This lets the signal cancel the lookup, without waiting for the search in partition 0.
    first.take(signal).catch(() => undefined);
    return await this.#searched.promise;
  }

  /** Returns the offset at which a new queue begins, unless that is the partition's start. */
  async offsetIn(partition: ClientContext, signal: AbortSignal): Promise<number | undefined> {
    const from = this.#from;
    if (from === "start") return undefined;
    // The leader checks the offset, because only it knows whether the queue is new.
    if (typeof from === "object" && "offset" in from) return from.offset;

    const search = this.#searches.get(partition);
    this.#searches.delete(partition);
    const offset =
      this.#found.get(partition) ??
      (await (search?.take(signal) ?? startOffset(partition, from, { signal })));
    return this.#found.getOrInsert(partition, offset);
  }

  async #searchAll(search: SearchOptions): Promise<number> {
    const from = this.#from;
    const found = this.#currentPartitions(search.signal).then((partitions) => {
      for (const further of partitions.slice(1)) {
        this.#searches.set(
          further,
          new EarlyStart(further, (own) => startOffset(further, from, own)),
        );
      }
      return partitions;
    });
    this.#searched.resolve(found);

    await found;
    return await startOffset(this.#source, from, search);
  }

  /** A handle that was opened long ago may not know all partitions. */
  #currentPartitions(signal: AbortSignal | undefined): Promise<readonly ClientContext[]> {
    const topic = Topic.of(this.#source);
    return this.#source.binding.isResolved ? topic.current({ signal }) : topic.resolved({ signal });
  }
}
