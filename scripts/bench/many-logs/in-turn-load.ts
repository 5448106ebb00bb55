import { type Load, LoadMeter, type LoadResult } from "../load.ts";

type Append = () => Promise<unknown>;

/**
 * Sends each append to the next log in turn, as the independent requests of a service would.
 * Rejects if an append fails.
 *
 * @param appenders one for each log
 */
export async function appendInTurn(appenders: readonly Append[], load: Load): Promise<LoadResult> {
  const meter = new LoadMeter(load);
  let sent = 0;
  const appendToNext = async (dueMs: number): Promise<void> => {
    const append = appenders[sent++ % appenders.length];
    if (append === undefined) throw new Error("there is no log to append to");
    await append();
    meter.acknowledged(dueMs);
  };
  if (load.perSecond === undefined) {
    const keepOneInFlight = async (): Promise<void> => {
      while (!meter.ended) await appendToNext(performance.now());
    };
    await Promise.all(Array.from({ length: load.inFlight }, keepOneInFlight));
    return meter.result();
  }
  const appends: Promise<unknown>[] = [];
  const failures: unknown[] = [];
  await meter.sendOnTime(load.perSecond, (due) => {
    if (failures.length > 0) throw failures[0];
    for (const dueMs of due) {
      appends.push(appendToNext(dueMs).catch((error: unknown) => failures.push(error)));
    }
  });
  await Promise.all(appends);
  if (failures.length > 0) throw failures[0];
  return meter.result();
}
