import { hasMajority, majorityOf } from "../common/membership.ts";
import { listed } from "../common/event-text.ts";
import type { AppendRecord, EventRecord, LookupRecord, MembersPicture } from "../common/scene.ts";
import type { NodeView, SceneHistory } from "./history.ts";

/** Followers learn of a commit with the next message, so a log that grows is never quite equal. */
const COMMITS_BEHIND_MAX = 3;

/** So many entries without a majority are more than were on their way. */
const STRANDED_ENTRIES_MIN = 2;

/** The scene at one moment, as lessons and answers look at it. */
export class Moment {
  readonly history: SceneHistory;
  readonly timeMs: number;

  constructor(history: SceneHistory, timeMs: number) {
    this.history = history;
    this.timeMs = timeMs;
  }

  earlier(byMs: number): Moment {
    return new Moment(this.history, this.timeMs - byMs);
  }

  /** Without those that are added later. */
  get nodes(): readonly string[] {
    return this.history.nodes.filter((node) => this.history.at(node, this.timeMs) !== undefined);
  }

  /** Members, and nodes that run or have a log. Others may join later. */
  get known(): readonly string[] {
    return this.nodes.filter((node) => {
      const { lastIndex = 0, process } = this.of(node);
      return process === "up" || lastIndex > 0 || this.membershipOf(node) !== undefined;
    });
  }

  of(node: string): NodeView {
    return this.history.at(node, this.timeMs) ?? {};
  }

  get running(): readonly string[] {
    return this.nodes.filter((node) => this.of(node).process === "up");
  }

  /** Nodes whose process has ended. A paused process has not. */
  get stopped(): readonly string[] {
    return this.nodes.filter((node) => {
      const { process } = this.of(node);
      return process === "down" || process === "halted" || process === "unreachable";
    });
  }

  /** The leader of the highest term. An older one may not know yet that it was replaced. */
  get leader(): string | undefined {
    const leaders = this.running.filter((node) => this.of(node).role === "leader");
    return leaders.sort((a, b) => this.termOf(b) - this.termOf(a))[0];
  }

  /** The leader, once it accepts appends. */
  get readyLeader(): string | undefined {
    const { leader } = this;
    return leader !== undefined && this.of(leader).ready === true ? leader : undefined;
  }

  /** Running nodes beside the leader; none while there is no leader. */
  get followers(): readonly string[] {
    const { leader } = this;
    return leader === undefined ? [] : this.running.filter((node) => node !== leader);
  }

  /** By the newest configuration of the leader, or of any node. Until one is known: all nodes. */
  get members(): MembersPicture {
    const { leader, nodes } = this;
    const known = (leader === undefined ? nodes : [leader]).flatMap(
      (node) => this.of(node).members ?? [],
    );
    const newest = known.sort((a, b) => b.index - a.index)[0];
    return newest === undefined || newest.voters.length === 0
      ? { index: 0, voters: nodes }
      : newest;
  }

  /** Absent: it is no member. */
  membershipOf(node: string): "voter" | "learner" | undefined {
    const { learners = [], outgoing = [], voters } = this.members;
    if (voters.includes(node) || outgoing.includes(node)) return "voter";
    return learners.includes(node) ? "learner" : undefined;
  }

  /** Whether `nodes` are a majority of the voters; of those before a change, too. */
  isMajority(nodes: readonly string[]): boolean {
    return hasMajority(this.members, (voter) => nodes.includes(voter));
  }

  /** `a majority is 2 of 3`; while the voters change: of both groups. */
  get majorityText(): string {
    const { outgoing, voters } = this.members;
    const groups = outgoing === undefined ? [voters] : [voters, outgoing];
    const needed = groups.map((voters) => {
      const among = groups.length === 1 ? voters.length : listed(voters);
      return `${majorityOf(voters)} of ${among}`;
    });
    return `a majority is ${needed.join(", and ")}`;
  }

  termOf(node: string): number {
    return this.of(node).term ?? 0;
  }

  /** Last entry that any node knows to be committed. */
  get commitIndex(): number {
    return Math.max(0, ...this.nodes.map((node) => this.of(node).commitIndex ?? 0));
  }

  /** Committed records since the beginning of the log. */
  get records(): number {
    return Math.max(0, ...this.nodes.map((node) => this.of(node).highWatermark ?? 0));
  }

  /** All members run and have the committed entries. */
  get isLevel(): boolean {
    const enough = this.commitIndex - COMMITS_BEHIND_MAX;
    const members = this.nodes.filter((node) => this.membershipOf(node) !== undefined);
    return (
      this.readyLeader !== undefined &&
      members.every((node) => this.running.includes(node)) &&
      members.every((node) => (this.of(node).commitIndex ?? 0) >= enough)
    );
  }

  /** Whether `node` led when it was last seen running. */
  ledBefore(node: string): boolean {
    const last = this.history
      .rolesOf(node)
      .findLast(({ timeMs, process }) => timeMs <= this.timeMs && process === "up");
    return last?.role === "leader";
  }

  /** A node that was cut off while it led, and has entries that it could not commit. */
  get strandedLeader(): string | undefined {
    return this.running.find((node) => {
      const { lastIndex = 0, commitIndex = 0, term } = this.of(node);
      const hasLed = this.history
        .rolesOf(node)
        .some((period) => period.role === "leader" && period.term === term);
      return hasLed && this.isCutOff(node) && lastIndex - commitIndex >= STRANDED_ENTRIES_MIN;
    });
  }

  /** Whether the process of a leader has ended after `begin`. */
  hasLostLeader(begin: Moment): boolean {
    const running = new Set(begin.running);
    return this.stopped.some((node) => running.has(node) && this.ledBefore(node));
  }

  /** Sealed segments of `node`, oldest first. */
  sealedOf(node: string): NonNullable<NodeView["segments"]> {
    return this.of(node).segments?.filter(({ state }) => state === "sealed") ?? [];
  }

  isCutOff(node: string): boolean {
    const cut = this.history.cutLinksAt(this.timeMs);
    return this.nodes.every((other) => other === node || cut.has(`${other}>${node}`));
  }

  /** The term of an entry on a node; absent: its log does not have it. */
  termAt(node: string, index: number): number | undefined {
    const { terms = [], lastIndex = 0 } = this.of(node);
    return index > lastIndex ? undefined : terms.findLast(([first]) => first <= index)?.[1];
  }

  /** The events of this name after `begin`. */
  eventsSince(begin: Moment, name: string): readonly EventRecord[] {
    return this.history
      .eventsBetween(begin.timeMs, this.timeMs)
      .filter(({ event }) => event === name);
  }

  /** An event of this name after `begin`. */
  happened(event: string, begin: Moment, node?: string): boolean {
    return this.eventsSince(begin, event).some((one) => node === undefined || one.node === node);
  }

  /** Lookups after `begin`. */
  lookupsSince(begin: Moment): readonly LookupRecord[] {
    return this.#since(begin, this.history.lookups);
  }

  /** Outcomes of appends after `begin`. */
  appendsSince(begin: Moment): readonly AppendRecord[] {
    return this.#since(begin, this.history.appends);
  }

  /** From the end, since a lesson looks at the last seconds of a long scene. */
  #since<T extends { readonly timeMs: number }>(begin: Moment, all: readonly T[]): readonly T[] {
    const found: T[] = [];
    for (let at = all.length - 1; at >= 0; at--) {
      const record = all[at];
      if (record === undefined || record.timeMs <= begin.timeMs) break;
      if (record.timeMs <= this.timeMs) found.push(record);
    }
    return found.reverse();
  }
}
