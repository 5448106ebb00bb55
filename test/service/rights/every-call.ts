// This file lists the requests with which a caller tries every call of the client port and the
// Kafka port. The HTTP port takes no ids, and uses the guard and the handlers of the client port.
import type { LogApi } from "../../../src/node/node-api.ts";
import type { PositionStatus } from "../../../src/features/groups/positions-api.ts";
import { partitionsOfIncoming } from "../../../src/node/named-logs/incoming-log.ts";
import { DEFAULT_LOG_SETTINGS, settingsFields } from "../../../src/statemachine/settings.ts";
import type { CallName } from "../../../src/wire/call-network.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { encodeRequest } from "../../../src/kafka/protocol/api.ts";
import { PRODUCE } from "../../../src/kafka/protocol/data.ts";
import { Writer } from "../../../src/kafka/protocol/fields.ts";
import { CONSUMER, subscription } from "../../../src/kafka/protocol/groups.ts";
import { NO_TOPIC_ID } from "../../../src/kafka/protocol/topics.ts";
import { topicIdOf } from "../../../src/kafka/topic-id.ts";
import type { GroupMember } from "../../kafka/groups/group-member.ts";
import { batchOf, produceRequest } from "../../kafka/kafka-cluster.ts";

const key = Buffer.from("k");
const token = "0123456789abcdef";
export const batch = encodeRecordBatch([{ key, value: Buffer.alloc(700), headers: [] }]);

const settings = JSON.stringify(settingsFields(DEFAULT_LOG_SETTINGS));
const NO_END = { activeBytes: 0, endIndex: 0, endOffset: 0, firstChain: 0 };
/** A restored log whose only file never arrives. */
const INCOMING = {
  name: "incoming",
  token,
  clusterVersion: 0,
  voters: [],
  keyIds: [],
  partitions: [{ settings, bytes: 1, files: 1, digest: "", ...NO_END, cipherId: "", entries: [] }],
};
const INCOMING_KEY = partitionsOfIncoming(INCOMING)[0]?.files?.key;
const INCOMING_FILE = {
  kind: "segment",
  name: `${"0".repeat(20)}.log`,
  bytes: 1,
  sha256: "0".repeat(64),
};

/** The objects whose ids and names the caller has guessed. */
export interface Targets {
  readonly logs: readonly LogApi[];
  readonly positions: readonly PositionStatus[];
  readonly queues: readonly string[];
  readonly claims: readonly GroupMember["claim"][];
}

/** The calls that change epochs or delete come late, so that the others find their targets. */
export function clientRequests({ positions, logs, queues }: Targets): Record<CallName, object[]> {
  const producers = positions.map(({ epoch, id, kind, next }) => ({
    producerId: id,
    producerEpoch: epoch,
    producerSequence: kind === "kafkaProducer" ? next : next + 1,
  }));
  const names = [...new Set(positions.map(({ name }) => name))];
  const withSources = (requests: object[]): object[] =>
    logs.flatMap(({ id }) => requests.map((request) => ({ ...request, sourceId: id })));
  const ofQueues = (fields: object): object[] => queues.map((queue) => ({ queue, ...fields }));
  const ofLogs = logs.map(({ id, name }) => ({ id, name, partitions: 2, token }));
  return {
    Append: [{}, ...producers].map((producer) => ({ batch, ...producer })),
    AppendStream: producers.map((open) => ({
      open,
      appends: [{ batch, sequence: open.producerSequence + 1 }],
    })),
    DelayLimit: [{}],
    FindAppends: producers,
    Names: [{}],
    Queues: [{}, ...ofQueues({})],
    Read: [{}],
    ReadStream: [{}],
    Tail: [{}],
    Get: [{ key }],
    GetStream: [{ key }],
    Offsets: [{}],
    Locate: [{ explain: true }],
    Entry: [{ index: 3 }],
    Status: [{ cluster: true }],
    Watch: [{}],
    Trace: [{}, { messages: true }],
    ResolveLog: ofLogs,
    ListLogs: [{}],
    RelayKafka: logs.map(({ name }) => ({
      content: encodeRequest(PRODUCE, 8, 0, produceRequest(batchOf(["a"]), name)),
    })),
    GetSettings: [{}],
    Members: [{}],
    Segments: [{}],
    Snapshots: [{}],
    ReadFile: [{ kind: "manifest" }],
    Diagnostics: [{}],
    CheckRepeat: names.map((name) => ({ name, checksums: [0] })),
    StoreProgress: names.map((name) => ({ name, progress: { steps: [{ partitions: 2 }] } })),
    OpenName: names.map((name) => ({ name })),
    JoinGroup: withSources(names.map((group) => ({ group }))).map((join) => ({ join })),
    SeekGroup: withSources(
      names.flatMap((name) => [
        { group: name, nextOffset: 3, create: true },
        { kafkaGroup: name, nextOffset: 3, create: true },
      ]),
    ),
    Work: withSources(ofQueues({ places: 1 })).map((join) => ({ join })),
    RetryJobs: ofQueues({ parked: true }),
    DropJobs: ofQueues({ parked: true }),
    ChangeQueue: ofQueues({ paused: true }),
    DeleteQueue: ofQueues({}),
    ForgetName: positions.map(({ kind, name }) => ({ kind, name })),
    ChangeSettings: [{ changes: { segmentMs: 9_000_000 } }],
    Roll: [{}],
    TriggerSnapshot: [{}],
    Trim: [{ beforeOffset: 1 }],
    Upgrade: [{}],
    PreferLeaders: [{ nodeIds: ["n1"] }],
    TransferLeadership: [{ to: "n1" }],
    CreateLog: [{ name: "another", token: "f".repeat(16) }],
    ReceiveLog: [{ log: INCOMING }],
    WriteFile: [{ name: INCOMING.name, key: INCOMING_KEY, file: INCOMING_FILE }],
    PublishLog: [{ log: INCOMING, onlyChecks: true }],
    AddPartitions: ofLogs,
    DeleteLog: ofLogs,
    ChangeMember: [{ change: "add", nodeId: "n2", peerAddress: "n2:7200" }],
  };
}

export function kafkaRequests({ claims, positions, logs }: Targets): Record<string, object[]> {
  const names = [...logs.map(({ name }) => name), "another"];
  const partition = { index: 0, offset: 3, timestamp: -1, maxBytes: 999, metadata: "" };
  const topics = names.map((name) => ({ name, partitions: [partition] }));
  const indexes = names.map((name) => ({ name, partitions: [0] }));
  const groups = claims.map(({ group }) => group);
  const settings = [{ name: "segment.ms", operation: 0, value: "9000000" }];
  const resources = names.map((name) => ({ type: 2, name, keys: null, settings }));
  const change = { timeoutMs: 1000, validateOnly: false };
  const producers = [undefined, ...positions.map(({ epoch, id }) => ({ id, epoch, sequence: 0 }))];
  const joining = { sessionMs: 6000, rebalanceMs: 1000, protocolType: CONSUMER };
  const protocolsFor = (topic: string): object[] => {
    const writer = new Writer();
    subscription.write(writer, { topics: [topic] }, 0);
    return [{ name: "range", metadata: writer.bytes.subarray(0, writer.at) }];
  };
  return {
    ApiVersions: [{}],
    Metadata: [null, names].map((asked) => ({ topics: asked, allowsCreation: true })),
    SaslHandshake: [{ mechanism: "PLAIN" }],
    SaslAuthenticate: [{ credentials: key }],
    InitProducerId: [{ transactionalId: null }],
    Produce: names.flatMap((name) =>
      producers.map((one) => produceRequest(batchOf(["a"], one), name)),
    ),
    Fetch: [{ maxWaitMs: 0, minBytes: 0, maxBytes: 999, topics }],
    ListOffsets: [{ topics }],
    FindCoordinator: [{ keyType: 0, keys: groups }],
    ListGroups: [{ states: [], types: [] }],
    DescribeGroups: [{ groups }],
    OffsetFetch: [{ groups: groups.map((group) => ({ group, topics: null })) }],
    DescribeConfigs: [{ resources }],
    DescribeLogDirs: [{ topics: null }],
    Heartbeat: [...claims],
    SyncGroup: claims.map((claim) => ({
      ...claim,
      ...joining,
      protocol: "range",
      assignments: [],
    })),
    OffsetCommit: claims.map((claim) => ({ ...claim, topics })),
    LeaveGroup: claims.map((claim) => ({ ...claim, members: [claim] })),
    OffsetDelete: groups.map((group) => ({ group, topics: indexes })),
    DeleteGroups: [{ groups }],
    JoinGroup: claims.flatMap((claim) =>
      names.map((name) => ({ ...claim, ...joining, protocols: protocolsFor(name) })),
    ),
    AlterConfigs: [{ resources, ...change }],
    IncrementalAlterConfigs: [{ resources, ...change }],
    DeleteRecords: [{ topics, ...change }],
    CreateTopics: names.map((name) => ({
      topics: [{ name, partitions: 1, replicationFactor: -1, assignments: [], settings: [] }],
      ...change,
    })),
    CreatePartitions: names.map((name) => ({
      topics: [{ name, partitions: 2, assignments: null }],
      ...change,
    })),
    DeleteTopics: logs
      .flatMap(({ id, name }) => [
        { name, id: NO_TOPIC_ID },
        { name: null, id: topicIdOf(id) },
      ])
      .map((topic) => ({ topics: [topic], ...change })),
  };
}
