import { partitionName, partitionOf } from "../../../src/common/partition-name.ts";
import { storedName } from "../../../src/common/stored-name.ts";
import { topicOf } from "../../../src/common/topics.ts";
import type { ResponseOf } from "../../../src/kafka/protocol/api.ts";
import { Writer } from "../../../src/kafka/protocol/fields.ts";
import {
  CONSUMER,
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  OFFSET_COMMIT,
  OFFSET_FETCH,
  subscription,
  SYNC_GROUP,
} from "../../../src/kafka/protocol/groups.ts";
import type { KafkaCaller } from "../../support/kafka-caller.ts";

/** A consumer of a Kafka group that makes one call at a time. It is a member once it joins. */
export class GroupMember {
  caller: KafkaCaller;
  claim: { group: string; memberId: string; generation: number; instanceId: string | null };
  protocolType = CONSUMER;
  /** The bytes after the topics in a consumer's metadata, or all metadata of another protocol. */
  userData = Buffer.alloc(0);
  joined: ResponseOf<typeof JOIN_GROUP> | undefined;
  assignment = "";

  constructor(caller: KafkaCaller, group = "billing", instanceId: string | null = null) {
    this.caller = caller;
    this.claim = { group, memberId: "", generation: -1, instanceId };
  }

  /** Joins and syncs, and resolves with the first error. A leader assigns everybody "work". */
  async join(topics = ["default"], version?: number): Promise<string> {
    const writer = new Writer();
    const { protocolType } = this;
    if (protocolType === CONSUMER) subscription.write(writer, { topics }, 0);
    writer.put(this.userData);
    const protocols = [{ name: "range", metadata: writer.bytes.subarray(0, writer.at) }];
    const profile = { sessionMs: 6000, rebalanceMs: 60_000, protocolType, protocols };
    const joined = await this.caller.call(JOIN_GROUP, { ...this.claim, ...profile }, version);
    this.joined = joined;
    if (joined.error !== "NONE") return joined.error;
    this.claim = { ...this.claim, memberId: joined.memberId, generation: joined.generation };
    const assignment = Buffer.from("work");
    const assignments = joined.members.map(({ memberId }) => ({ memberId, assignment }));
    const sync = { ...this.claim, protocolType, protocol: joined.protocol, assignments };
    const synced = await this.caller.call(SYNC_GROUP, sync, version);
    this.assignment = String(synced.assignment);
    return synced.error;
  }

  async heartbeat(): Promise<string> {
    return (await this.caller.call(HEARTBEAT, this.claim)).error;
  }

  async leave(): Promise<string> {
    const left = await this.caller.call(LEAVE_GROUP, { ...this.claim, members: [this.claim] });
    return left.members[0]?.error ?? left.error;
  }

  /** Resolves with the error of each log. */
  async commit(
    offsets: Record<string, number>,
    version?: number,
    metadata = "",
  ): Promise<unknown[]> {
    const topics = Object.entries(offsets).map(([log, offset]) => {
      const { partition, topic } = partitionOf(log);
      return { name: topic, partitions: [{ index: partition, offset, metadata }] };
    });
    const answer = await this.caller.call(OFFSET_COMMIT, { ...this.claim, topics }, version);
    return answer.topics.map(({ partitions }) => partitions[0]?.error);
  }

  /** Resolves with the position or the error of each log, or with the error of the call. */
  async offsets(names?: readonly string[], version?: number): Promise<unknown> {
    const topics =
      names
        ?.map(partitionOf)
        .map(({ partition, topic }) => ({ name: topic, partitions: [partition] })) ?? null;
    const asked = { ...this.claim, topics };
    const whole = await this.caller.call(OFFSET_FETCH, { ...asked, groups: [asked] }, version);
    const answer = whole.groups[0] ?? whole;
    const found = answer.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ error, index, metadata, offset }) => {
        const position = metadata === "" ? offset : [offset, metadata];
        return [
          storedName(partitionName(topicOf(name), index)),
          error === "NONE" ? position : error,
        ];
      }),
    );
    return answer.error === "NONE" ? Object.fromEntries(found) : answer.error;
  }
}
