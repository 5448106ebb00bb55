import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import type { Membership } from "../common/membership.ts";
import { type Control, encodeControl } from "../statemachine/control.ts";
import { encodeMembers } from "../statemachine/members.ts";
import type { StampInput } from "../storage/types.ts";

/* Entries that a restore or a rescue appends while no node runs. */
const WITHOUT_RECORDS = { recordCount: 0, producer: undefined } as const;

export function controlEntry(control: Control): StampInput {
  return { ...WITHOUT_RECORDS, type: "control", payload: encodeControl(control) };
}

export function membersEntry(membership: Membership): StampInput {
  return { ...WITHOUT_RECORDS, type: "config", payload: encodeMembers(membership) };
}

/** Returns the warning about consumer groups that a restore or a rescue stops. */
export function stoppedText(logName: string | undefined, groups: number): string {
  const name = logName ?? DEFAULT_LOG_NAME;
  return (
    `the log ${name} has groups beyond the end of their source, which are stopped (${groups}): ` +
    `see \`balsa group list --log ${name}\``
  );
}
