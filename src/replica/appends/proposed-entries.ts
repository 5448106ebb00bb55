import { LogError } from "../../common/errors.ts";
import { type EntryType, FRAME_HEADER_BYTES } from "../../common/frame.ts";
import { MAX_BATCH_BYTES } from "../../common/limits.ts";
import type { Membership } from "../../raft/index.ts";
import {
  type Control,
  decodeControl,
  encodeControl,
  type Space,
  spaceFor,
} from "../../statemachine/control.ts";
import { encodeMembers } from "../../statemachine/members.ts";
import type { ProposedEntry, ReplicaContext } from "../replica-context.ts";
import type { AppendAck, AppendBatch, AppendCallback } from "./append-api.ts";

/** An entry that a leader appends besides records and settings. */
export type MaintenanceEntry = Exclude<Control, { control: "settings" }> | "noop";

/**
 * Throws if a node of any release would refuse to read the entry. That is a bug in the code that
 * made it, but once in the log, the entry would stop all nodes.
 */
export function checkReadable({ payload, type }: ProposedEntry): void {
  if (payload.length > MAX_BATCH_BYTES) {
    throw new Error(
      `a new ${type} entry has ${payload.length} bytes; the limit is ${MAX_BATCH_BYTES}`,
    );
  }
  try {
    if (type === "control") decodeControl(payload);
  } catch (cause) {
    throw new Error("a new control entry has invalid fields", { cause });
  }
}

/**
 * Returns an entry of the leader itself. On full disks it is refused like an append, unless it may
 * help to free space.
 */
export function ownEntry(
  entry: Control | "noop",
  settle: AppendCallback | undefined,
): ProposedEntry {
  const payload = entry === "noop" ? new Uint8Array(0) : encodeControl(entry);
  const batch = { payload, recordCount: 0, producer: undefined };
  if (entry === "noop") return newEntry("noop", batch, settle, "all");
  return newEntry("control", batch, settle, spaceFor(entry));
}

/** Returns a group of the leader's own entries. `settle` receives the outcome of the last one. */
export function ownEntries(
  entries: readonly (Control | "noop")[],
  settle: AppendCallback,
): readonly ProposedEntry[] {
  const last = entries.length - 1;
  return entries.map((entry, at) => ownEntry(entry, at === last ? settle : undefined));
}

export function settleOf(outcome: PromiseWithResolvers<AppendAck>): AppendCallback {
  return (result) => {
    if (result instanceof LogError) outcome.reject(result);
    else outcome.resolve(result);
  };
}

export function membersEntry(
  membership: Membership,
  settle: AppendCallback | undefined,
): ProposedEntry {
  const payload = encodeMembers(membership);
  return newEntry("config", { payload, recordCount: 0, producer: undefined }, settle, "all");
}

export function newEntry(
  type: EntryType,
  { expect, payload, recordCount, producer, rights, span, onStamp }: AppendBatch,
  settle: AppendCallback | undefined,
  space: Space = "ordinary",
): ProposedEntry {
  const bytes = FRAME_HEADER_BYTES + payload.length;
  const makesRoom = space === "all";
  const usesAllowance = space === "allowance";
  return {
    type,
    payload,
    recordCount,
    producer,
    bytes,
    makesRoom,
    usesAllowance,
    settle,
    expect,
    rights,
    span,
    onStamp,
  };
}

/**
 * Returns the error, if any, with which this leader would refuse an entry for lack of space.
 * @param space the part of the disk space that the entry may use
 */
export function lackOfSpace(
  { core, leader }: Pick<ReplicaContext, "core" | "leader">,
  space: Exclude<Space, "all">,
): LogError | undefined {
  const isLacking = core.lacksSpaceFor({ bytes: 0, usesAllowance: space === "allowance" });
  return isLacking ? leader.storageFull(core.status()) : undefined;
}
