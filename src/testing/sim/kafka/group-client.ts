import { isDefaultLog } from "../../../common/log-id.ts";
import type { KafkaCode } from "../../../kafka/errors.ts";
import type { MemberIdentity } from "../../../kafka/groups/events.ts";
import { type Api, framed, SIZE_BYTES } from "../../../kafka/protocol/api.ts";
import {
  bytes,
  byTopic,
  type Field,
  fixed,
  int16,
  int32,
  Reader,
  struct,
} from "../../../kafka/protocol/fields.ts";
import {
  CONSUMER,
  FIND_COORDINATOR,
  GROUP_KEY,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  NO_OFFSET,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  subscription,
  SYNC_GROUP,
} from "../../../kafka/protocol/groups.ts";
import type { SimHost } from "../cluster/host.ts";
import { pick } from "../faults/nemesis.ts";
import type { GroupCommit, GroupTurn } from "../observations/kafka-record.ts";
import { BACKOFF_MS, type KafkaClient } from "./client.ts";
import { partitionOf } from "./topic.ts";

/** `session.timeout.ms` and `max.poll.interval.ms`. They are short, so that runs reach them. */
export const SESSION_MS = 1000;
/**
 * The session timeout of group members that start after the random faults. It is the shortest that
 * Kafka's brokers allow.
 */
const CALM_SESSION_MS = 6000;
/** A join also waits for the other members, and for those of an earlier coordinator. */
const JOIN_TIMEOUT_MS = 6000;

/** After these errors a member joins again. A request that gets one of them has had no effect. */
const REJOIN: ReadonlySet<KafkaCode | undefined> = new Set([
  "FENCED_INSTANCE_ID",
  "ILLEGAL_GENERATION",
  "REBALANCE_IN_PROGRESS",
  "UNKNOWN_MEMBER_ID",
] as const);

/** JoinGroup carries the instance id of a static member only from version 5 on. */
const STATIC_JOIN = { ...JOIN_GROUP, versions: [5, JOIN_GROUP.versions[1]] } as const;

/**
 * The metadata of a JoinGroup request. The consumers of all partitions are in one group, so each
 * member uses `userData` to name the partition that it wants.
 */
const joinMetadata = struct({ subscription, userData: bytes });
const assignment = struct({ version: fixed(int16, 0), topics: byTopic(int32) });

/** What a consumer says to the coordinator of its group, in Kafka's classic protocol. */
export class GroupClient {
  /** False until a join has succeeded, and again when the coordinator asks for the next one. */
  isJoined = false;
  readonly #client: KafkaClient;
  #coordinator: SimHost | undefined;
  #claim: Required<MemberIdentity>;
  /**
   * The latest time at which the member's session was certainly alive, with no rebalance under way.
   */
  #settledMs = -Infinity;
  /**
   * When and to which node the last accepted heartbeat was sent. That time becomes `#settledMs`
   * only after the same node has also acknowledged an offset commit. The commit proves that the
   * node was still the coordinator, whereas a deposed coordinator may still accept heartbeats.
   */
  #heard: { readonly sentMs: number; readonly by: SimHost | undefined } | undefined;
  /** The coordinator that answered the last SyncGroup request. */
  #assigner: SimHost | undefined;

  /**
   * @param coordinator The group's coordinator. If omitted, the client asks any node for it.
   * @param instanceId If set, the client is a static member.
   */
  constructor(client: KafkaClient, coordinator?: SimHost, instanceId: string | null = null) {
    this.#client = client;
    this.#coordinator = coordinator;
    this.#claim = { group: client.topic.group, generation: -1, memberId: "", instanceId };
  }

  /** Tries once to join. Resolves with the member's turn if it has got the partition. */
  async join(): Promise<GroupTurn | undefined> {
    const { name, random, topic } = this.#client;
    const joiningMs = topic.operations.nowMs;

    const own = {
      subscription: { topics: [topic.name] },
      userData: Uint8Array.of(topic.partition),
    };
    const protocols = [{ name: "any", metadata: encode(joinMetadata, own) }];
    const sessionMs = topic.operations.stopped ? CALM_SESSION_MS : SESSION_MS;
    const times = { sessionMs, rebalanceMs: SESSION_MS };

    const request = { ...this.#claim, ...times, protocolType: CONSUMER, protocols };
    const api = request.instanceId === null ? JOIN_GROUP : STATIC_JOIN;
    const joined = await this.#ask(api, request, JOIN_TIMEOUT_MS);
    if (joined?.error !== "NONE") return this.#failed(joined?.error, JOIN_GROUP);

    const { generation, memberId, protocol, protocolType, skipsAssignment } = joined;
    const members = skipsAssignment ? [] : joined.members;
    this.#claim = { ...this.#claim, generation, memberId };

    // Only the group's leader gets the list of members. It assigns each partition at random, so
    // partitions move more often than with a stock client.
    const wanted = new Set(members.map(partitionWantedBy));
    const owners = [...wanted].map((index) =>
      pick(
        random,
        members.filter((member) => partitionWantedBy(member) === index),
      ),
    );
    const assignments = members.map((member) => {
      const partitions = [partitionWantedBy(member)];
      const topics = owners.includes(member) ? [{ name: topic.name, partitions }] : [];
      return { memberId: member.memberId, assignment: encode(assignment, { topics }) };
    });

    const sync = { ...this.#claim, protocolType, protocol, assignments };
    const synced = await this.#ask(SYNC_GROUP, sync, JOIN_TIMEOUT_MS);
    if (synced?.error !== "NONE") return this.#failed(synced?.error, SYNC_GROUP);

    this.isJoined = true;
    this.#assigner = this.#coordinator;
    this.#settledMs = joiningMs;
    topic.lastClaim = this.#claim;
    void this.#sendHeartbeats();

    if (assignment.read(new Reader(synced.assignment), 0).topics.length === 0) return undefined;
    return { client: name, joiningMs, assignedMs: topic.operations.nowMs };
  }

  /** Asks for the committed position. Resolves with undefined if it has to be asked again. */
  async committed(): Promise<{ readonly position: number | undefined } | undefined> {
    const { name, topic } = this.#client;
    const { operations } = topic;
    const invokedMs = operations.nowMs;

    const topics = [{ name: topic.name, partitions: [topic.partition] }];
    const asked = { group: topic.group, topics };
    const whole = await this.#ask(OFFSET_FETCH, { ...asked, groups: [asked] });

    const answer = whole?.groups[0] ?? whole;
    const found = partitionOf(answer);
    const error = answer?.error === "NONE" ? found?.error : answer?.error;
    if (error !== "NONE" || found === undefined) return this.#failed(error, OFFSET_FETCH);

    const position = found.offset === NO_OFFSET ? undefined : found.offset;
    // The commits of a log are deleted with it.
    if (!operations.mayBeDeleted) {
      topic.record.positions.push({
        client: name,
        position,
        mayBeginAtZero: topic.mayBeNewerThanGroup,
        metadata: found.metadata ?? "",
        invokedMs,
        settledMs: operations.nowMs,
      });
    }
    return { position };
  }

  /**
   * Commits an offset, and resolves with whether the commit was acknowledged.
   * @param claim The member id and generation to send. By default, the client sends its own.
   */
  async commit(turn: GroupTurn, position: number, claim = this.#claim): Promise<boolean> {
    const { topic } = this.#client;
    const { operations, record } = topic;

    const invokedMs = operations.nowMs;
    const metadata = this.#client.random.next() < 0.5 ? "" : `${turn.client} at ${invokedMs}`;
    const commit: GroupCommit = { turn, position, metadata, invokedMs, acknowledgedMs: undefined };
    record.commits.push(commit);
    topic.ports.firstCommitMs.getOrInsert(topic.group, invokedMs);

    const heard = this.#heard;
    const asked = this.#coordinator;
    const request = { ...claim, topics: topic.asking({ offset: position, metadata }) };
    const error = partitionOf(await this.#ask(OFFSET_COMMIT, request))?.error;

    if (error === "NONE") {
      commit.acknowledgedMs = operations.nowMs;
      operations.report("kafka.committed");
      if (asked !== undefined && asked === heard?.by) this.#settledMs = heard.sentMs;
      if (asked && this.#assigner && asked !== this.#assigner) operations.report("kafka.survived");
      return true;
    }

    if (REJOIN.has(error)) {
      record.commits.splice(record.commits.indexOf(commit), 1);
      operations.report("kafka.commitRefused");
    }
    await this.#failed(error, OFFSET_COMMIT);
    return false;
  }

  async leave(): Promise<void> {
    this.isJoined = false;
    this.#settledMs = -Infinity;
    const claim = this.#claim;
    if (claim.memberId !== "") await this.#ask(LEAVE_GROUP, { ...claim, members: [claim] });
  }

  /** Runs beside the program's own work, like the thread of the Java client. */
  async #sendHeartbeats(): Promise<void> {
    const claim = this.#claim;
    const isCurrent = () => this.isJoined && this.#claim === claim;
    for (;;) {
      await this.#client.host.sleep(SESSION_MS / 3);
      if (!isCurrent()) return;
      const sent = { sentMs: this.#client.topic.operations.nowMs, by: this.#coordinator };
      const error = (await this.#ask(HEARTBEAT, claim))?.error;
      if (error === "NONE" && isCurrent()) this.#heard = sent;
      if (error !== "NONE" && isCurrent()) await this.#failed(error, HEARTBEAT);
    }
  }

  async #ask<Request, Response>(
    api: Api<Request, Response>,
    request: NoInfer<Request>,
    timeoutMs = this.#client.timeoutMs,
  ): Promise<Response | undefined> {
    const coordinator = (this.#coordinator ??= await this.#findCoordinator());
    if (coordinator === undefined) return undefined;
    return this.#client.connectionTo(coordinator, "group").call(api, request, timeoutMs);
  }

  async #findCoordinator(): Promise<SimHost | undefined> {
    const client = this.#client;
    const { group } = client.topic;
    const request = { key: group, keys: [group], keyType: GROUP_KEY };
    const whole = await client.askAny(FIND_COORDINATOR, request);
    const found = whole?.coordinators[0] ?? whole;
    if (found?.error === "NONE") return client.hostNamed(found.host);
    client.expectRetriable(found?.error, FIND_COORDINATOR);
    return undefined;
  }

  #dismissed(): void {
    const { name, topic } = this.#client;
    const { log, nowMs } = topic.operations;
    // If a member is removed from the group before its session has timed out, record a violation.
    // There are two exceptions. A static member (one with an instance id) may be replaced by a
    // delayed join of its earlier instance. And a named log may have been deleted and recreated.
    const isProtected = this.#claim.instanceId === null && isDefaultLog(log);
    if (isProtected && nowMs < this.#settledMs + 0.9 * SESSION_MS) {
      topic.record.earlyDismissals.push({ client: name, timeMs: nowMs });
    }
    this.#settledMs = -Infinity;
    this.#heard = undefined;
    this.#claim = { ...this.#claim, memberId: "" };
  }

  async #failed(error: KafkaCode | undefined, api: Api): Promise<undefined> {
    if (REJOIN.has(error)) {
      this.isJoined = false;
      // A real consumer exits after FENCED_INSTANCE_ID, and is restarted as a new member. So both
      // errors make this client forget its member id.
      if (error === "UNKNOWN_MEMBER_ID" || error === "FENCED_INSTANCE_ID") this.#dismissed();
    } else {
      this.#client.expectRetriable(error, api);
      this.#coordinator = undefined;
      await this.#client.host.sleep(BACKOFF_MS);
    }
    return undefined;
  }
}

function partitionWantedBy({ metadata }: { readonly metadata: Uint8Array }): number {
  return joinMetadata.read(new Reader(metadata), 0).userData[0] ?? 0;
}

function encode<Value>(field: Field<Value>, value: Value): Uint8Array {
  return framed((writer) => field.write(writer, value, 0)).subarray(SIZE_BYTES);
}
