// A start such as "end" means the end at the program's call, but only a node knows that offset. So
// the call asks at once, and the client's later appends to that log wait for the answer. Otherwise
// an append could overtake the question, and the reader would begin after its record.
import type { LogError } from "../../common/errors.ts";
import { Scope } from "../../common/scope.ts";
import type { ClientContext } from "../connection/calls.ts";
import type { SearchOptions } from "./positions.ts";
import { lastRecordsIn, type TailOptions } from "./read-options.ts";

/** Whether an append changes the offset that `from` means. */
export function dependsOnEnd(from: TailOptions["from"]): boolean {
  return from === "end" || lastRecordsIn(from) !== undefined;
}

/** Looks up the start of a reader that the program may begin to use later, or never. */
export class EarlyStart<T> {
  readonly #scope = new Scope();
  readonly #found: Promise<T>;

  /** @param stops signals that cancel the search */
  constructor(
    { binding: { name }, pendingStarts }: ClientContext,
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

    const ended = Promise.all([endIsKnown.promise, pendingStarts.get(name)]).then(() => {
      if (pendingStarts.get(name) === ended) pendingStarts.delete(name);
    });
    pendingStarts.set(name, ended);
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
