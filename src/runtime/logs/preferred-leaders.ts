// Who should lead a named log: the voters take turns, unless an operator has chosen otherwise.
import type { NodeId } from "../../common/brand.ts";
import { sequenceOf } from "../../common/log-id.ts";
import { type Membership, membersOf } from "../../common/membership.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";

/** The voters take turns in the order of their names. A single one needs no preference. */
export function voterInTurn(turn: number, voters: readonly NodeId[]): readonly NodeId[] {
  const names = voters.toSorted();
  return names.length === 1 ? [] : names.filter((_, at) => at === turn % names.length);
}

/**
 * The choice of an operator, as a named log stores it. A single name stands twice, so that it is
 * never taken for a turn. Every release reads and passes on such a list; it would drop a new field.
 */
export function chosenLeaders(nodeIds: readonly NodeId[]): readonly NodeId[] {
  const names = [...new Set(nodeIds)];
  return names.length === 1 ? [...names, ...names] : names;
}

/**
 * The preferred leaders for the entry that changes the members of a log. Only such an entry changes
 * them, so leaders of different releases never undo each other's work. The choice of an operator
 * stays while one of its nodes is a member.
 */
export function nextPreferred(
  log: Pick<LogDescriptor, "id" | "preferred">,
  present: Membership,
  next: Membership,
): readonly NodeId[] {
  const { preferred = [] } = present;
  const turn = sequenceOf(log.id) - 1;
  const isInTurn = preferred.join() === voterInTurn(turn, present.voters).join();
  if (preferred.length === 0 && !isInTurn) return [];
  // A restore counts the turns in another way, and an earlier release kept the first one for good.
  const isChosen = !isInTurn && preferred.join() !== log.preferred.join();
  const staying = isChosen ? preferred.filter((nodeId) => membersOf(next).has(nodeId)) : [];
  return staying.length > 0 ? chosenLeaders(staying) : voterInTurn(turn, next.voters);
}
