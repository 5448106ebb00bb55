// A start such as "end" means the end at the program's call, but only a node knows that offset. So
// the call asks at once, and the client's later appends to that log wait for the answer. Otherwise
// an append could overtake the question, and the reader would begin after its record.
import type { LogError } from "../../common/errors.ts";
import type { TopicName } from "../../common/partition-name.ts";
import { Scope } from "../../common/scope.ts";
import type { ClientContext } from "../connection/calls.ts";
import type { SearchOptions } from "./positions.ts";
import { lastRecordsIn, type TailOptions } from "./read-options.ts";

/** Whether an append changes the offset that `from` means. */
export function dependsOnEnd(from: TailOptions["from"]): boolean {
  return from === "end" || lastRecordsIn(from) !== undefined;
}

/** Whether `from` counts from the end at the call. A tail up to `"end"` counts from that end. */
export function startsAtCall({ from, to }: Pick<TailOptions, "from" | "to">): boolean {
  return to === "end" ? from === "end" : dependsOnEnd(from);
}

/**
 * Makes the client's appends to all further partitions of a topic wait, while a new reader finds
 * out which partitions there are. The reader must begin its search in each before `known` resolves.
 */
export function holdUntilPartitionsKnown(
  { binding, pendingStarts }: ClientContext,
  known: Promise<void>,
): void {
  hold(pendingStarts, furtherPartitionsOf(binding.topic), known);
}

/** Returns what an append to the context's log must wait for, if a reader is finding its start. */
export function awaitedStarts({
  binding,
  pendingStarts,
}: ClientContext): Promise<void> | undefined {
  if (pendingStarts.size === 0) return undefined;
  const { key, partition, topic } = binding;
  const known = partition === 0 ? undefined : pendingStarts.get(furtherPartitionsOf(topic));
  return known?.then(() => pendingStarts.get(key)) ?? pendingStarts.get(key);
}

/** Returns a key for `pendingStarts` that is the name of no log. */
function furtherPartitionsOf(topic: TopicName): string {
  return `${topic}@*`;
}

function hold(pendingStarts: Map<string, Promise<void>>, key: string, until: Promise<void>): void {
  const ended = Promise.all([until, pendingStarts.get(key)]).then(() => {
    if (pendingStarts.get(key) === ended) pendingStarts.delete(key);
  });
  pendingStarts.set(key, ended);
}

/** Looks up the start of a reader that the program may begin to use later, or never. */
export class EarlyStart<T> {
  readonly #scope = new Scope();
  readonly #found: Promise<T>;

  /** @param stops signals that cancel the search */
  constructor(
    { binding: { key }, pendingStarts }: ClientContext,
    find: (options: SearchOptions) => Promise<T>,
    ...stops: readonly (AbortSignal | undefined)[]
  ) {
    for (const signal of stops) this.#scope.follow(signal);
    const endIsKnown = Promise.withResolvers<void>();
    this.#found = find({ signal: this.#scope.signal, onEnd: endIsKnown.resolve });
    void Promise.allSettled([this.#found]).then(() => {
      this.#scope[Symbol.dispose]();
      endIsKnown.resolve();
    });

    hold(pendingStarts, key, endIsKnown.promise);
  }

  /** Waits for the result. `signal` cancels the search, whose error then names the cause. */
  async take(signal: AbortSignal): Promise<T> {
    using _ = this.#scope.follow(signal);
    return await this.#found;
  }

  cancel(reason: LogError): void {
    this.#scope.end(reason);
  }
}
