import { assert } from "../../common/assert.ts";
import { Offset } from "../../common/brand.ts";
import type { NodeApi } from "../../runtime/node-api.ts";
import { isLeader } from "../cluster/host.ts";
import type { SimulationOptions } from "../options.ts";
import type { Simulation } from "../cluster/simulation.ts";

/** The kinds of cluster images, with a description of their logs. */
export const IMAGES = {
  /** The logs have all their entries. */
  plain: "logs that begin with entry 1",
  /** The oldest segments were deleted; a checkpoint lies where the log begins. */
  trimmed: "logs without their oldest segments, with checkpoints",
  /** The oldest segments were compacted. */
  compacted: "logs with a compacted prefix, with checkpoints",
  /** All sealed segments but the newest are compressed. */
  compressed: "logs whose cold segments are compressed",
} as const;

export type ImageKind = keyof typeof IMAGES;

/** What a client does before the cluster is stopped. */
interface ImageRecipe {
  readonly settings: NonNullable<SimulationOptions["settings"]>;
  /** Cold files are kept compressed. */
  readonly compression?: true;
  /** The number of appends before the operator's command. */
  readonly appendsBefore: number;
  /** Returns the key of the record that append `number` writes, or undefined for no key. */
  readonly keyOf: (number: number) => string | undefined;
  /** The operator's command to the leader, if there is one. */
  readonly order: ((node: NodeApi) => Promise<unknown>) | undefined;
  readonly appendsAfter: number;
}

const KEYS = 5;

export const RECIPES: Readonly<Record<ImageKind, ImageRecipe>> = {
  plain: {
    settings: {},
    appendsBefore: 18,
    keyOf: () => undefined,
    order: undefined,
    appendsAfter: 0,
  },
  trimmed: {
    settings: { cleanupPolicy: "delete" },
    appendsBefore: 40,
    keyOf: () => undefined,
    order: (node) => node.defaultLog.replica().maintenance.trim(Offset(20)),
    appendsAfter: 4,
  },
  compacted: {
    settings: { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 },
    appendsBefore: 24,
    // Records without a key survive compaction, so the compacted log holds more than one record per
    // key.
    keyOf: (number) => (number % 4 === 0 ? undefined : `key-${number % KEYS}`),
    order: (node) => node.defaultLog.replica().maintenance.triggerSnapshot(),
    appendsAfter: 24,
  },
  compressed: {
    settings: {},
    compression: true,
    appendsBefore: 50,
    keyOf: () => undefined,
    order: undefined,
    appendsAfter: 0,
  },
};

const LIMIT_MS = 60_000;

/** Sends the operator's command, and waits until all nodes have deleted their oldest segments. */
export async function giveOrder(
  simulation: Simulation,
  order: NonNullable<ImageRecipe["order"]>,
): Promise<void> {
  const leader = simulation.running.find(isLeader);
  assert(leader?.node !== undefined, "a healthy cluster has a leader");
  let failure: unknown = "no answer";
  order(leader.node).then(
    () => (failure = undefined),
    (thrown: unknown) => (failure = thrown),
  );
  const gone = () =>
    simulation.running.every(
      ({ node }) => (node?.defaultLog.status().segments[0]?.firstIndex ?? 1) > 1,
    );
  const done = await simulation.runUntil(() => failure === undefined && gone(), LIMIT_MS);
  assert(done, `the oldest segments go: ${String(failure)}`);
}
