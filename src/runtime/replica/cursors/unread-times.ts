import { Offset } from "../../../common/brand.ts";
import { deferred } from "../../../common/promises.ts";
import { Semaphore } from "../../../common/semaphore.ts";
import { type Cursor, isGroup } from "../../../statemachine/cursors.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { ReaderOf } from "./cursors-api.ts";

/** Lists and metrics wait no longer than this, so that they work while a disk or a store hangs. */
const PATIENCE_MS = 300;
/** A busy group moves on during a lookup. The result still stands for it during this time. */
const FRESH_MS = 1000;
/** A hanging disk must not take all the threads that Node has for files. */
const LOOKUPS_AT_ONCE = 2;

interface Found {
  readonly offset: number;
  readonly timestamp: number;
  readonly foundMs: number;
}

type Context = Pick<ReplicaContext, "clock" | "scheduler" | "state" | "unexpected">;

/**
 * Finds the timestamp of each group's oldest unread record. It works only when somebody asks, and
 * looks up a record again only after its group has moved.
 */
export class UnreadTimes {
  readonly #context: Context;
  readonly #found = new Map<number, Found>();
  readonly #lookups = new Map<number, Promise<unknown>>();
  readonly #turns = new Semaphore(LOOKUPS_AT_ONCE);

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns the timestamp for a group that reads `offset` next, if `refresh` has found it. */
  timestampOf(id: number, offset: number): number | undefined {
    const found = this.#found.get(id);
    if (found === undefined) return undefined;
    const isFresh = this.#context.clock.nowMs() - found.foundMs < FRESH_MS;
    return found.offset === offset || isFresh ? found.timestamp : undefined;
  }

  /** Never rejects. Slow lookups go on afterwards, and serve the next caller. */
  async refresh(readerOf: ReaderOf): Promise<void> {
    const { scheduler, state } = this.#context;
    for (const id of this.#found.keys())
      if (state.cursors.get(id) === undefined) this.#found.delete(id);
    for (const group of state.cursors.all().filter(isGroup)) this.#start(group, readerOf);
    if (this.#lookups.size === 0) return;
    const { promise, resolve } = deferred<void>();
    const cancel = scheduler.after(PATIENCE_MS, resolve);
    await Promise.race([Promise.all(this.#lookups.values()), promise]);
    cancel();
  }

  #start(group: Cursor, readerOf: ReaderOf): void {
    if (this.#lookups.has(group.id)) return;
    // A record that cannot be read has no known age. Its readers get the error.
    const lookup = this.#lookUp(group, readerOf)
      .catch((thrown: unknown) => {
        this.#context.unexpected(thrown);
        this.#found.delete(group.id);
      })
      .finally(() => this.#lookups.delete(group.id));
    this.#lookups.set(group.id, lookup);
  }

  async #lookUp({ id, next, source }: Cursor, readerOf: ReaderOf): Promise<void> {
    const reader = readerOf(source);
    const { highWatermark, logStartOffset } = await reader.offsets("local");
    const offset = Offset(Math.max(next, logStartOffset));
    if (this.#found.get(id)?.offset === offset) return;
    if (offset >= highWatermark) return void this.#found.delete(id);
    const { timestamp } = await this.#turns.run(() => reader.locate(offset));
    this.#found.set(id, { offset, timestamp, foundMs: this.#context.clock.nowMs() });
  }
}
