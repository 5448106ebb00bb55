import { setTimeout as sleep } from "node:timers/promises";
import { threadTimesUs } from "../cpu-time.ts";
import { RelayCluster } from "./relay-cluster.ts";
import { openRelayStream } from "./relay-stream.ts";

export const VALUE: Buffer = Buffer.alloc(100, "a");
/** The number of appends in each phase. */
const PHASES = { cold: 300, warmUp: 6000, warm: 2000 };
/** The compiler and the collector finish the work of the start in this time. */
const SETTLE_MS = 1000;

type Append = () => Promise<unknown>;

/** The CPU time that one append costs all nodes, in microseconds. */
export interface AppendCosts {
  readonly cold: number;
  readonly warm: number;
}

export async function appendOneByOne(append: Append, count: number): Promise<void> {
  for (let done = 0; done < count; done++) await append();
}

/** Measures nodes that have just started. */
export async function costsOf(
  pids: readonly number[],
  append: Append,
  phases = PHASES,
): Promise<AppendCosts> {
  const cost = async (count: number): Promise<number> => {
    const beforeUs = threadTimesUs(pids);
    await appendOneByOne(append, count);
    return (threadTimesUs(pids) - beforeUs) / count;
  };
  await sleep(SETTLE_MS);
  const cold = await cost(phases.cold);
  await appendOneByOne(append, phases.warmUp);
  return { cold, warm: await cost(phases.warm) };
}

/** Starts a relay, and measures it. */
export async function costsOfRelay(directory: string, phases = PHASES): Promise<AppendCosts> {
  const relay = await RelayCluster.start(directory);
  try {
    const stream = await openRelayStream(relay.endpoints);
    const append = () => new Promise<void>((resolve) => stream.send(VALUE, resolve));
    return await costsOf(relay.pids, append, phases).finally(() => stream.close());
  } finally {
    await relay.stop();
  }
}
