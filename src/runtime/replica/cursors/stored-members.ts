// This file keeps the members that the log stores in step with those of the coordinator.
import { SINCE_VERSION } from "../../../common/cluster-version.ts";
import type { CursorTable } from "../../../statemachine/cursors.ts";
import {
  endOfGeneration,
  type GenerationControl,
} from "../../../statemachine/kafka-generations.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { plainText, storedText } from "../stored-texts.ts";
import type { Roster } from "./kafka-groups-api.ts";

/** The stored members of one group, and of all. Others join again after an election. */
const MAX_GENERATION_BYTES = 1 << 20;
const MAX_GENERATIONS_BYTES = 8 << 20;

/** Returns the rosters that the table has, and that this node can decrypt. */
export function storedRosters(context: ReplicaContext, cursors: CursorTable): readonly Roster[] {
  return [...cursors.generations.values()].flatMap(({ hash, revision, ...stored }) => {
    const text = plainText(context, stored, hash);
    return text ? [{ revision, text: () => text }] : [];
  });
}

/**
 * Returns the entry, if one is needed, after which the log has either this roster or no members of
 * the group. Both are safe, because a member that the next coordinator does not know is fenced.
 * @param hasSpace false if the disks take only entries that make room
 */
export function rosterChanges(
  context: ReplicaContext,
  cursors: CursorTable,
  hash: string,
  roster: Roster | undefined,
  hasSpace = true,
): readonly GenerationControl[] {
  if (context.state.clusterVersion < SINCE_VERSION.kafkaMembers) return [];
  const before = cursors.generations.get(hash);
  if (before?.revision === roster?.revision) return [];
  if (roster === undefined || !hasSpace) return before ? [endOfGeneration(before)] : [];
  const ofOthers = cursors.kafkaUsage.generationBytes - (before?.text.length ?? 0);
  const whole = storedText(context, roster.text(), hash);
  const fits =
    whole.text.length <= Math.min(MAX_GENERATION_BYTES, MAX_GENERATIONS_BYTES - ofOthers);
  const stored = fits ? whole : { encrypted: false, text: "" };
  return [{ control: "generation", hash, revision: roster.revision, ...stored }];
}
