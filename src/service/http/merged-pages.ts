import { LogError } from "../../common/errors.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import type { Run } from "./output.ts";
import type { Pages, PartitionRead } from "./partition-read.ts";

/** A partition whose records are merged with those of the others. */
export interface Source {
  /** The place of the partition among those that the request reads. */
  readonly index: number;
  readonly partition: number;
  readonly read: PartitionRead;
}

interface Lane extends Source {
  readonly pages: Pages;
  page: readonly LogRecord[];
  /** How many records of the page are taken. */
  taken: number;
  /** The offset up to which the pages so far cover the partition. */
  position: number;
  state: "idle" | "reading" | "ended";
  /** Whether the others must wait for the next page, because it may have older records. */
  isAwaited: boolean;
}

/**
 * Merges the records of partitions by their time. A partition without further records does not hold
 * the others up. It holds one page of each partition, and reads the next one only when that is used
 * up.
 */
export class MergedPages implements Disposable {
  readonly #lanes: Lane[] = [];
  readonly #signal: AbortSignal;
  readonly #failed: (index: number, thrown: unknown) => void;
  /** Whether a partition has delivered a page or has ended since the last {@link take}. */
  #hasNews = false;
  #wake: (() => void) | undefined;

  /** @param failed receives the error of a partition. The others go on unless `signal` aborts. */
  constructor(signal: AbortSignal, failed: (index: number, thrown: unknown) => void) {
    this.#signal = signal;
    this.#failed = failed;
    signal.addEventListener("abort", () => this.#wake?.(), { once: true });
  }

  get isEnded(): boolean {
    return this.#lanes.every(({ state }) => state === "ended");
  }

  /** Whether no record can be taken before a partition has delivered its next page. */
  get isHeldUp(): boolean {
    return this.#lanes.some(holdsOthersUp);
  }

  /** The partitions whose pages so far are used up, each with the offset after those pages. */
  get drained(): readonly (Source & { readonly position: number })[] {
    return this.#lanes.filter((lane) => headOf(lane) === undefined);
  }

  add(source: Source): void {
    const pages = source.read.pages();
    const unread = { page: [], taken: 0, position: 0 };
    this.#lanes.push({ ...source, ...unread, pages, state: "idle", isAwaited: true });
    this.#wake?.();
  }

  /** Resolves when records can be taken, or the position of a partition may have changed. */
  async ready(): Promise<void> {
    for (;;) {
      if (this.#signal.aborted) throw LogError.from(this.#signal.reason);
      for (const lane of this.#lanes) {
        if (lane.state === "idle" && headOf(lane) === undefined) void this.#readPage(lane);
      }

      const hasAny = this.#hasNews || this.#lanes.some((lane) => headOf(lane) !== undefined);
      if (hasAny && !this.isHeldUp) return;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /**
   * Takes up to `count` records, oldest first.
   * @param onlyOld whether to leave the records that were appended after the read began
   */
  take(count: number, onlyOld = false): Run[] {
    this.#hasNews = false;
    const runs: Run[] = [];
    if (this.isHeldUp) return runs;

    for (let left = count; left > 0;) {
      const lane = this.#oldest(onlyOld);
      if (lane === undefined) break;

      const { index, page, partition, taken } = lane;
      const end = this.#lanes.length === 1 && !onlyOld ? page.length : endOfBatch(page, taken);
      const records = page.slice(taken, Math.min(end, taken + left));
      runs.push({ index, partition, records });
      lane.taken += records.length;
      left -= records.length;
      if (holdsOthersUp(lane)) break;
    }
    return runs;
  }

  #oldest(onlyOld: boolean): Lane | undefined {
    let oldest: Lane | undefined;
    let oldestMs = Infinity;
    for (const lane of this.#lanes) {
      const head = headOf(lane);
      if (head === undefined || head.timestamp >= oldestMs) continue;
      if (onlyOld && head.offset >= lane.read.highWatermark) continue;
      [oldest, oldestMs] = [lane, head.timestamp];
    }
    return oldest;
  }

  async #readPage(lane: Lane): Promise<void> {
    [lane.state, lane.page, lane.taken] = ["reading", [], 0];
    try {
      const { done, value } = await lane.pages.next();
      [lane.state, lane.page] = done === true ? ["ended", []] : ["idle", value];
      lane.position = lane.read.position;
    } catch (thrown) {
      lane.state = "ended";
      this.#failed(lane.index, thrown);
    }

    lane.isAwaited = lane.state !== "ended" && lane.read.isBehind;
    this.#hasNews = true;
    this.#wake?.();
  }

  /** Drops the pages, and ends the tails. One that waits for records ends at its own signal. */
  [Symbol.dispose](): void {
    for (const { pages } of this.#lanes.splice(0)) pages.return().catch(() => undefined);
  }
}

function headOf({ page, taken }: Lane): LogRecord | undefined {
  return page[taken];
}

function holdsOthersUp(lane: Lane): boolean {
  return lane.isAwaited && headOf(lane) === undefined;
}

/** The records of a batch have the same time, so they stay together. */
function endOfBatch(page: readonly LogRecord[], start: number): number {
  let end = start + 1;
  while (end < page.length && page[end]?.index === page[start]?.index) end++;
  return end;
}
