import { confirmedNames } from "../admin/names.ts";
import type { CallOptions, ClientContext } from "../connection/calls.ts";
import { placeOfPosition, type PositionPlace } from "../topics/positions-of-source.ts";
import { Topic } from "../topics/topic.ts";

/** One partition that a group reads, and the place of its position. */
export interface GroupPartition extends PositionPlace {
  readonly source: ClientContext;
  /** The group's log, as the program has named it. */
  readonly own: ClientContext;
}

/** The partitions that a group reads, by their index in {@link topic}. */
export class GroupPartitions {
  readonly topic: Topic;
  readonly #own: ClientContext;
  readonly #name: string;
  readonly #readsOwnLog: boolean;
  /** The positions in another log that were looked up so far. */
  readonly #places = new Map<number, PositionPlace>();

  /** @throws LogError INVALID_ARGUMENT */
  constructor(own: ClientContext, name: string, sourceName: string | undefined) {
    const source = sourceName === undefined ? own : own.forLog(sourceName);
    this.#readsOwnLog = source.binding.givenName === own.binding.givenName;
    this.topic = Topic.of(this.#readsOwnLog ? own : source);
    this.#own = own;
    this.#name = name;
  }

  get first(): GroupPartition {
    return { home: this.#own, name: this.#name, source: this.sourceAt(0), own: this.#own };
  }

  sourceAt(index: number): ClientContext {
    return this.topic.known[index] as ClientContext;
  }

  async at(index: number, signal: AbortSignal): Promise<GroupPartition> {
    const source = this.sourceAt(index);
    if (this.#readsOwnLog) return { home: source, name: this.#name, source, own: this.#own };

    const has = async (...query: Parameters<typeof positionIn>) =>
      (await positionIn(...query)) !== undefined;
    const place =
      this.#places.get(index) ??
      (await placeOfPosition(this.#own, this.#name, source, index, has, { signal }));
    return { ...this.#places.getOrInsert(index, place), source, own: this.#own };
  }

  /** Returns the position that the log has for a partition, if any. */
  async storedPosition(index: number, signal: AbortSignal): Promise<number | undefined> {
    const { home, name } = await this.at(index, signal);
    return positionIn(home, name, { signal });
  }
}

async function positionIn(
  home: ClientContext,
  group: string,
  options: CallOptions,
): Promise<number | undefined> {
  const { names } = await confirmedNames(home, options);
  return names.find(({ kind, name }) => kind === "group" && name === group)?.next;
}
