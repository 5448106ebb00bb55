import type {
  Answer,
  MemberIdentity,
  GroupEvent,
  GroupView,
  MemberMetadata,
  StoredGroup,
  Verdict,
} from "./events.ts";
import { bytesOf, Group, staticMember } from "./group.ts";

const MAX_KAFKA_MEMBERS = 4096;
const MAX_KAFKA_MEMBER_BYTES = 32 << 20;
const MAX_KAFKA_GROUP_MEMBERS = 256;
const MAX_KAFKA_GROUP_BYTES = 4 << 20;
const MAX_MEMBER_PROTOCOLS = 16;
const MIN_KAFKA_SESSION_MS = 1000;
const MAX_KAFKA_SESSION_MS = 1_800_000;

/** The limits on what the coordinator keeps in memory. Only a group with members takes any. */
export const GROUP_LIMITS = {
  members: MAX_KAFKA_MEMBERS,
  bytes: MAX_KAFKA_MEMBER_BYTES,
  membersOfGroup: MAX_KAFKA_GROUP_MEMBERS,
  bytesOfGroup: MAX_KAFKA_GROUP_BYTES,
};

/**
 * How long a new coordinator waits before it assigns partitions, once it has heard from a member of
 * its predecessor that was not stored. Such members keep reading until their next heartbeat, which
 * standard clients send every 3 s.
 */
export const TAKEOVER_MS = 3000;

type EventOf<Type> = Extract<GroupEvent, { type: Type }>;

/**
 * The members of all Kafka groups, during one term of the default log's leader. Like the Raft core
 * it is pure: events and the time go in, and answers come out.
 */
export class Coordinator {
  readonly #name: string;
  readonly #startedMs: number;
  readonly #limits: typeof GROUP_LIMITS;
  readonly #groups = new Map<string, Group>();
  #answers: Answer[] = [];
  readonly #changed = new Set<string>();
  #revisions = 0;
  #wakeMs = Infinity;
  #members = 0;
  #bytes = 0;
  #membersSoFar = 0;
  #hasPredecessor = false;

  /** @param name begins every member id, so no other coordinator may ever have the same name */
  constructor(name: string, nowMs: number, limits = GROUP_LIMITS) {
    this.#name = name;
    this.#startedMs = nowMs;
    this.#limits = limits;
  }

  /** The groups that have members, by name. */
  get groups(): ReadonlyMap<string, GroupView> {
    return this.#groups;
  }

  /** The time at which the coordinator needs the event `timer`, or Infinity. */
  get wakeMs(): number {
    return this.#wakeMs;
  }

  /**
   * Loads a consumer group that an earlier coordinator has stored. Call it before the first `step`.
   */
  restore(stored: StoredGroup): void {
    this.#change(this.#startedMs, stored.name, (group) => group.restore(this.#startedMs, stored));
  }

  /**
   * Returns the groups that must be stored, because they have changed since this method last ran.
   */
  takeChanged(): readonly string[] {
    const changed = [...this.#changed];
    this.#changed.clear();
    return changed;
  }

  step(nowMs: number, event: GroupEvent): readonly Answer[] {
    if (event.type === "timer") {
      this.#wakeMs = Infinity;
      for (const name of this.#groups.keys()) this.#change(nowMs, name, () => {});
    } else {
      if ("memberId" in event) this.#hasPredecessor ||= this.#isForgotten(event);
      this.#change(nowMs, event.group, (group) => this.#handle(nowMs, group, event));
    }
    const answers = this.#answers;
    this.#answers = [];
    return answers;
  }

  /** Whether the caller was a member under an earlier coordinator, and is unknown to this one. */
  #isForgotten({ group, memberId }: Pick<MemberIdentity, "group" | "memberId">): boolean {
    if (memberId === "" || memberId.startsWith(`${this.#name}-`)) return false;
    return this.#groups.get(group)?.members.has(memberId) !== true;
  }

  /** Changes one group, and keeps the totals and the timer up to date. */
  #change(nowMs: number, name: string, change: (group: Group) => void): void {
    const notBeforeMs = this.#startedMs + (this.#hasPredecessor ? TAKEOVER_MS : 0);
    const group =
      this.#groups.get(name) ?? new Group((answer) => this.#answers.push(answer), notBeforeMs);

    // During the change, the totals are those of the other groups.
    this.#members -= group.members.size;
    this.#bytes -= group.bytes;

    change(group);
    group.advance(nowMs);
    if (group.hasChanged) {
      group.hasChanged = false;
      group.revision = `${this.#name}-${++this.#revisions}`;
      this.#changed.add(name);
    }

    this.#members += group.members.size;
    this.#bytes += group.bytes;

    if (group.members.size === 0) return void this.#groups.delete(name);
    this.#groups.set(name, group);
    this.#wakeMs = Math.min(this.#wakeMs, group.wakeMs(nowMs));
  }

  #handle(nowMs: number, group: Group, event: Exclude<GroupEvent, { type: "timer" }>): void {
    if (event.type === "reset") return group.reset(nowMs);
    if (event.type === "abandoned") return group.abandon(nowMs, event.ticket);
    if (event.type === "answerDelayed") return group.answerDelayed(event.id);
    if (event.type === "answerSent") return group.answerSent(nowMs, event.id);
    const verdict = this.#verdictOn(nowMs, group, event);
    if (verdict !== undefined) this.#answers.push({ ticket: event.ticket, verdict });
  }

  /** Handles a request. Returns undefined if the group gives the answer, at once or later. */
  #verdictOn(
    nowMs: number,
    group: Group,
    request: EventOf<"join" | "sync" | "heartbeat" | "commit" | "leave">,
  ): Verdict | undefined {
    switch (request.type) {
      case "join":
        return this.#join(nowMs, group, request);
      case "sync":
        return this.#sync(nowMs, group, request);
      case "heartbeat":
        return hear(nowMs, group, request, "PreparingRebalance");
      case "commit":
        if (group.members.size === 0 && request.generation < 0) return "NONE";
        // Members commit before they join again, so the old generation lasts until all have joined.
        return hear(nowMs, group, request, "CompletingRebalance");
      case "leave": {
        const verdict = group.identify(request);
        if (verdict === "NONE") group.remove(nowMs, request.memberId);
        return verdict;
      }
    }
  }

  #join(nowMs: number, group: Group, request: EventOf<"join">): Verdict | undefined {
    const { memberId, profile, ticket } = request;
    const former = memberId === "" ? staticMember(group, profile.instanceId) : undefined;
    const refusal = this.#refusalOfJoin(group, former?.id ?? memberId, profile);
    if (refusal !== undefined) return refusal;
    // Assignors sort the members by id. If the oldest is first, a newcomer takes no topic from it.
    const id = memberId || `${this.#name}-${String(++this.#membersSoFar).padStart(10, "0")}`;
    if (former === undefined) group.join(nowMs, ticket, id, profile);
    else group.replace(nowMs, ticket, former.id, id, profile);
    return undefined;
  }

  #refusalOfJoin(group: Group, memberId: string, profile: MemberMetadata): Verdict | undefined {
    if (profile.sessionMs < MIN_KAFKA_SESSION_MS || profile.sessionMs > MAX_KAFKA_SESSION_MS) {
      return "INVALID_SESSION_TIMEOUT";
    }
    const known = group.members.get(memberId);
    const identity = group.identify({ memberId, instanceId: profile.instanceId });
    if (memberId !== "" && identity !== "NONE") return identity;
    const isValid = profile.protocolType !== "" && profile.protocols.length <= MAX_MEMBER_PROTOCOLS;
    if (!isValid || !group.accepts(memberId, profile)) return "INCONSISTENT_GROUP_PROTOCOL";
    const bytes = bytesOf(profile) - (known?.bytes ?? 0);
    return this.#fits(group, known ? 0 : 1, bytes) ? undefined : "GROUP_MAX_SIZE_REACHED";
  }

  #sync(nowMs: number, group: Group, request: EventOf<"sync">): Verdict | undefined {
    const { assignments, memberId, ticket } = request;
    const verdict = hear(nowMs, group, request, "PreparingRebalance");
    if (verdict !== "NONE") return verdict;
    const bytes = assignments.reduce((sum, { assignment }) => sum + assignment.length, 0);
    if (group.isAssigner(memberId) && !this.#fits(group, 0, bytes)) {
      // The others would wait for assignments that never come.
      group.remove(nowMs, memberId);
      return "GROUP_MAX_SIZE_REACHED";
    }
    if (group.isAssigner(memberId) && request.logs !== undefined) group.learnLogs(request.logs);
    group.sync(nowMs, ticket, memberId, assignments);
    return undefined;
  }

  #fits(group: Group, moreMembers: number, moreBytes: number): boolean {
    const limits = this.#limits;
    return (
      group.members.size + moreMembers <=
        Math.min(limits.membersOfGroup, limits.members - this.#members) &&
      group.bytes + moreBytes <= Math.min(limits.bytesOfGroup, limits.bytes - this.#bytes)
    );
  }
}

/** Checks the claim of a request that the group does not serve in the phase `refusedIn`. */
function hear(
  nowMs: number,
  group: Group,
  claim: MemberIdentity,
  refusedIn: Group["phase"],
): Verdict {
  const verdict = group.hear(nowMs, claim);
  return verdict === "NONE" && group.phase === refusedIn ? "REBALANCE_IN_PROGRESS" : verdict;
}
