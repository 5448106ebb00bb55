import { kindOf } from "../client/shown-values.ts";
import type { Appendable, AppendInput, LogRecord } from "../client/record.ts";
import { invalid } from "../common/errors.ts";
import { isBytes, isMap } from "../common/realms.ts";
import { copyHeaders } from "../wire/records/header-map.ts";
import { isStateVersion, NEEDS_HEADER, parseNeeds } from "../wire/records/state-pieces.ts";

/** The version of a state machine that declares none. */
const FIRST_STATE_VERSION = 1;

/** Returns the `stateVersion` that a record needs, or 0 if any will do. */
export function versionNeededBy({ headers }: LogRecord): number {
  const needed = parseNeeds(headers.get(NEEDS_HEADER) ?? "");
  // Earlier releases accepted numbers that no machine can have.
  return isStateVersion(needed) ? needed : 0;
}

/** A machine may use the name `stateVersion` for something else. Then it has the first version. */
export function versionOf({ stateVersion }: { readonly stateVersion?: unknown }): number {
  return isStateVersion(stateVersion) ? stateVersion : FIRST_STATE_VERSION;
}

/**
 * Marks a record as one that only machines from version `needed` on understand.
 * @throws LogError INVALID_ARGUMENT if it would pause the very machine that appends it
 */
export function needingVersion(input: Appendable, needed: number, own: number): AppendInput {
  if (!isStateVersion(needed)) {
    const shown = typeof needed === "number" ? String(needed) : kindOf(needed);
    throw invalid(`needsState is ${shown}`, "give a whole number, such as 2");
  }
  if (needed > own) {
    throw invalid(
      `needsState is ${needed}, but the stateVersion of this state machine is ${own}`,
      `give it stateVersion = ${needed} if it understands the record`,
    );
  }
  const isValue = typeof input === "string" || isBytes(input);
  const record: AppendInput = isValue ? { value: input } : { ...input };
  const given = record.headers ?? {};
  const headers = copyHeaders<string, string>(
    isMap(given) ? given : new Map(Object.entries(given)),
  );
  return { ...record, headers: headers.set(NEEDS_HEADER, String(needed)) };
}

/** Ends the applying of records, while the node goes on replicating and voting. */
export class OutdatedMachine extends Error {
  readonly needed: number;

  constructor(offset: number, needed: number, own: number) {
    super(
      `the record at offset ${offset} needs stateVersion ${needed}, and this program has ${own}`,
    );
    this.needed = needed;
  }
}
