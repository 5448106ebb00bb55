import { shown } from "../lab.ts";
import { Violation } from "./properties.ts";
import type { Entry, Status } from "./starter.ts";

/** A checked copy of a node's status. An entry or a log that has not changed is the same object. */
export type NodeState = Readonly<Required<Status>>;

export const INITIAL_STATE: NodeState = {
  role: "follower",
  term: 0,
  log: [],
  commitIndex: 0,
  snapshotIndex: 0,
};

const ROLES: readonly unknown[] = ["follower", "candidate", "leader"];

export function lastIndexOf({ snapshotIndex, log }: NodeState): number {
  return snapshotIndex + log.length;
}

export function entryAt({ snapshotIndex, log }: NodeState, index: number): Entry | undefined {
  return index > snapshotIndex ? log[index - snapshotIndex - 1] : undefined;
}

export function isSameEntry(entry: Entry, other: Entry | undefined): boolean {
  return entry.term === other?.term && entry.command === other.command;
}

/** Whether the node has the entry in its log, or has a snapshot that covers its index. */
export function holds(state: NodeState, index: number, entry: Entry): boolean {
  return index <= state.snapshotIndex || isSameEntry(entry, entryAt(state, index));
}

/** Returns the index of the first entry that a node had before, and has deleted or replaced. */
export function firstRemoved(before: NodeState, now: NodeState): number | undefined {
  if (before.log === now.log) return undefined;
  const first = before.snapshotIndex + 1;
  const at = before.log.findIndex((entry, place) => !holds(now, first + place, entry));
  return at < 0 ? undefined : first + at;
}

export function commandText(command: string | null): string {
  return command === null ? "a no-op" : JSON.stringify(command);
}

export function entryText({ command, term }: Entry): string {
  return `${commandText(command)} of term ${term}`;
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Checks and copies what `status` has returned. Without `hasLog`, only role and term count. */
export function stateOf(
  node: string,
  status: Status | undefined,
  before: NodeState,
  hasLog: boolean,
): NodeState {
  const wrong = (name: string, value: unknown, right: string): Violation =>
    new Violation("Interface", `In status(), ${name} is ${shown(value)}, not ${right}.`, node);

  if (!status) throw wrong("the result", status, "an object");
  const { role, term, log, commitIndex, snapshotIndex = 0 } = status;
  if (!ROLES.includes(role)) throw wrong("role", role, "follower, candidate or leader");
  if (!isCount(term)) throw wrong("term", term, "a whole number");
  if (!hasLog) return { ...INITIAL_STATE, role, term };

  if (!Array.isArray(log)) throw wrong("log", log, "the array of entries that part 2 needs");
  if (!isCount(commitIndex)) throw wrong("commitIndex", commitIndex, "0 or an index");
  if (!isCount(snapshotIndex)) throw wrong("snapshotIndex", snapshotIndex, "0 or an index");

  const isUnchanged =
    snapshotIndex === before.snapshotIndex &&
    log.length === before.log.length &&
    before.log.every((entry, at) => isSameEntry(entry, log[at]));
  if (isUnchanged) return { role, term, log: before.log, commitIndex, snapshotIndex };

  const copy = Array.from(log, (entry: Entry | undefined, at): Entry => {
    const known = entryAt(before, snapshotIndex + 1 + at);
    if (known !== undefined && isSameEntry(known, entry)) return known;
    if (isEntry(entry)) return { term: entry.term, command: entry.command };
    throw wrong(`log[${at}]`, entry, "an entry with a command and a term (leave out a dummy)");
  });
  return { role, term, log: copy, commitIndex, snapshotIndex };
}

function isEntry(entry: Entry | undefined): entry is Entry {
  const { term, command } = entry ?? {};
  return isCount(term) && term > 0 && (command === null || typeof command === "string");
}
