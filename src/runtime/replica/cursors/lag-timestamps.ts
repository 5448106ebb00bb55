import { Offset } from "../../../common/brand.ts";
import { type Cursor, isGroup } from "../../../statemachine/cursors.ts";
import { FRESH_MS, Lookups } from "../reads/lookups.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { ReaderOf } from "./cursors-api.ts";

interface Found {
  readonly offset: number;
  readonly timestamp: number;
  readonly foundMs: number;
}

type Context = Pick<ReplicaContext, "clock" | "scheduler" | "state" | "unexpected">;

/**
 * Finds the timestamp of each group's oldest unread record, from which metrics and lists of groups
 * compute the lag. The log is read only on demand, and the result is cached until the group's
 * offset changes.
 */
export class LagTimestamps {
  readonly #context: Context;
  readonly #found = new Map<number, Found>();
  readonly #lookups: Lookups;

  constructor(context: Context) {
    this.#context = context;
    this.#lookups = new Lookups(context);
  }

  /**
   * Returns the timestamp of the oldest unread record of the group `id`, which reads `offset` next.
   * Undefined if `refresh` has not found it. For up to `FRESH_MS` after a lookup, the result may be
   * that of an offset which the group has since left.
   */
  timestampOf(id: number, offset: number): number | undefined {
    const found = this.#found.get(id);
    if (found === undefined) return undefined;
    const isFresh = this.#context.clock.nowMs() - found.foundMs < FRESH_MS;
    return found.offset === offset || isFresh ? found.timestamp : undefined;
  }

  /** Updates the timestamps, waiting only briefly. Slow lookups finish in the background. */
  async refresh(readerOf: ReaderOf): Promise<void> {
    const { state } = this.#context;
    for (const id of this.#found.keys()) {
      if (state.cursors.get(id) === undefined) this.#found.delete(id);
    }

    for (const group of state.cursors.all().filter(isGroup)) {
      this.#lookups.start(
        group.id,
        () => this.#lookUp(group, readerOf),
        () => this.#found.delete(group.id),
      );
    }
    await this.#lookups.waitBriefly();
  }

  async #lookUp({ id, next, source }: Cursor, readerOf: ReaderOf): Promise<void> {
    const reader = readerOf(source);
    const { highWatermark, logStartOffset } = await reader.offsets("local");
    const offset = Offset(Math.max(next, logStartOffset));
    if (this.#found.get(id)?.offset === offset) return;
    if (offset >= highWatermark) return void this.#found.delete(id);
    const { timestamp } = await this.#lookups.turns.run(() => reader.locate(offset));
    this.#found.set(id, { offset, timestamp, foundMs: this.#context.clock.nowMs() });
  }
}
