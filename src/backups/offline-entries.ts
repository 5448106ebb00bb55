import type { LogId } from "../common/log-id.ts";
import type { Membership } from "../common/membership.ts";
import { logSuffix } from "../common/log-hints.ts";
import type { PartitionName } from "../common/partition-name.ts";
import { type Control, encodeControl } from "../statemachine/control.ts";
import { endsOfOrder, generationsOf, stopsOfGroups } from "../statemachine/positions.ts";
import { renewalsOfHolds } from "../statemachine/holds.ts";
import { endOfGeneration } from "../statemachine/kafka-generations.ts";
import type { LogState } from "../statemachine/log-state.ts";
import { encodeMembers } from "../statemachine/members.ts";
import { renewalsOfQueues } from "../statemachine/queues.ts";
import type { StampInput } from "../storage/types.ts";

/* Entries that a restore or a rescue appends while no node runs. */
const WITHOUT_RECORDS = { recordCount: 0, producer: undefined } as const;

export function controlEntry(control: Control): StampInput {
  return { ...WITHOUT_RECORDS, type: "control", payload: encodeControl(control) };
}

export function membersEntry(membership: Membership): StampInput {
  return { ...WITHOUT_RECORDS, type: "config", payload: encodeMembers(membership) };
}

/** The records that a log of the new cluster has. */
export interface LogExtent {
  readonly id: LogId;
  readonly name: PartitionName;
  readonly firstOffset: number;
  readonly nextOffset: number;
}

/** A log that a restore or a rescue writes. */
export interface NewLog extends LogExtent {
  readonly state: LogState;
}

/**
 * Returns the entries that fit the names and queues of a log to the logs of the new cluster.
 * @param running the logs that the cluster has besides the new ones
 */
export function readerControls(
  state: LogState,
  logs: readonly NewLog[],
  running: readonly LogExtent[] = [],
): readonly Control[] {
  const endOf = endsOf([...logs, ...running]);
  const id = logs.find((log) => log.state === state)?.id;
  const sources = logs.flatMap((log) => log.state.queues.all().map((one) => one.definition.source));
  return [
    // The members of every Kafka group must join again, because they may have read records that the
    // new cluster, which is built from a backup or a surviving disk, does not have.
    ...generationsOf(state.positions).map(endOfGeneration),
    ...stopsOfGroups(state.positions, endOf),
    ...endsOfOrder(state.positions),
    ...renewalsOfQueues(state.queues, endOf),
    ...renewalsOfHolds(state, id !== undefined && sources.includes(id)),
  ];
}

/** Returns a warning for each log in which a restore or a rescue stops consumer groups. */
export function stoppedGroupWarnings(
  logs: readonly NewLog[],
  running: readonly LogExtent[] = [],
): readonly string[] {
  return logs.flatMap(({ name, state }) => {
    const { length } = stopsOfGroups(state.positions, endsOf([...logs, ...running]));
    if (length === 0) return [];
    return (
      `the log ${name} has groups beyond the end of their source, which are stopped (${length}): ` +
      `see \`balsa group list${logSuffix(name)}\``
    );
  });
}

function endsOf(logs: readonly LogExtent[]): (source: LogId) => number | undefined {
  return (source) => logs.find(({ id }) => id === source)?.nextOffset;
}
