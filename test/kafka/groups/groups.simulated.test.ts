import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { brokerIdOf } from "../../../src/kafka/brokers.ts";
import { Coordination } from "../../../src/kafka/groups/coordination.ts";
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  FIND_COORDINATOR,
  OFFSET_COMMIT,
  LIST_GROUPS,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../../src/kafka/protocol/groups.ts";
import { DELETE_TOPICS } from "../../../src/kafka/protocol/topics.ts";
import { forgetName, seekGroup } from "../../../src/service/positions.ts";
import type { ServerCall } from "../../../src/wire/call-network.ts";
import { StoredConsumers } from "../../../src/features/holds/stored-consumers.ts";
import {
  MAX_KAFKA_POSITIONS,
  NEW_GROUPS_SHARE,
} from "../../../src/features/groups/position-quota.ts";
import { stopsOfGroups } from "../../../src/statemachine/positions.ts";
import { fakePositions } from "./fake-positions.ts";
import { GroupMember } from "./group-member.ts";
import { batchOf, produce, startForKafka } from "../kafka-cluster.ts";

const DAY_MS = 86_400_000;

async function started() {
  const cluster = await startForKafka();
  const leader = await cluster.kafka.leaderOf();
  const log = await cluster.leadingLog();
  const connect = (rights?: readonly string[]) =>
    cluster.kafka.connect(leader, rights && (() => ({ identity: "test", rights })));
  const member = (group?: string, rights?: string[]) => new GroupMember(connect(rights), group);
  const run = <T>(promise: Promise<T>) => cluster.result(promise);
  const { kafkaGroups } = log.replica().positions;
  const lastIndex = () => log.status().raft?.lastIndex;
  return { cluster, leader, log, connect, member, run, kafkaGroups, lastIndex };
}

describe("Kafka groups", () => {
  it("are coordinated by the leader of the default log, which has no transactions", async () => {
    const { cluster, leader, run } = await started();
    const caller = cluster.kafka.connect((await cluster.follower()).nodeId);
    const find = (keyType: number) =>
      run(caller.call(FIND_COORDINATOR, { key: "g", keyType, keys: [] }, 2));
    expect(await find(0)).toMatchObject({ error: "NONE", id: brokerIdOf(leader), host: leader });
    expect((await find(1)).error).toBe("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");
    const many = await run(
      caller.call(FIND_COORDINATOR, { key: "", keyType: 0, keys: ["a", "b"] }),
    );
    expect(many.coordinators).toMatchObject(["a", "b"].map((key) => ({ key, host: leader })));
    const member = new GroupMember(caller);
    expect(await run(member.join())).toBe("NOT_COORDINATOR");
    expect(await run(member.commit({ default: 1 }))).toEqual(["NOT_COORDINATOR"]);
    expect(await run(member.offsets(["default"]))).toBe("NOT_COORDINATOR");
    expect(await run(member.offsets(["default"], 1))).toEqual({ default: "NOT_COORDINATOR" });
  });

  it("keep a position for each topic, which may go back, and write only changes", async () => {
    const { cluster, member, run, lastIndex } = await started();
    await cluster.kafka.createTopic("orders");
    const one = member();
    expect(await run(one.join(["default", "orders"], 0))).toBe("NONE");
    const errors = await run(one.commit({ default: 5, orders: 7, nowhere: 1 }, 2));
    expect(errors).toEqual(["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]);
    await run(one.commit({ default: 3, orders: 7 }));
    const before = lastIndex();
    expect(await run(one.commit({ default: 3, orders: 7 }))).toEqual(["NONE", "NONE"]);
    expect(await run(one.commit({ default: 2 ** 60 }))).toEqual(["OFFSET_OUT_OF_RANGE"]);
    expect(lastIndex()).toBe(before);
    expect(await run(one.offsets())).toEqual({ default: 3, orders: 7 });
    await run(one.commit({ orders: -3 }));
    expect(await run(one.offsets(["orders", "nowhere"]))).toEqual({ orders: -1, nowhere: -1 });
    expect(await run(member("other").offsets())).toEqual({});
    expect(await run(member("é".repeat(101)).join())).toBe("INVALID_GROUP_ID");
  });

  it("are reset to the start by -2, and to the end by -1 if they have a position", async () => {
    const { connect, log, member, run } = await started();
    await run(produce(connect(), batchOf(["a", "b", "c"])));
    await run(log.replica().maintenance.trim(Offset(1)));
    const one = member();
    const afterCommitOf = async (offset: number) => {
      expect(await run(one.commit({ default: offset }))).toEqual(["NONE"]);
      return run(one.offsets(["default"]));
    };

    expect(await afterCommitOf(-1)).toEqual({ default: -1 });
    expect(await afterCommitOf(-2)).toEqual({ default: 1 });
    expect(await afterCommitOf(-1)).toEqual({ default: 3 });
  });

  it("take the last offset if a commit names a partition twice", async () => {
    const { connect, member, run } = await started();
    const topics = [
      {
        name: "default",
        partitions: [1, 2].map((offset) => ({ index: 0, offset, metadata: null })),
      },
    ];
    await run(connect().call(OFFSET_COMMIT, { ...member("g").claim, topics }));
    expect(await run(member("g").offsets())).toEqual({ default: 2 });
  });

  it("hand the topics of a silent member on, and refuse its late commit", async () => {
    const { member, run } = await started();
    const [silent, next] = [member(), member()];
    await run(silent.join());
    expect(await run(member().commit({ default: 9 }))).toEqual(["UNKNOWN_MEMBER_ID"]);
    expect(await run(next.join())).toBe("NONE");
    expect(await run(silent.commit({ default: 9 }))).toEqual(["UNKNOWN_MEMBER_ID"]);
    expect(await run(next.offsets())).toEqual({});
  });

  it("show the next generation a commit that was still on its way to a majority", async () => {
    const { member, run } = await started();
    const [old, double, next] = [member(), member(), member()];
    await run(old.join());
    double.claim = old.claim;
    // No simulated time passes between these calls, so the commit cannot be complete.
    const committing = old.commit({ default: 9 });
    const calls = [double.leave(), next.join()];
    await vi.waitUntil(() => next.joined);
    expect(await run(member().offsets())).toEqual({ default: 9 });
    expect(await run(Promise.all(calls))).toEqual(["NONE", "NONE"]);
    expect(await run(committing)).toEqual(["NONE"]);
  });

  it("get no answers from a replaced coordinator, whose silent members expire", async () => {
    const { cluster, leader, member, run } = await started();
    const old = member();
    await run(old.join());
    await run(old.commit({ default: 4 }));
    cluster.isolate(leader);
    const calls = [old.commit({ default: 4 }), member().offsets(), member().join()];
    expect((await run(Promise.all(calls))).flat()).toEqual(calls.map(() => "NOT_COORDINATOR"));
    const successor = await cluster.kafka.leaderOf("default", leader);
    const next = new GroupMember(cluster.kafka.connect(successor));
    await run(next.join());
    old.caller = cluster.kafka.connect(successor);
    expect(next.claim.generation).toBe(old.claim.generation + 1);
    expect(await run(old.commit({ default: 1 }))).toEqual(["UNKNOWN_MEMBER_ID"]);
    expect(await run(next.offsets())).toEqual({ default: 4 });
  });

  it("carry no position into a later log of the same name", async () => {
    const { cluster, member, run } = await started();
    const id = await cluster.kafka.createTopic("orders");
    const [joined, alone] = [member(), member("alone")];
    await run(joined.join(["orders"]));
    for (const one of [joined, alone]) await run(one.commit({ orders: 7 }));
    await run((await cluster.leader()).catalogue.delete(id));
    expect(await run(joined.commit({ orders: 8 }))).toEqual(["UNKNOWN_TOPIC_OR_PARTITION"]);
    await run(joined.join(["orders"]));
    await cluster.kafka.createTopic("orders");
    expect(await run(joined.commit({ orders: 8 }))).toEqual(["UNKNOWN_MEMBER_ID"]);
    expect(await run(alone.commit({ orders: 8 }))).toEqual(["UNKNOWN_TOPIC_OR_PARTITION"]);
    for (const one of [joined, alone]) {
      expect(await run(one.offsets(["orders"]))).toEqual({ orders: -1 });
    }
    expect(await run(alone.commit({ orders: 1 }))).toEqual(["NONE"]);
  });

  it("let an admin client set offsets in a topic that was created again", async () => {
    const { cluster, member, run } = await started();
    await cluster.kafka.createTopic("orders");
    const [deleter, other] = [member(), member()];
    for (const one of [deleter, other]) await run(one.commit({ orders: 7 }));
    await run(
      deleter.caller.call(DELETE_TOPICS, { topics: [], names: ["orders"], timeoutMs: 9000 }, 1),
    );
    await cluster.kafka.createTopic("orders");
    expect(await run(deleter.commit({ orders: 2 }))).toEqual(["NONE"]);
    expect(await run(other.commit({ orders: 0 }))).toEqual(["NONE"]);
    expect(await run(other.commit({ orders: 7 }))).toEqual(["UNKNOWN_TOPIC_OR_PARTITION"]);
    await run(other.offsets());
    expect(await run(other.commit({ orders: 3 }))).toEqual(["NONE"]);
  });

  it("have a position in each partition, and keep their members when a topic grows", async () => {
    const { cluster, connect, log, run } = await started();
    const id = await cluster.kafka.createTopic("orders");
    const create = () => new GroupMember(connect(["read:orders"]), "billing", "a");
    const [one, restarted] = [create(), create()];
    await run(one.join(["orders"]));
    const { catalogue } = await cluster.leader();
    await run(catalogue.extend(id, log.replica().settings.current(), { partitions: 2 }));
    await cluster.kafka.leaderOf("orders@1");
    const errors = await run(one.commit({ orders: 1, "orders@1": 2, "orders@2": 3 }));
    expect(errors).toEqual(["NONE", "NONE", "UNKNOWN_TOPIC_OR_PARTITION"]);
    expect(await run(one.offsets())).toEqual({ orders: 1, "orders@1": 2 });
    // To Kafka's clients, the name of a partition is no topic.
    const asked = { ...one.claim, topics: [{ name: "orders@1", partitions: [0] }] };
    const { groups } = await run(connect().call(OFFSET_FETCH, { ...asked, groups: [asked] }));
    expect(groups[0]?.topics[0]?.partitions).toMatchObject([{ offset: -1 }]);
    // Without a rebalance, a leader that restarts would never assign the new partition.
    await run(restarted.join(["orders"]));
    expect(restarted.joined).toMatchObject({ generation: 2, skipsAssignment: false });
  });

  it("return the metadata of the last commit", async () => {
    const { member, run, lastIndex } = await started();
    const one = member();
    const commit = (metadata: string) => run(one.commit({ default: 1 }, undefined, metadata));
    await commit("first");
    await commit("é\0");
    const before = lastIndex();
    await commit("é\0");
    expect(await commit("x".repeat(4097))).toEqual(["OFFSET_METADATA_TOO_LARGE"]);
    expect([lastIndex(), await run(one.offsets())]).toEqual([before, { default: [1, "é\0"] }]);
    await commit("");
    expect(await run(one.offsets())).toEqual({ default: 1 });
  });

  it("delete positions only in topics to which no member subscribes", async () => {
    const { cluster, connect, member, run } = await started();
    await cluster.kafka.createTopic("orders");
    const topics = ["default", "orders"].map((name) => ({ name, partitions: [0] }));
    const deleteAs = async (right: string) => {
      const answer = await run(connect([right]).call(OFFSET_DELETE, { group: "billing", topics }));
      return [answer.error, ...answer.topics.map(({ partitions }) => partitions[0]?.error)];
    };
    expect(await deleteAs("admin:*")).toEqual(["GROUP_ID_NOT_FOUND"]);
    const one = member();
    await run(one.join());
    await run(one.commit({ default: 1, orders: 2 }));
    expect((await deleteAs("read:*")).at(-1)).toBe("TOPIC_AUTHORIZATION_FAILED");
    expect(await deleteAs("admin:*")).toEqual(["NONE", "GROUP_SUBSCRIBED_TO_TOPIC", "NONE"]);
    expect(await run(one.offsets())).toEqual({ default: 1 });
  });

  it("are listed, described, and deleted once they have no members", async () => {
    const { connect, member, run } = await started();
    const [one, caller] = [member(), connect()];
    await run(one.join());
    await run(one.commit({ default: 1 }));

    const request = { groups: ["billing", "nobody", "billing"], asksOperations: true };
    const described = async () => (await run(caller.call(DESCRIBE_GROUPS, request))).groups;
    const deleted = async () =>
      (await run(caller.call(DELETE_GROUPS, request))).groups.map(({ error }) => error);
    const listed = async (...states: string[]) =>
      (await run(caller.call(LIST_GROUPS, { states, types: ["Classic"] }))).groups;
    const members = [{ memberId: one.claim.memberId, assignment: Buffer.from("work") }];
    const stable = { state: "Stable", protocol: "range", members, operations: 0b1_0100_1000 };

    expect(await listed("Empty")).toEqual([]);
    expect(await listed("STABLE", "Dead")).toMatchObject([{ state: "Stable" }]);
    expect(await described()).toMatchObject([stable, { state: "Dead" }]);
    expect(await deleted()).toEqual(["NON_EMPTY_GROUP", "GROUP_ID_NOT_FOUND"]);

    await run(one.leave());
    expect(await described()).toMatchObject([{ state: "Empty" }, { state: "Dead" }]);
    expect(await listed("Empty")).toMatchObject([{ group: "billing", protocolType: "consumer" }]);
    expect(await deleted()).toEqual(["NONE", "GROUP_ID_NOT_FOUND"]);
    expect(await listed()).toEqual([]);
  });

  it("need the rights to their topics", async () => {
    const { cluster, connect, member, run } = await started();
    await cluster.kafka.createTopic("orders");
    const denied = "GROUP_AUTHORIZATION_FAILED";
    const [owner, stranger] = [member("g", ["read:orders"]), member("g", ["read"])];

    expect(await run(member("g", ["inspect:orders"]).join(["orders"]))).toBe(denied);
    expect(await run(member("none yet", ["read:shop-*"]).join([]))).toBe("NONE");

    await run(owner.join(["orders"]));
    const errors = await run(owner.commit({ orders: 1, default: 1 }));
    expect(errors).toEqual(["NONE", "TOPIC_AUTHORIZATION_FAILED"]);

    expect(await run(stranger.join())).toBe(denied);
    stranger.claim = owner.claim;
    expect(await run(stranger.leave())).toBe(denied);
    expect(await run(stranger.offsets())).toEqual({});
    expect(
      (await run(stranger.caller.call(LIST_GROUPS, { states: [], types: [] }))).groups,
    ).toHaveLength(1);

    const groups = ["g"];
    const described = await run(
      stranger.caller.call(DESCRIBE_GROUPS, { groups, asksOperations: false }),
    );
    expect(described.groups).toMatchObject([{ error: denied, members: [] }]);

    await run(owner.leave());
    const deleteAs = async (right: string) =>
      (await run(connect([right]).call(DELETE_GROUPS, { groups }))).groups[0]?.error;
    expect([await deleteAs("read:*"), await deleteAs("admin:orders")]).toEqual([denied, "NONE"]);
  });

  it("stay visible to their owner after a commit in another topic", async () => {
    const { cluster, connect, member, run } = await started();
    await cluster.kafka.createTopic("orders");
    const seenBy = async (right: string) => {
      const caller = connect([right]);
      const listed = await run(caller.call(LIST_GROUPS, { states: [], types: [] }));
      const asked = { groups: ["g"], asksOperations: false };
      const described = await run(caller.call(DESCRIBE_GROUPS, asked));
      return [listed.groups.length, described.groups[0]?.error];
    };
    const owner = member("g", ["read:orders"]);
    await run(owner.commit({ orders: 1 }));
    expect(await run(member("g", ["read"]).commit({ default: 1 }))).toEqual(["NONE"]);
    expect(await seenBy("read:orders")).toEqual([1, "NONE"]);
    expect(await seenBy("read:other")).toEqual([0, "GROUP_AUTHORIZATION_FAILED"]);
    await run(owner.join(["orders"]));
    expect(await seenBy("read:orders")).toEqual([1, "NONE"]);
    expect(await seenBy("read")).toEqual([0, "GROUP_AUTHORIZATION_FAILED"]);
  });

  it("need those rights on the client port too, and keep their members at a refusal", async () => {
    const { cluster, leader, member, run, kafkaGroups } = await started();
    await cluster.kafka.createTopic("orders");
    const one = member("g");
    await run(one.join(["orders"]));
    await expect(run(kafkaGroups.forget("g"))).rejects.toThrow("knows no Kafka group");
    expect(await run(one.commit({ orders: 1 }))).toEqual(["NONE"]);
    const { context } = cluster.host(leader).service!;
    const { signal } = new AbortController();
    const call = { rights: ["admin:default", "read"] } as unknown as ServerCall;
    const denied = { code: "PERMISSION_DENIED" };
    const forget = forgetName(context, { kind: "kafkaGroup", name: "g" }, signal, call);
    await expect(run(forget)).rejects.toMatchObject(denied);
    const seek = seekGroup(context, { group: "", kafkaGroup: "g", nextOffset: 0 }, signal, call);
    await expect(run(seek)).rejects.toMatchObject(denied);
    expect(await run(one.commit({ orders: 2 }))).toEqual(["NONE"]);
  });

  it("make their members begin again after a seek", async () => {
    const { member, run, kafkaGroups } = await started();
    const one = member();
    await run(one.join());
    const calls = [one.commit({ default: 9 }), kafkaGroups.seek("billing", "", 2)];
    await run(Promise.all(calls));
    expect(await run(one.commit({ default: 10 }))).toEqual(["UNKNOWN_MEMBER_ID"]);
    expect(await run(one.offsets())).toEqual({ default: 2 });
  });

  it("neither read nor move a position that a restore has stopped, until a seek", async () => {
    const { cluster, member, run, kafkaGroups } = await started();
    const one = member();
    await run(one.commit({ default: 9 }));
    const { proposals, state } = (await cluster.leader()).defaultLog.replica();
    await run(proposals.appendMaintenance(stopsOfGroups(state.positions, () => 5)));
    expect(await run(one.commit({ default: 10 }))).toEqual(["POLICY_VIOLATION"]);
    expect(await run(one.offsets())).toEqual({ default: "POLICY_VIOLATION" });
    await run(kafkaGroups.seek("billing", "", 5));
    expect(await run(one.offsets())).toEqual({ default: 5 });
  });

  it("are swept by a timer of the coordinator, which leaves none when it closes", async () => {
    const { cluster, member, run, kafkaGroups } = await started();
    const node = await cluster.leader();
    const id = await cluster.kafka.createTopic("orders");
    await run(member().commit({ orders: 1 }));
    await run(node.catalogue.delete(id));

    const timers = new Set<() => void>();
    const after = (_delayMs: number, fire: () => void) => {
      timers.add(fire);
      return () => void timers.delete(fire);
    };
    const clock = { nowMs: () => 0, wallMs: () => 0 };
    const scheduler = { after, defer: queueMicrotask };
    const coordination = new Coordination({ node, clock, scheduler, random: seededRandom(1) });

    const [sweep] = timers;
    timers.clear();
    sweep?.();
    expect((await run(kafkaGroups.all())).size).toBe(0);
    expect(timers.size).toBe(1);

    coordination.close();
    expect(timers.size).toBe(0);
  });

  it("have places of their own, which expired groups and deleted logs give up", async () => {
    const { cluster, log, member, run, kafkaGroups } = await started();
    const id = await cluster.kafka.createTopic("orders");

    const positions = MAX_KAFKA_POSITIONS * NEW_GROUPS_SHARE - 302;
    fakePositions((await cluster.leader()).defaultLog.replica(), positions);

    const logs = Array.from({ length: 300 }, (_, at) => `${at + 9}-${"0".repeat(16)}`);
    // These logs do not exist, so the step in which they confirm their settings is skipped.
    using holding = vi.spyOn(StoredConsumers.prototype, "whileHeld");
    holding.mockImplementationOnce((_, change) => change([]));
    await run(kafkaGroups.commit("wide", new Map(logs.map((source) => [source, 1]))));
    await run(kafkaGroups.commit("g7", new Map([["", 1]])));

    const errors = await run(member().commit({ orders: 1, default: 1 }));
    expect(errors).toEqual(["NONE", "INVALID_COMMIT_OFFSET_SIZE"]);
    const [used] = (await cluster.leader()).metrics(["balsa_kafka_positions"]);
    expect(used?.samples).toMatchObject([{ value: 1 }]);

    // A new group is refused before it reads, but a group that has a position can still commit.
    expect(await run(member("late").offsets(["default"]))).toEqual({
      default: "INVALID_COMMIT_OFFSET_SIZE",
    });
    expect(await run(member("g7").commit({ orders: 1 }))).toEqual(["NONE"]);

    await run(log.replica().positions.open("group", "g1"));
    await run((await cluster.leader()).catalogue.delete(id));
    await run(kafkaGroups.expire([]));
    expect([...(await run(kafkaGroups.all())).keys()]).toEqual(["wide", "g7"]);

    // Only while the nodes are down does a shift of their clocks count as time that has passed.
    const { simulation } = cluster;
    for (const host of simulation.hosts) simulation.kill(host);
    simulation.shiftClocks(simulation.hosts, 8 * DAY_MS);
    for (const host of simulation.hosts) simulation.start(host);
    await simulation.runFor(15_000);

    const replica = (await cluster.leadingLog()).replica();
    const { positions: stored } = replica;
    fakePositions(replica);
    await run(stored.kafkaGroups.expire([], false));
    expect((await run(stored.kafkaGroups.all())).size).toBe(2);

    // A group that only reads its positions counts as used.
    await run(stored.kafkaGroups.positions("g7"));
    await run(stored.kafkaGroups.expire([]));
    await run(stored.kafkaGroups.expire([]));
    expect(stored.all().map(({ kind, name }) => `${kind} ${name}`)).toEqual([
      "kafkaGroup g7",
      "group g1",
    ]);
  });
});
