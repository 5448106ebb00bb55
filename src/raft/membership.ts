import { assert } from "../common/assert.ts";
import type { LogIndex, NodeId } from "../common/brand.ts";
import { isMembership, membersOf } from "../common/membership.ts";
import type { Configuration, Membership } from "./types.ts";

/** Whether a vote of `node` counts in `membership`. */
export function isVoterOf({ voters, outgoing }: Membership, node: NodeId): boolean {
  return voters.includes(node) || outgoing?.includes(node) === true;
}

/**
 * Returns the configuration to propose in order to reach `wanted`. It is joint if voters change.
 */
export function changeTo({ voters }: Membership, wanted: Membership): Membership {
  return isSame(voters, wanted.voters) ? wanted : { ...wanted, outgoing: voters };
}

/** Returns the configuration that ends a change of voters. It omits the removed members. */
export function endOfChange(joint: Membership): Membership {
  const final = { ...joint, outgoing: undefined };
  const members = membersOf(final);
  return { ...final, nodes: joint.nodes?.filter(({ nodeId }) => members.has(nodeId)) };
}

function isSame(some: readonly NodeId[], others: readonly NodeId[]): boolean {
  return some.length === others.length && some.every((node) => others.includes(node));
}

/**
 * Whether a leader may append `next` after `present`. Every majority of the one must overlap every
 * majority of the other, so a change of voters needs a joint configuration first (section 6).
 */
export function follows(present: Membership, next: Membership): boolean {
  if (!isMembership(next) || !keepsDisks(present, next)) return false;
  if (present.outgoing === undefined) return isSame(present.voters, next.outgoing ?? next.voters);
  return next.outgoing === undefined && isSame(present.voters, next.voters);
}

/** A voter is a disk. Another disk takes over its name only after the voter has been removed. */
function keepsDisks(present: Membership, { nodes = [] }: Membership): boolean {
  return nodes.every(({ nodeId, diskId }) => {
    const known = present.nodes?.find((node) => node.nodeId === nodeId)?.diskId;
    return known === undefined || known === diskId || !isVoterOf(present, nodeId);
  });
}

/**
 * The configurations of a log: the one in effect at its beginning, and those in its entries. The
 * newest is in effect as soon as it is appended, committed or not (section 6).
 */
export class Configurations {
  readonly #founding: Configuration;
  #known: Configuration[];
  /** The indexes of corrupt entries that may contain a configuration. */
  #unread: readonly LogIndex[];

  /** `founding` is in effect until the log contains a configuration entry. */
  constructor(
    founding: Membership,
    inLog: readonly Configuration[] = [],
    unread: readonly LogIndex[] = [],
  ) {
    this.#founding = { index: 0 as LogIndex, membership: founding };
    this.#known = [this.#founding, ...inLog];
    this.#unread = unread;
  }

  /** False while a corrupt entry after the current configuration may contain a newer one. */
  get isCurrentKnown(): boolean {
    return this.unreadAfterCurrent.length === 0;
  }

  /** The indexes of those entries. */
  get unreadAfterCurrent(): readonly LogIndex[] {
    return this.#unread.filter((index) => index > this.current.index);
  }

  get current(): Configuration {
    const current = this.#known.at(-1);
    assert(current !== undefined, "a log has a configuration");
    return current;
  }

  /** A leader appends a configuration only when the one before it is committed. */
  get committedIndex(): LogIndex {
    return (this.#known.at(-2) ?? this.#founding).index;
  }

  /**
   * Returns the voters of which a majority had to store the entry at `index` to commit it. A change
   * that began later could not commit it without them, and a change that had begun earlier needs a
   * majority of the new voters from its first entry to its last.
   *
   * Returns undefined if their names may stand for other disks by now, which takes two later
   * configurations, or if this node joined later and does not know them.
   */
  votersOf(index: LogIndex): readonly NodeId[] | undefined {
    const mayHideChange = this.#unread.some((unread) => unread < this.current.index);
    if (index <= this.committedIndex || mayHideChange) return undefined;
    const { voters } = this.at(index).membership;
    return voters.length > 0 ? voters : undefined;
  }

  /** Returns the newest configuration at or before `index`. */
  at(index: LogIndex): Configuration {
    return this.#known.findLast((known) => known.index <= index) ?? this.current;
  }

  append(configuration: Configuration): void {
    assert(configuration.index > this.current.index, "configurations are appended in order");
    this.#known.push(configuration);
  }

  /** Records that the corrupt entry at `index` was repaired, unless it was truncated meanwhile. */
  repaired(index: LogIndex, membership: Membership | undefined): void {
    if (!this.#unread.includes(index)) return;
    this.#unread = this.#unread.filter((unread) => unread !== index);
    if (membership === undefined) return;
    const before = this.#known.findLastIndex((known) => known.index < index);
    this.#known.splice(before + 1, 0, { index, membership });
  }

  truncateSuffix(from: LogIndex): void {
    this.#unread = this.#unread.filter((index) => index < from);
    while (this.current.index >= from) this.#known.pop();
  }

  /** Forgets the configurations that were replaced before the new start of the log. */
  truncatePrefix(last: LogIndex): void {
    this.#unread = this.#unread.filter((index) => index > last);
    const first = this.at(last).index;
    this.#known = this.#known.filter(({ index }) => index >= first);
  }

  /** Starts over after a snapshot, with its configuration `first`, or else the founding one. */
  reset(first: Configuration | undefined): void {
    this.#known = [first ?? this.#founding];
    this.#unread = [];
  }
}
