import { failInvariant } from "../../../src/common/assert.ts";
import type { NodeId } from "../../../src/common/brand.ts";
import type { Configuration, Membership } from "../../../src/raft/index.ts";
import { configurationsIn, type Entry, namedDisk } from "./test-disk.ts";
import type { TestNode } from "./test-node.ts";

/** An entry with all entries before it. Equal prefixes are the same object. */
interface Prefix {
  readonly id: number;
  readonly term: number;
  /** The newest configuration among the entries. */
  readonly configuration: Configuration | undefined;
  readonly longer: Map<string, Prefix>;
}

const EMPTY: Prefix = { id: 0, term: 0, configuration: undefined, longer: new Map() };
let prefixes = 0;

function prefixesOf(entries: readonly Entry[]): readonly Prefix[] {
  let last = EMPTY;
  return entries.map(({ term, value }, at) => {
    const key = `${term} ${value}`;
    const prefix = last.longer.get(key) ?? {
      id: ++prefixes,
      term,
      configuration: configurationsIn([value], at)[0] ?? last.configuration,
      longer: new Map(),
    };
    last.longer.set(key, prefix);
    last = prefix;
    return prefix;
  });
}

/** A node's disk, and the claims of its core. The logs include what a snapshot covers. */
export interface View {
  readonly nodeId: NodeId;
  readonly diskId: string;
  readonly log: readonly Prefix[];
  readonly synced: readonly Prefix[];
  readonly term: number;
  readonly leads: boolean;
  readonly commitIndex: number;
  /** The index of the configuration in use. Undefined if a corrupt entry may hide a newer one. */
  readonly configurationIndex: number | undefined;
}

export function viewOf({ disk, nodeId, status }: TestNode): View {
  return {
    nodeId,
    diskId: disk.diskId,
    log: prefixesOf(disk.entries),
    synced: prefixesOf(disk.synced),
    term: status.currentTerm,
    leads: status.role === "leader",
    commitIndex: status.commitIndex,
    configurationIndex: disk.firstFaulty === undefined ? status.configuration.index : undefined,
  };
}

interface Commit {
  readonly prefix: Prefix;
  /** A commit binds the nodes from this term on. An older leader may not know of it. */
  readonly inTerm: number;
}

/**
 * What is committed, and who has led. It reads the commits from the disks, so it also protects an
 * entry of whose commit no core knows. It is immutable, so that a search can branch from it.
 */
export class History {
  /** Equal for equal histories. */
  readonly key: string;
  readonly #founding: Membership;
  readonly #commits: readonly Commit[];
  readonly #leaders: Readonly<Record<number, NodeId>>;

  constructor(
    founders: readonly NodeId[],
    commits: readonly Commit[] = [],
    leaders: Readonly<Record<number, NodeId>> = {},
  ) {
    this.#founding = { voters: founders };
    this.#commits = commits;
    this.#leaders = leaders;
    const terms = commits.map(({ inTerm }) => inTerm);
    this.key = JSON.stringify([commits.at(-1)?.prefix.id, terms, leaders]);
  }

  /** The history after the nodes went from `before` to `views`. @throws if that is unsafe. */
  after(before: readonly View[], views: readonly View[]): History {
    let commits = this.#commits;
    let leaders = this.#leaders;
    for (const view of views) {
      const { leads, log, nodeId, term } = view;
      if (leads && leaders[term] === undefined) leaders = { ...leaders, [term]: nodeId };
      if (leads && leaders[term] !== nodeId) {
        failInvariant(`Election Safety: ${leaders[term]} and ${nodeId} lead term ${term}`);
      }
      const index = Math.max(view.commitIndex, leads ? this.#storedInTerm(view, views) : 0);
      const known = Math.min(index, commits.length);
      if (index > log.length || (known > 0 && log[known - 1] !== commits[known - 1]?.prefix)) {
        failInvariant(`State Machine Safety: ${nodeId} commits other entries up to ${index}`);
      }
      if (index === known) continue;
      if (!this.#isOnMajority(view, index, this.#membersAt(view, index), views)) {
        failInvariant(`Durability: ${nodeId} commits entry ${index}, which no majority has`);
      }
      commits = [
        ...commits,
        ...log.slice(known, index).map((prefix) => ({ prefix, inTerm: term })),
      ];
    }
    views.forEach((view, at) => {
      if (view !== before[at] || commits !== this.#commits) checkKept(commits, before[at], view);
      checkConfiguration(view);
    });
    if (commits === this.#commits && leaders === this.#leaders) return this;
    return new History(this.#founding.voters, commits, leaders);
  }

  /** The last new entry of the leader's term that a majority has stored in that term, or 0. */
  #storedInTerm(leader: View, views: readonly View[]): number {
    const { log, term } = leader;
    for (let index = log.length; index > this.#commits.length; index--) {
      if (log[index - 1]?.term !== term) break;
      const inTerm = views.filter((view) => view.term === term);
      if (this.#isOnMajority(leader, index, this.#membersAt(leader, log.length), inTerm)) {
        return index;
      }
    }
    return 0;
  }

  #membersAt({ log }: View, index: number): Membership {
    const { index: since, membership = this.#founding } = log[index - 1]?.configuration ?? {};
    // Once the change has ended, the new voters commit the entries in its middle alone.
    const hasEnded = since !== index && since !== log.at(-1)?.configuration?.index;
    return hasEnded ? { ...membership, outgoing: undefined } : membership;
  }

  #isOnMajority(
    { log }: View,
    index: number,
    members: Membership,
    views: readonly View[],
  ): boolean {
    const holders = views.filter(
      ({ diskId, nodeId, synced }) =>
        synced[index - 1] === log[index - 1] && diskId === namedDisk(members, nodeId),
    );
    const agree = (voters: readonly NodeId[]): boolean =>
      2 * holders.filter(({ nodeId }) => voters.includes(nodeId)).length > voters.length;
    return agree(members.voters) && (members.outgoing === undefined || agree(members.outgoing));
  }
}

function checkConfiguration({ configurationIndex: used, log, nodeId }: View): void {
  const newest = log.at(-1)?.configuration?.index ?? 0;
  if (used !== undefined && used !== newest) {
    failInvariant(`Membership: ${nodeId} uses configuration ${used}, but its newest is ${newest}`);
  }
}

function checkKept(commits: readonly Commit[], before: View | undefined, view: View): void {
  const { diskId, leads, log, nodeId, term } = view;
  commits.forEach(({ inTerm, prefix }, at) => {
    if (term < inTerm || log[at] === prefix) return;
    if (before?.diskId === diskId && before.synced[at] === prefix && before.log[at] === prefix) {
      failInvariant(`Durability: ${nodeId} deletes entry ${at + 1}, which is committed`);
    }
    if (leads) {
      failInvariant(`Leader Completeness: ${nodeId} leads term ${term} without entry ${at + 1}`);
    }
  });
}
