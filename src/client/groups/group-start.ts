// `from` applies to a new group. A group that exists reads a partition without a position from
// offset 0, because that partition is new. A group exists once partition 0 has its position, so a
// new group creates that position last.
import { LogError } from "../../common/errors.ts";
import { sleep } from "../../common/scope.ts";
import type { ClientContext } from "../connection/calls.ts";
import { Backoff } from "../connection/retries.ts";
import { dependsOnEnd, EarlyStart, holdUntilPartitionsKnown } from "../reading/early-start.ts";
import { type SearchOptions, startOffset } from "../reading/positions.ts";
import type { From, KeyFilter } from "../reading/read-options.ts";
import { isTrimmed } from "../topics/is-trimmed.ts";
import type { GroupPartitions } from "./group-partitions.ts";

/** Where the group begins in a partition in which it has no position. */
export interface FirstOffset {
  readonly firstOffset: number;
  /** If true and that record is deleted meanwhile, the group begins at the oldest one. */
  readonly firstMayRise: boolean;
}

export class GroupStart {
  readonly #partitions: GroupPartitions;
  readonly #from: From;
  /** The records that `{ last }` counts. */
  readonly #keys: KeyFilter | undefined;
  /** The searches for offsets that depend on the log's end, until a join takes them. */
  readonly #early = new Map<number, EarlyStart<number>>();
  /** The offsets that are not used yet. A second search would skip records. */
  readonly #found = new Map<number, number>();
  /** The number of partitions when the member first looked. `from` is not for later ones. */
  #partitionsAtCall: number | undefined;
  #isCancelled = false;

  constructor(partitions: GroupPartitions, from: From, keys: KeyFilter | undefined) {
    this.#partitions = partitions;
    this.#from = from;
    this.#keys = keys;
    if (dependsOnEnd(from)) this.#searchEarly();
  }

  async firstOffset(index: number, signal: AbortSignal): Promise<FirstOffset> {
    const first = await (index === 0 ? this.#ofFirst(signal) : this.#ofFurther(index, signal));
    this.#early.delete(index);
    this.#found.delete(index);
    return first;
  }

  cancel(reason: LogError): void {
    this.#isCancelled = true;
    for (const search of this.#early.values()) search.cancel(reason);
  }

  /** Searches in the known partitions, and then in those that partition 0 has reported. */
  #searchEarly(): void {
    const { topic } = this.#partitions;
    const first = this.#partitions.sourceAt(0);
    let searched = 0;
    const searchInKnown = (): void => {
      for (; searched < topic.known.length && !this.#isCancelled; searched++) {
        const source = this.#partitions.sourceAt(searched);
        const find = (search: SearchOptions) => this.#searchIn(source, search);
        this.#early.set(searched, new EarlyStart(source, find));
      }
    };

    searchInKnown();
    if (!first.binding.meansTopic) return;
    const firstSearch = first.pendingStarts.get(first.binding.key) as Promise<void>;
    holdUntilPartitionsKnown(first, firstSearch.then(searchInKnown));
  }

  async #ofFirst(signal: AbortSignal): Promise<FirstOffset> {
    const from = this.#from;
    const firstMayRise = typeof from !== "object" || !("offset" in from);
    let firstOffset: number;
    try {
      firstOffset = await this.#offsetIn(0, signal);
    } catch (thrown) {
      if (LogError.from(thrown).code !== "INVALID_ARGUMENT") throw thrown;

      // An existing group ignores `from`, which a restore may have left beyond the end.
      const stored = await this.#partitions.storedPosition(0, signal);
      if (stored === undefined) throw thrown;
      return { firstOffset: stored, firstMayRise };
    }

    const atCall = this.#partitions.topic.known.slice(0, this.#partitionsAtCall ?? 1);
    const mustBeLast =
      atCall.length > 1 &&
      !(await this.#hasPosition(0, signal)) &&
      (from !== "start" || (await isTrimmed(atCall, signal)));
    if (mustBeLast) {
      this.#checkSuitsTopic();
      for (let index = 1; index < atCall.length; index++) await this.#untilCreated(index, signal);
    }
    return { firstOffset, firstMayRise };
  }

  async #ofFurther(index: number, signal: AbortSignal): Promise<FirstOffset> {
    // The partition's own position is asked first, so that it goes on while partition 0 is down.
    const isNewGroup =
      index < (this.#partitionsAtCall ?? Infinity) &&
      (this.#from !== "start" || (await this.#offsetIn(index, signal)) > 0) &&
      !(await this.#hasPosition(index, signal)) &&
      !(await this.#hasPosition(0, signal));
    if (!isNewGroup) return { firstOffset: 0, firstMayRise: false };

    this.#checkSuitsTopic();
    return { firstOffset: await this.#offsetIn(index, signal), firstMayRise: true };
  }

  /** Returns the offset that `from` means in a partition. */
  async #offsetIn(index: number, signal: AbortSignal): Promise<number> {
    const early = this.#early.get(index);
    this.#early.delete(index);
    const offset =
      this.#found.get(index) ??
      (await (early?.take(signal) ?? this.#searchIn(this.#partitions.sourceAt(index), { signal })));
    this.#found.set(index, offset);
    return offset;
  }

  async #searchIn(source: ClientContext, search: SearchOptions): Promise<number> {
    const { topic } = this.#partitions;
    const offset = await offsetInTopic(source, this.#from, search, this.#keys);
    if (source === topic.known[0]) this.#partitionsAtCall ??= topic.known.length;
    return offset;
  }

  #checkSuitsTopic(): void {
    if (needsOnePartition(this.#from)) this.#partitions.sourceAt(0).binding.requireOnePartition();
  }

  async #hasPosition(index: number, signal: AbortSignal): Promise<boolean> {
    return (await this.#partitions.storedPosition(index, signal)) !== undefined;
  }

  /** Waits until the join of this member, or of another one, has created the position. */
  async #untilCreated(index: number, signal: AbortSignal): Promise<void> {
    const { policy, random, scheduler } = this.#partitions.sourceAt(index);
    const backoff = new Backoff(policy, random);
    while (!(await this.#hasPosition(index, signal))) {
      await sleep(scheduler, backoff.next(), signal);
    }
  }
}

/** Works like `startOffset`. Afterwards, partition 0 has told how many partitions there are. */
export async function offsetInTopic(
  source: ClientContext,
  from: From,
  search: SearchOptions,
  keys: KeyFilter | undefined,
): Promise<number> {
  // Offset 0 is the only position that needs no answer from a node.
  const isZero = typeof from === "object" && "offset" in from && from.offset === 0;
  if (isZero && source.binding.meansTopic) await startOffset(source, "start", search);
  return startOffset(source, from, search, keys);
}

export function needsOnePartition(from: From): boolean {
  return typeof from === "object" && ("last" in from || "offset" in from);
}
