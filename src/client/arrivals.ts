import { type Deferred, deferred } from "../common/promises.ts";

/**
 * Yields the items of `source` in arrays. Each array has all items that arrived while the caller
 * was busy with the previous one, so no item waits for another. An error of the source is thrown
 * after its items. A caller that leaves the loop must itself cancel a pending read of the source.
 * @param maxBytes the limit for reading ahead
 */
export async function* arrivals<T>(
  source: AsyncGenerator<T, void, void>,
  bytesOf: (item: T) => number,
  maxBytes: number,
): AsyncGenerator<readonly T[], void, void> {
  const arrived: T[] = [];
  let bytes = 0;
  let news: Deferred<void> | undefined;
  let room: Deferred<void> | undefined;
  const state = { isOver: false };
  const reading = (async () => {
    for await (const item of source) {
      arrived.push(item);
      bytes += bytesOf(item);
      news?.resolve();
      if (bytes >= maxBytes && !state.isOver) await (room = deferred()).promise;
      if (state.isOver) return;
    }
  })();
  const end = (): void => {
    state.isOver = true;
    news?.resolve();
    room?.resolve();
  };
  reading.then(end, end);
  try {
    while (arrived.length > 0 || !state.isOver) {
      if (arrived.length === 0) await (news = deferred()).promise;
      bytes = 0;
      room?.resolve();
      if (arrived.length > 0) yield arrived.splice(0);
    }
    await reading;
  } finally {
    end();
  }
}
