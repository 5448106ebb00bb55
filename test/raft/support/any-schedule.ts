import * as fc from "fast-check";
import type { NodeId } from "../../../src/common/brand.ts";
import {
  KINDS,
  KINDS_WITH_CHANGES,
  KINDS_WITH_LOSSES,
  KINDS_WITH_TRIMS,
  type Move,
  RandomSchedule,
  SOUND_KINDS,
} from "./random-schedule.ts";
import { CoreCluster, type TestClusterOptions } from "./core-cluster.ts";

function below(limit: number): fc.Arbitrary<number> {
  return fc.integer({ min: 0, max: limit - 1 });
}

/** Events in order, and the seed of the random timeouts. */
function schedules(kinds: number, kind = below(kinds)) {
  const move = fc.tuple(kind, below(5), below(10_000));
  const moves = fc.array<Move>(move, { minLength: 50, maxLength: 600, size: "max" });
  return fc.record({ moves, seed: below(1_000) });
}

/** On disks that lose only what was not synced. */
export const anySchedule = schedules(SOUND_KINDS);

/** On disks that also corrupt entries and fill up. */
export const anyScheduleWithCorruption = schedules(KINDS);

/** On logs that are truncated as well: a node that was away too long gets a snapshot. */
export const anyScheduleWithTrims = schedules(KINDS_WITH_TRIMS);

/** On sound disks whose logs are truncated, while nodes are added, promoted and removed. */
export const anyScheduleWithChanges = schedules(
  KINDS_WITH_CHANGES,
  fc.oneof(
    { arbitrary: below(SOUND_KINDS), weight: SOUND_KINDS },
    {
      arbitrary: fc.integer({ min: KINDS, max: KINDS_WITH_CHANGES - 1 }),
      weight: KINDS_WITH_CHANGES - KINDS,
    },
  ),
);

/** All at once: corruption, truncated logs, changes of the members, and new disks. */
export const anyScheduleWithLosses = schedules(KINDS_WITH_LOSSES);

/** Plays `moves` on a new cluster, then repairs all faults. @throws if a property is broken. */
export function playSchedule(
  ids: readonly NodeId[],
  moves: readonly Move[],
  options: TestClusterOptions,
): CoreCluster {
  const cluster = new CoreCluster(ids, options);
  const schedule = new RandomSchedule(cluster);
  for (const move of moves) schedule.move(move);
  schedule.heal();
  return cluster;
}
