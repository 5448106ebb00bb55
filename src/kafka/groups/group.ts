import type {
  Answer,
  Assignment,
  MemberIdentity,
  GroupView,
  Joined,
  MemberView,
  Phase,
  MemberMetadata,
  StoredGroup,
  RequestId,
  Verdict,
} from "./events.ts";

export const NO_BYTES: Uint8Array = new Uint8Array(0);

interface Member extends MemberView {
  profile: MemberMetadata;
  assignment: Uint8Array;
  /** The size of the profile. */
  bytes: number;
  heardMs: number;
  /** The request that waits: a join while the group prepares a rebalance, and otherwise a sync. */
  waiting: RequestId | undefined;
  /** Whether the group waits for the member's join or sync. */
  isAwaited: boolean;
  /** The number of answers that are decided, but are sent only when the group has been stored. */
  delayedAnswers: number;
  /** The time at which the last delayed answer was sent. */
  answeredMs: number;
  isNew: boolean;
}

/**
 * One group in Kafka's classic protocol. A rebalance has two rounds. First all members join, which
 * forms a generation. Then all ask for their assignments, which the oldest member computes. A
 * member that misses a round or its heartbeats is removed, and that starts the next rebalance.
 */
export class Group implements GroupView {
  revision: string | undefined;
  /** True after a change that has to be stored. The coordinator then assigns a new `revision`. */
  hasChanged = false;
  phase: Phase = "Stable";
  generation = 0;
  protocol = "";
  /** The members, oldest first. The first is the group's leader. */
  readonly members = new Map<string, Member>();
  readonly #answer: (answer: Answer) => void;
  /** No generation is formed before this time. */
  readonly #notBeforeMs: number;
  /** The time at which the awaited members are removed. */
  #roundEndsMs = 0;

  constructor(answer: (answer: Answer) => void, notBeforeMs: number) {
    this.#answer = answer;
    this.#notBeforeMs = notBeforeMs;
  }

  /**
   * Takes over the members that an earlier coordinator stored, and restarts their session timeouts.
   */
  restore(nowMs: number, stored: StoredGroup): void {
    this.revision = stored.revision;
    this.generation = stored.generation;
    this.protocol = stored.protocol;
    for (const member of stored.members) {
      const { id, profile } = member;
      this.members.set(id, { ...newMember(id, profile, nowMs), ...member, isAwaited: false });
    }
    if (!stored.isStable) this.#rebalance(nowMs);
  }

  /** The memory that the members' profiles and assignments take. */
  get bytes(): number {
    let bytes = 0;
    for (const member of this.members.values()) bytes += member.bytes + member.assignment.length;
    return bytes;
  }

  /** Returns the next time at which {@link advance} has something to do. */
  wakeMs(nowMs: number): number {
    let wakeMs = nowMs < this.#notBeforeMs ? this.#notBeforeMs : Infinity;
    for (const member of this.members.values()) wakeMs = Math.min(wakeMs, this.#endOf(member));
    return wakeMs;
  }

  /** Returns whether a member with this profile has a protocol in common with all the others. */
  accepts(memberId: string, profile: MemberMetadata): boolean {
    const others = [...this.members.values()].filter(({ id }) => id !== memberId);
    const isSameType = others.every((one) => one.profile.protocolType === profile.protocolType);
    return isSameType && commonProtocols(profile, others).length > 0;
  }

  /**
   * Handles a join. A member that only repeats its join gets the current generation again. The
   * leader of a stable group starts a rebalance, because it joins to assign new partitions.
   */
  join(nowMs: number, ticket: RequestId, id: string, profile: MemberMetadata): void {
    const member = this.members.get(id);
    const [leader] = this.members.values();
    const mayRepeat =
      this.phase === "Stable" ? member !== leader : this.phase !== "PreparingRebalance";
    if (!member || !leader || !mayRepeat || !isSameJoin(member, profile, this.protocol)) {
      return this.#joinNextGeneration(nowMs, ticket, id, profile);
    }

    // The join replaces a sync that waits, so the member has to repeat that too.
    member.isAwaited ||= member.waiting !== undefined;
    this.#release(nowMs, member, { verdict: "REBALANCE_IN_PROGRESS" });
    member.heardMs = nowMs;
    this.#answer({ ticket, verdict: "NONE", joined: this.#joined(member, leader) });
  }

  #joinNextGeneration(nowMs: number, ticket: RequestId, id: string, profile: MemberMetadata): void {
    const member = this.members.get(id) ?? newMember(id, profile, nowMs);
    member.profile = profile;
    member.bytes = bytesOf(profile);
    this.members.set(id, member);
    this.#rebalance(nowMs);
    this.#wait(nowMs, member, ticket);
  }

  /**
   * Replaces a static member by its restarted instance, and fences the old instance. The group
   * rebalances only if it is not stable, or the old assignments may no longer be valid.
   */
  replace(
    nowMs: number,
    ticket: RequestId,
    formerId: string,
    id: string,
    profile: MemberMetadata,
  ): void {
    const former = this.members.get(formerId) as Member;
    this.#release(nowMs, former, { verdict: "FENCED_INSTANCE_ID" });

    const member = { ...former, id, profile, bytes: bytesOf(profile), delayedAnswers: 0 };
    const members = [...this.members.values()].map((one) => (one === former ? member : one));
    this.members.clear();
    for (const one of members) this.members.set(one.id, one);
    this.hasChanged = true;

    const [leader = member] = members;
    const isSame =
      hasSameSubscription(former.profile, profile) &&
      electedProtocol(leader, members) === this.protocol;
    if (this.phase !== "Stable" || !isSame) {
      return this.#joinNextGeneration(nowMs, ticket, id, profile);
    }

    this.#wait(nowMs, member, ticket);
    const joined = { ...this.#joined(member, leader), formerId };
    this.#release(nowMs, member, { verdict: "NONE", joined });
  }

  /**
   * Checks that the caller is a member of the group. A caller with a `group.instance.id` is fenced
   * if a newer process has joined with the same instance id.
   */
  identify({ instanceId, memberId }: Pick<MemberIdentity, "instanceId" | "memberId">): Verdict {
    const member = instanceId ? staticMember(this, instanceId) : this.members.get(memberId);
    if (member === undefined) return "UNKNOWN_MEMBER_ID";
    return member.id === memberId ? "NONE" : "FENCED_INSTANCE_ID";
  }

  /** Checks the member id and generation of a request. A valid request counts as a heartbeat. */
  hear(nowMs: number, claim: MemberIdentity): Verdict {
    const verdict = this.identify(claim);
    if (verdict !== "NONE") return verdict;
    if (claim.generation !== this.generation) return "ILLEGAL_GENERATION";
    const member = this.members.get(claim.memberId) as Member;
    member.heardMs = nowMs;
    return "NONE";
  }

  /** Whether the assignments of this member's sync would be taken as those of the generation. */
  isAssigner(memberId: string): boolean {
    return this.phase === "CompletingRebalance" && this.members.keys().next().value === memberId;
  }

  /**
   * Fills in the log id of each subscribed topic that did not exist yet when the member subscribed.
   * The group's leader may assign such a topic, and the topic's log id is needed to notice a later
   * deletion of the topic.
   */
  learnLogs(logs: MemberMetadata["topics"]): void {
    for (const member of this.members.values()) {
      const topics = new Map(member.profile.topics);
      for (const [name, log] of topics) topics.set(name, log ?? logs.get(name));
      member.profile = { ...member.profile, topics };
    }
  }

  /** Handles the sync of a member of the current generation, after the round of joins. */
  sync(nowMs: number, ticket: RequestId, id: string, assignments: readonly Assignment[]): void {
    this.#wait(nowMs, this.members.get(id) as Member, ticket);
    if (this.isAssigner(id)) {
      for (const { assignment, memberId } of assignments) {
        const member = this.members.get(memberId);
        if (member !== undefined) member.assignment = assignment;
      }
      this.phase = "Stable";
      this.hasChanged = true;
    }
    if (this.phase !== "Stable") return;
    for (const member of this.members.values()) {
      this.#release(nowMs, member, { verdict: "NONE", assignment: member.assignment });
    }
  }

  remove(nowMs: number, id: string): void {
    const member = this.members.get(id);
    if (member === undefined) return;
    this.#release(nowMs, member, { verdict: "UNKNOWN_MEMBER_ID" });
    this.members.delete(id);
    this.hasChanged ||= !member.isNew;
    this.#rebalance(nowMs);
  }

  /**
   * Removes all members, because the group is being deleted or moved to other offsets (a seek).
   * This method does not set `hasChanged`, because the deletion or the seek stores the change.
   */
  reset(nowMs: number): void {
    for (const member of this.members.values()) {
      this.#release(nowMs, member, { verdict: "UNKNOWN_MEMBER_ID" });
    }
    this.members.clear();
  }

  abandon(nowMs: number, ticket: RequestId): void {
    const member = [...this.members.values()].find(({ waiting }) => waiting === ticket);
    if (member === undefined) return;
    member.waiting = undefined;
    member.isAwaited = true;
    member.heardMs = nowMs;
    // The client does not know this id, so it will come back as another member.
    if (member.isNew) this.remove(nowMs, member.id);
  }

  answerDelayed(id: string): void {
    const member = this.members.get(id);
    if (member !== undefined) member.delayedAnswers++;
  }

  /**
   * Called when the delayed answer to a join or sync has been sent. Restarts the member's timeouts,
   * because the member could do nothing while it waited for that answer.
   */
  answerSent(nowMs: number, id: string): void {
    const member = this.members.get(id);
    if (member === undefined) return;
    member.delayedAnswers--;
    member.answeredMs = nowMs;
    member.heardMs = nowMs;
  }

  /** Removes the members whose time is over, and forms a generation if all others have joined. */
  advance(nowMs: number): void {
    const late = [...this.members.values()].filter((member) => this.#endOf(member) <= nowMs);
    for (const { id } of late) this.remove(nowMs, id);
    if (this.phase !== "PreparingRebalance" || nowMs < this.#notBeforeMs) return;
    const members = [...this.members.values()];
    if (!members.some(({ isAwaited }) => isAwaited)) this.#formGeneration(nowMs, members);
  }

  /** Returns when the member is removed. One that waits for an answer cannot send heartbeats. */
  #endOf({ answeredMs, delayedAnswers, heardMs, isAwaited, profile, waiting }: Member): number {
    if (waiting !== undefined || delayedAnswers > 0) return Infinity;
    const roundEndsMs = Math.max(this.#roundEndsMs, answeredMs + profile.rebalanceMs);
    return Math.min(heardMs + profile.sessionMs, isAwaited ? roundEndsMs : Infinity);
  }

  #rebalance(nowMs: number): void {
    if (this.phase === "PreparingRebalance") return;
    for (const member of this.members.values()) {
      this.#release(nowMs, member, { verdict: "REBALANCE_IN_PROGRESS" });
    }
    this.#beginRound(nowMs, "PreparingRebalance");
  }

  #formGeneration(nowMs: number, members: readonly Member[]): void {
    const [leader] = members;
    if (leader === undefined) return;
    this.generation++;
    // `accepts` has made sure that there is one.
    this.protocol = electedProtocol(leader, members) as string;
    for (const member of members) {
      member.isNew = false;
      member.assignment = NO_BYTES;
      this.#release(nowMs, member, { verdict: "NONE", joined: this.#joined(member, leader) });
    }
    this.#beginRound(nowMs, "CompletingRebalance");
  }

  #joined(member: Member, leader: Member): Joined {
    const { generation, protocol } = this;
    const members = (member === leader ? [...this.members.values()] : []).map((one) => ({
      memberId: one.id,
      instanceId: one.profile.instanceId,
      metadata: metadataOf(one, protocol),
    }));
    return { generation, protocol, leader: leader.id, memberId: member.id, members };
  }

  #beginRound(nowMs: number, phase: Phase): void {
    this.phase = phase;
    this.#roundEndsMs = nowMs;
    for (const member of this.members.values()) {
      member.isAwaited = true;
      this.#roundEndsMs = Math.max(this.#roundEndsMs, nowMs + member.profile.rebalanceMs);
    }
  }

  #wait(nowMs: number, member: Member, ticket: RequestId): void {
    // A client that gave up waiting repeats its request on another connection.
    this.#release(nowMs, member, { verdict: "REBALANCE_IN_PROGRESS" });
    member.waiting = ticket;
    member.isAwaited = false;
  }

  /** Answers the member's waiting request, if it has one. Its session starts again then. */
  #release(nowMs: number, member: Member, answer: Omit<Answer, "ticket">): void {
    if (member.waiting === undefined) return;
    this.#answer({ ticket: member.waiting, ...answer });
    member.waiting = undefined;
    member.heardMs = nowMs;
  }
}

function newMember(id: string, profile: MemberMetadata, heardMs: number): Member {
  const state = { waiting: undefined, isAwaited: true, isNew: true };
  const times = { heardMs, delayedAnswers: 0, answeredMs: -Infinity };
  return { id, profile, assignment: NO_BYTES, bytes: bytesOf(profile), ...times, ...state };
}

export function staticMember(
  group: GroupView | undefined,
  instanceId: string | null,
): MemberView | undefined {
  if (!instanceId) return undefined;
  return [...(group?.members.values() ?? [])].find((one) => one.profile.instanceId === instanceId);
}

function hasSameSubscription(one: MemberMetadata, other: MemberMetadata): boolean {
  return (
    one.protocolType === other.protocolType &&
    one.partitions === other.partitions &&
    one.topics.size === other.topics.size &&
    [...one.topics].every(([name, log]) => other.topics.has(name) && other.topics.get(name) === log)
  );
}

/** Compares only the metadata of the protocol in use, because a stored group has no other. */
function isSameJoin(member: Member, profile: MemberMetadata, protocol: string): boolean {
  const known = member.profile;
  return (
    hasSameSubscription(known, profile) &&
    known.sessionMs === profile.sessionMs &&
    known.rebalanceMs === profile.rebalanceMs &&
    known.protocols.length === profile.protocols.length &&
    known.protocols.every(({ name }, at) => name === profile.protocols[at]?.name) &&
    Buffer.compare(metadataOf(member, protocol), metadataOf({ profile }, protocol)) === 0
  );
}

/** Returns the protocols of `profile` that all `members` support, in its order of preference. */
function commonProtocols(profile: MemberMetadata, members: readonly Member[]): readonly string[] {
  const isCommon = (name: string) =>
    members.every((member) => member.profile.protocols.some((own) => own.name === name));
  return profile.protocols.map(({ name }) => name).filter(isCommon);
}

/**
 * Returns the protocol with the most votes. Each member votes for its first one that all support,
 * and the leader's order decides a tie.
 */
function electedProtocol(leader: Member, members: readonly Member[]): string | undefined {
  const candidates = commonProtocols(leader.profile, members);
  const votes = members.map(
    ({ profile }) => profile.protocols.find(({ name }) => candidates.includes(name))?.name,
  );
  const count = (name: string): number => votes.filter((vote) => vote === name).length;
  return candidates.toSorted((one, other) => count(other) - count(one))[0];
}

export function metadataOf({ profile }: Pick<MemberView, "profile">, protocol: string): Uint8Array {
  return profile.protocols.find(({ name }) => name === protocol)?.metadata ?? NO_BYTES;
}

/** Estimates the memory of a profile. A string costs some bytes besides its characters. */
export function bytesOf({
  clientId,
  instanceId,
  protocols,
  protocolType,
  topics,
}: MemberMetadata): number {
  const texts = [clientId, protocolType, ...protocols.map(({ name }) => name), ...topics.keys()];
  const ofTexts = texts.reduce((sum, text) => sum + text.length + 24, instanceId?.length ?? 0);
  return protocols.reduce((sum, { metadata }) => sum + metadata.length, ofTexts);
}
