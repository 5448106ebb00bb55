import { setMaxListeners } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Producer } from "balsa";
import type { NodeLayout } from "#dist/chaos/process-config.js";
import { deferred } from "#dist/common/promises.js";
import { withCluster } from "../../support/cluster-commands.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import type { Figure } from "../figure.ts";
import { type Crowd, CROWDS, QUIET_LOG } from "./crowds.ts";

const VALUE = Buffer.alloc(100, "a");
/** The number of members of a crowd that start at the same time. */
const STARTING = 20;
/** The node optimizes its code during these appends. A slow node gets fewer. */
const WARM_UP = { appends: 4000, ms: 15_000 };

interface CrowdOptions {
  readonly directory: string;
  readonly seconds: number;
  readonly rounds: number;
}

/** A single-node cluster that serves a crowd, and the producer whose appends are measured. */
interface Crowded {
  readonly pids: readonly number[];
  readonly producer: Producer;
}

/**
 * Measures what an append costs a node that also serves many clients which do not get the record.
 */
export async function measureCrowds(
  options: CrowdOptions,
  crowds: readonly Crowd[] = CROWDS,
): Promise<readonly Figure[]> {
  const figures: Figure[] = [];
  const { directory } = options;
  for (const crowd of crowds) {
    await withCrowd(join(directory, "one"), { ...crowd, size: 1 }, (one) =>
      withCrowd(join(directory, "many"), crowd, async (many) => {
        figures.push(...(await compare(crowd, one, many, options)));
      }),
    );
  }
  return figures;
}

/**
 * Appends in turn to a node with one member of the crowd and to a node with all members. The CPU
 * time that a node uses while it is idle is subtracted.
 */
async function compare(
  { size, what }: Crowd,
  one: Crowded,
  many: Crowded,
  { rounds, seconds }: CrowdOptions,
): Promise<readonly Figure[]> {
  const ms = 1000 * seconds;
  await Promise.all([one, many].map((node) => append(node, WARM_UP.ms, WARM_UP.appends)));
  const busy: { value: Usage; against: Usage }[] = [];
  for (let round = 0; round < rounds; round++) {
    busy.push({
      against: await usageOf(one, () => append(one, ms)),
      value: await usageOf(many, () => append(many, ms)),
    });
  }
  const [idleOne, idleMany] = await Promise.all([idleShareOf(one), idleShareOf(many)]);
  const common = { name: "crowds", better: "lower" } as const;
  return [
    {
      ...common,
      what: `CPU of an append beside ${size} ${what}`,
      unit: "us",
      against: "beside 1",
      goal: 1.3,
      rounds: busy.map(({ against, value }) => ({
        value: perAppendUs(value, idleMany),
        against: perAppendUs(against, idleOne),
      })),
    },
    {
      ...common,
      what: `share of a core for ${size} ${what}, without appends`,
      unit: "%",
      rounds: [{ value: 100 * idleMany }],
    },
  ];
}

interface Usage {
  readonly cpuUs: number;
  readonly wallUs: number;
  readonly appends: number;
}

function perAppendUs({ appends, cpuUs, wallUs }: Usage, idleShare: number): number {
  return (cpuUs - idleShare * wallUs) / appends;
}

/** Measures the node's CPU time during `work`, which resolves with the number of its appends. */
async function usageOf({ pids }: Crowded, work: () => Promise<number>): Promise<Usage> {
  const [beforeUs, beforeMs] = [cpuTimesUs(pids), performance.now()];
  const appends = await work();
  const wallUs = 1000 * (performance.now() - beforeMs);
  return { appends, cpuUs: cpuTimesUs(pids) - beforeUs, wallUs };
}

/**
 * After the last append, idle tails get the new position within ten seconds, and groups commit it.
 */
const SETTLE_MS = 12_000;
/** The idle CPU use is measured for this long, a multiple of the heartbeat and fetch intervals. */
const IDLE_MS = 10_000;

async function idleShareOf(node: Crowded): Promise<number> {
  await sleep(SETTLE_MS);
  const { cpuUs, wallUs } = await usageOf(node, () => sleep(IDLE_MS, 0));
  return cpuUs / wallUs;
}

/** Appends one record at a time, and returns their number. */
async function append({ producer }: Crowded, ms: number, most = Infinity): Promise<number> {
  const endMs = performance.now() + ms;
  let count = 0;
  for (; count < most && performance.now() < endMs; count++) {
    await producer.append({ key: "busy", value: VALUE });
  }
  return count;
}

function withCrowd(
  directory: string,
  crowd: Crowd,
  use: (crowded: Crowded) => Promise<void>,
): Promise<void> {
  return withCluster({ directory, size: 1, http: true, kafka: true }, async (cluster) => {
    const { endpoints, nodes, pids } = cluster;
    await using own = await connect({ endpoints });
    await using client = await connect({ endpoints });
    const producer = own.producer();
    await (await own.logs.create(QUIET_LOG)).producer().append({ value: VALUE });
    const over = new AbortController();
    const { signal } = over;
    setMaxListeners(0, signal);
    const failures: unknown[] = [];
    const start = async (name: string): Promise<void> => {
      const { offset } = await producer.append({ key: name, value: VALUE });
      const { promise, resolve } = deferred<void>();
      const node = nodes[0] as NodeLayout;
      const ready = () => resolve();
      crowd.run({ client, name, node, offset, ready, signal }).catch((thrown: unknown) => {
        failures.push(thrown);
        ready();
      });
      return promise;
    };
    const names = Array.from({ length: crowd.size }, (_, at) => `member-${at}-`);
    try {
      while (names.length > 0 && failures.length === 0) {
        await Promise.all(names.splice(0, STARTING).map(start));
      }
      if (failures.length === 0) await use({ pids, producer });
      if (failures.length > 0) throw failures[0];
    } finally {
      over.abort();
    }
  });
}
