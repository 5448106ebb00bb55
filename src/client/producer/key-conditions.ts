import { copyError, invalid, LogError } from "../../common/errors.ts";
import { exactName } from "../../common/partition-name.ts";
import { recordOfBatch, splitBatch } from "../../wire/records/record-batch.ts";
import type { ClientContext } from "../connection/calls.ts";
import { isFinal } from "../connection/retries.ts";
import { conditionPartition } from "../topics/key-partitions.ts";
import type { PendingAppend } from "./append-buffer.ts";
import type { RouterHost } from "./router-host.ts";

/** An append for which later ones wait. */
interface Blocker {
  readonly serial: number;
  readonly settled: Promise<void>;
}

/**
 * Brings an append with a condition on a key to the partition that has the key. Until that is
 * known, the append keeps its place in the partition of the key's hash.
 */
export class KeyConditions {
  readonly #context: ClientContext;
  readonly #host: RouterHost;
  /** Resolves when the latest conditional append has its partition. They move in order. */
  #placed: Promise<void> = Promise.resolve();
  /** With `stopOnFailure`, the latest conditional append, for which all later ones wait. */
  #undecided: Blocker | undefined;
  /** The unsettled appends that have left the partition of their hash. */
  readonly #moved = new Map<PendingAppend, Blocker>();
  /** The keys of the appends that were compared, so that each is decoded only once. */
  readonly #keys = new WeakMap<PendingAppend, ReadonlySet<string>>();

  constructor(context: ClientContext, host: RouterHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Call this before the queued appends are routed again. */
  restart(): void {
    this.#placed = Promise.resolve();
  }

  queued(append: PendingAppend): void {
    const { followsKeys, stopsOnFailure, writers } = this.#host;
    this.#holdFor(this.#undecided, append);
    for (const [moved, blocker] of this.#moved) {
      if (this.#shareKey(moved, append)) this.#holdFor(blocker, append);
    }
    if (append.expect === undefined && !followsKeys) return;
    if (stopsOnFailure) this.#holdLaterOnesFor(append);

    const { key } = recordOfBatch(append.payload, 0);
    if (key === undefined) {
      // The leader refuses a condition without a key, whatever the partitions are.
      append.expectPartitions = undefined;
      return;
    }
    this.#placed = this.#place(append, key, this.#placed);
    void writers.hold(append, this.#placed);
  }

  #holdFor(blocker: Blocker | undefined, append: PendingAppend): void {
    if (blocker === undefined || blocker.serial >= append.serial) return;
    void this.#host.writers.hold(append, blocker.settled);
  }

  #holdLaterOnesFor(append: PendingAppend): void {
    const { serial } = append;
    const settled = whenSettled(append, () => {
      if (this.#undecided?.serial === serial) this.#undecided = undefined;
    });
    this.#undecided = { serial, settled };
  }

  /** Holds the later appends of the same key in the partition that an append leaves. */
  #keepPlace(append: PendingAppend): void {
    const settled = whenSettled(append, () => this.#moved.delete(append));
    const blocker = { serial: append.serial, settled };
    this.#moved.set(append, blocker);
    for (const other of this.#host.writers.at(append.position).buffer.unsettled()) {
      if (this.#shareKey(append, other)) this.#holdFor(blocker, other);
    }
  }

  #shareKey(one: PendingAppend, other: PendingAppend): boolean {
    const keys = this.#keys.getOrInsertComputed(one, keysIn);
    return !keys.isDisjointFrom(this.#keys.getOrInsertComputed(other, keysIn));
  }

  /** Never rejects. */
  async #place(append: PendingAppend, key: Uint8Array, earlier: Promise<void>): Promise<void> {
    const { waiters, writers } = this.#host;
    try {
      let [found] = await Promise.all([this.#find(append, key), earlier]);
      if (found.binding.partition === append.position) return;

      // An earlier append of this producer may be putting the key into the partition of its hash.
      const isOldest = (): boolean => {
        const [oldest] = writers.at(append.position).buffer.unsettled();
        return oldest === append || append.state !== "queued";
      };
      await waiters.when(isOldest, writers.first.session.closing);
      found = await this.#find(append, key);
      if (append.state === "queued") this.#move(append, found);
    } catch (thrown) {
      const error = copyError(LogError.from(thrown), { outcome: "failed" });
      // Without a condition, the partition of the hash will do if the key cannot be looked up.
      const mayStay = append.expect === undefined && isFinal(error);
      if (!mayStay) writers.giveUp(append, error);
      await earlier;
    }
  }

  async #find(append: PendingAppend, key: Uint8Array): Promise<ClientContext> {
    const timeoutMs = Math.max(0, append.deadlineMs - this.#context.clock.nowMs());
    const signal = this.#host.writers.first.session.closing;
    const { found, partitions } = await conditionPartition(this.#context, key, {
      signal,
      timeoutMs,
    });
    append.expectPartitions &&= partitions;
    return found;
  }

  #move(append: PendingAppend, { binding }: ClientContext): void {
    const { name, writers } = this.#host;
    if (binding.partition === append.position) return;
    if (name !== undefined) {
      throw invalid(
        `the key is in ${exactName(binding.name)}, where a named producer does not write it`,
        "append with this condition through a producer without a name",
      );
    }

    const { buffer, sender } = writers.at(append.position);
    buffer.removeQueued((one) => one === append);
    this.#keepPlace(append);
    sender.schedule();
    append.position = binding.partition;
    const target = writers.at(append.position);
    const later = target.buffer.removeQueued(({ serial }) => serial > append.serial);
    for (const one of [append, ...later]) target.add(one);
  }
}

function keysIn({ payload }: PendingAppend): ReadonlySet<string> {
  const keys = splitBatch(payload).flatMap(({ key }) => (key === undefined ? [] : [key]));
  return new Set(keys.map((key) => Buffer.from(key).toString("latin1")));
}

/** Calls `first` as soon as the append is settled, and then resolves. */
function whenSettled(append: PendingAppend, first: () => void): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const { onSettled } = append;
  append.onSettled = () => {
    onSettled?.();
    first();
    resolve();
  };
  return promise;
}
