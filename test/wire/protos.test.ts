import type { MethodDefinition } from "@grpc/grpc-js";
import type { PackageDefinition } from "@grpc/proto-loader";
import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../../src/common/limits.ts";
import type * as log from "../../src/wire/log-messages.ts";
import { accept } from "../../src/wire/call-port.ts";
import {
  ADMIN_PROTO,
  adminService,
  checkNumbers,
  INTERNAL_LOG_PROTO,
  loadProto,
  LOG_PROTO,
  logService,
  publicPackages,
  RAFT_PROTO,
  raftService,
} from "../../src/wire/protos.ts";
import { encodeRecordBatch } from "../../src/wire/record-batch.ts";
import { adminMessages } from "./admin-samples.ts";
import { raftMessages } from "./raft-samples.ts";

interface Field {
  readonly name: string;
  readonly number: number;
  readonly label: string;
  readonly type: string;
  readonly typeName: string;
}

/** Every message as `Message.field = number label type`, every call, every enum value. */
function describeProto(definition: PackageDefinition): string[] {
  const lines: string[] = [];
  for (const [name, object] of Object.entries(definition)) {
    const { type } = object as { type?: { field?: Field[]; value?: Field[] } };
    for (const { name: field, number, label, type: kind, typeName } of type?.field ?? [])
      lines.push(`${name}.${field} = ${number} ${label} ${kind} ${typeName}`);
    for (const { name: value, number } of type?.value ?? [])
      lines.push(`${name}.${value} = ${number}`);
    if (type !== undefined) continue;
    for (const method of Object.values(object as Record<string, MethodDefinition<object, object>>))
      lines.push(`${method.path} ${method.requestStream} ${method.responseStream}`);
  }
  return lines.sort();
}

/** Field names, as messages carry them, of one message. */
function fieldsOf(definition: PackageDefinition, message: string): string[] {
  const { type } = definition[message] as unknown as { type: { field: Field[] } };
  const camelCase = (name: string): string =>
    name.replace(/_([a-z0-9])/g, (_all, letter: string) => letter.toUpperCase());
  return type.field.map(({ name }) => camelCase(name)).sort();
}

describe("the internal file", () => {
  it("equals the public one, except for two batches, which are bytes", () => {
    const open = describeProto(loadProto(LOG_PROTO, { keepCase: true }));
    const internal = describeProto(loadProto(INTERNAL_LOG_PROTO, { keepCase: true }));
    const onlyIn = (mine: string[], theirs: string[]): string[] =>
      mine.filter((line) => !theirs.includes(line));
    const message = "LABEL_OPTIONAL TYPE_MESSAGE RecordBatch";
    expect(onlyIn(open, internal)).toEqual([
      `balsa.log.v1.AppendRequest.batch = 1 ${message}`,
      `balsa.log.v1.StreamedAppend.batch = 1 ${message}`,
    ]);
    expect(onlyIn(internal, open)).toEqual([
      "balsa.log.v1.AppendRequest.batch = 1 LABEL_OPTIONAL TYPE_BYTES ",
      "balsa.log.v1.StreamedAppend.batch = 1 LABEL_OPTIONAL TYPE_BYTES ",
    ]);
    expect(open.length).toBeGreaterThan(100);
  });

  it("fails the comparison with another number, name, type or call", () => {
    const lines = describeProto(loadProto(LOG_PROTO, { keepCase: true }));
    expect(lines).toContain("/balsa.log.v1.Log/Tail false true");
    expect(lines).toContain(
      "balsa.log.v1.AppendRequest.record_count = 2 LABEL_OPTIONAL TYPE_UINT32 ",
    );
    expect(lines).toContain("balsa.log.v1.Consistency.CONSISTENCY_LOCAL = 1");
  });
});

describe("the public file", () => {
  it("is served by reflection with unchanged names and without maps", () => {
    const { fileDescriptorProtos } = publicPackages()["balsa.log.v1.LogRecord"] as {
      fileDescriptorProtos: Buffer[];
    };
    const text = Buffer.concat(fileDescriptorProtos).toString("latin1");
    expect(text).toContain("producer_sequence");
    expect(text).not.toContain("producerSequence");
    for (const file of [LOG_PROTO, ADMIN_PROTO, RAFT_PROTO])
      expect(describeProto(loadProto(file)).join("\n")).not.toMatch(/Entry = /);
  });

  it("is encoded to the same bytes by other clients", () => {
    const service = loadProto(LOG_PROTO)["balsa.log.v1.Log"];
    const stock = (service as Record<string, MethodDefinition<object, object>>)["AppendStream"];
    const records = [{ key: undefined, value: Buffer.from("a"), headers: [] }];
    const bytes = stock?.requestSerialize({
      appends: [{ batch: { records }, recordCount: 1, sequence: 5 }],
    });
    const received = accept(logService().AppendStream.requestDeserialize(bytes as Buffer));
    expect(received).toEqual({
      open: null,
      appends: [{ batch: encodeRecordBatch(records), recordCount: 1, sequence: 5 }],
    });
    expect(logService().AppendStream.requestSerialize(received)).toEqual(bytes);
  });
});

/** One of each message, every field set: the types' names, checked against the files'. */
const streamed: log.StreamedAppend = {
  batch: Buffer.from("b"),
  recordCount: 1,
  sequence: 2,
  traceparent: "t",
  expectNextOffset: 3,
  expectLastKeyOffset: 4,
  expectNoKey: true,
};
const open: log.OpenProducer = { producerId: 1, producerEpoch: 2 };
const opened: log.ProducerOpened = { term: 1, barrier: 2, leaderId: "n1" };
const acks: log.AppendAcks = {
  term: 1,
  sequences: [1, 2],
  offsets: [3, 4],
  indexes: [5, 6],
  duplicates: [2],
};
const failure: log.AppendFailure = {
  sequence: 1,
  code: "NO_QUORUM",
  message: "m",
  unknown: true,
  leader: "l",
  actualOffset: 2,
};
const joined: log.JoinGroup = { group: "g", leaseMs: 1, epoch: 2, firstOffset: 3 };
const active: log.GroupOpened = { producerId: 1, producerEpoch: 2, nextOffset: 3, term: 4 };
const named: Required<log.WireName> = {
  kind: "group",
  name: "g",
  producerId: 1,
  producerEpoch: 2,
  next: 3,
  usedTimestamp: 4,
};
const record: Required<log.LogRecord> = {
  offset: 1,
  term: 2,
  timestamp: 3,
  key: Buffer.from("k"),
  value: Buffer.from("v"),
  headers: [{ name: "h", value: Buffer.from("x") }],
  producerId: 4,
  producerEpoch: 5,
  producerSequence: 6,
  index: 7,
};
const segment: Required<log.WireSegment> = {
  file: "f",
  state: "sealed",
  baseOffset: 1,
  nextOffset: 2,
  firstIndex: 3,
  lastIndex: 4,
  bytes: 5,
  firstTimestamp: 6,
  lastTimestamp: 7,
  storedBytes: 8,
  reason: "retained",
};
const progress: Required<log.WirePeerProgress> = {
  nodeId: "n2",
  state: "replicate",
  matchIndex: 1,
  nextIndex: 2,
  inflightMessages: 3,
  inflightBytes: 4,
  admitted: true,
  lastContactUs: 5,
};
const transfer: log.WireSnapshotTransfer = {
  nodeId: "n2",
  direction: "sending",
  bytes: 1,
  totalBytes: 2,
};
const view: Required<log.WireNodeView> = {
  nowUs: 1,
  votedFor: "n1",
  ready: true,
  firstIndex: 2,
  firstFaulty: 3,
  segmentBytes: 4,
  terms: [{ firstIndex: 1, term: 2 }],
  electionDueUs: 5,
  readers: [{ name: "r", nextOffset: 6 }],
  events: [{ seq: 1, timeUs: 2, term: 3, event: "e", facts: "{}" }],
  members: { index: 7, voters: ["n1"], outgoing: ["n2"], learners: ["n3"] },
};
const corruption = { what: "w", fix: "f", isLost: true, stopsLog: true };

const nodeStatus: Required<log.WireNodeStatus> = {
  corruption,
  nodeId: "n1",
  clusterId: "c",
  role: "leader",
  term: 1,
  leaderId: "n1",
  lastIndex: 2,
  durableIndex: 3,
  commitIndex: 4,
  appliedIndex: 5,
  logStartOffset: 6,
  highWatermark: 7,
  nextOffset: 8,
  segments: [segment],
  uptimeMs: 9,
  waiting: "w",
  peers: [progress],
  clientAddress: "a",
  httpAddress: "b",
  version: "v",
  error: "e",
  snapshotIndex: 10,
  transfers: [transfer],
  clusterVersion: 1,
  supportedVersion: 2,
  view,
};

/** Type names of the file beside a value for each. */
const logMessages: Record<string, object> = {
  AppendRequest: {
    batch: Buffer.from("b"),
    recordCount: 1,
    producerId: 2,
    producerEpoch: 3,
    producerSequence: 2 ** 52,
    traceparent: "t",
    expectNextOffset: 5,
    expectLastKeyOffset: 6,
    expectNoKey: true,
  } satisfies log.AppendRequest,
  AppendResponse: { offset: 1, term: 2, index: 3, duplicate: true } satisfies log.AppendResponse,
  AppendStreamRequest: { open, appends: [streamed] } satisfies log.AppendStreamRequest,
  StreamedAppend: streamed,
  OpenProducer: open,
  AppendStreamResponse: {
    opened,
    acks,
    failures: [failure],
  } satisfies log.AppendStreamResponse,
  ProducerOpened: opened,
  AppendAcks: acks,
  AppendFailure: failure,
  OpenNameRequest: { name: "n", holder: 1, resumes: true } satisfies log.OpenNameRequest,
  OpenNameResponse: {
    producerId: 1,
    producerEpoch: 2,
    nextSequence: 3,
    term: 4,
    barrier: 5,
  } satisfies log.OpenNameResponse,
  JoinGroupRequest: { join: joined, commit: 1, mayGoBack: true } satisfies log.JoinGroupRequest,
  JoinGroup: joined,
  JoinGroupResponse: { active, committed: 1 } satisfies log.JoinGroupResponse,
  GroupOpened: active,
  SeekGroupResponse: {},
  ForgetNameResponse: {},
  NamesRequest: {},
  NamesResponse: { names: [named], highWatermark: 1 } satisfies log.NamesResponse,
  Name: named,
  SeekGroupRequest: { group: "g", nextOffset: 1 } satisfies log.SeekGroupRequest,
  ForgetNameRequest: { kind: "group", name: "g" } satisfies log.ForgetNameRequest,
  LogRecord: record,
  ReadRequest: {
    fromOffset: 1,
    maxBytes: 2,
    consistency: "CONSISTENCY_LOCAL",
    rawFrames: true,
    minHighWatermark: 3,
  } satisfies log.ReadRequest,
  ReadResponse: {
    records: [record],
    frames: Buffer.from("f"),
    highWatermark: 1,
    logStartOffset: 2,
    nextOffset: 3,
    compactedTo: 4,
  } satisfies log.ReadResponse,
  TailRequest: {
    fromOffset: 1,
    maxBytes: 2,
    consistency: "CONSISTENCY_LINEARIZABLE",
    rawFrames: true,
    minHighWatermark: 3,
    keyPrefix: Buffer.from("k"),
    newestOnly: true,
  } satisfies log.TailRequest,
  TailResponse: {
    records: [record],
    frames: Buffer.from("f"),
    highWatermark: 1,
    logStartOffset: 2,
    nextOffset: 3,
    compactedTo: 4,
    supersededTo: 5,
    deletionsDroppedTo: 6,
  } satisfies log.TailResponse,
  GetRequest: {
    key: Buffer.from("k"),
    consistency: "CONSISTENCY_LOCAL",
    minHighWatermark: 3,
  } satisfies log.GetRequest,
  GetResponse: { record, highWatermark: 1 } satisfies log.GetResponse,
  TraceRequest: { afterSeq: 7 } satisfies log.TraceRequest,
  TraceEvent: {
    ...{ seq: 1, timeUs: 2, term: 3, event: "election.won", facts: '{"term":3}' },
  } satisfies log.WireTraceEvent,
  TraceResponse: {
    nodeId: "n1",
    events: [{ seq: 1, timeUs: 2, term: 3, event: "election.won", facts: "{}" }],
    clockZeroUs: 9,
  } satisfies log.TraceResponse,
  OffsetsRequest: {
    consistency: "CONSISTENCY_LOCAL",
    atTimestamp: 5,
    minHighWatermark: 3,
  } satisfies log.OffsetsRequest,
  OffsetsResponse: {
    logStartOffset: 1,
    highWatermark: 2,
    term: 3,
    offsetAtTimestamp: 4,
  } satisfies log.OffsetsResponse,
  FindAppendsRequest: { producerId: 1, fromOffset: 2 } satisfies log.FindAppendsRequest,
  FoundAppend: { sequence: 1, offset: 2, term: 3, index: 4 } satisfies log.FoundAppend,
  FindAppendsResponse: {
    appends: [{ sequence: 1, offset: 2, term: 3, index: 4 }],
    nextOffset: 5,
    compactedTo: 6,
  } satisfies log.FindAppendsResponse,
  EntryRequest: { index: 1 } satisfies log.EntryRequest,
  EntryResponse: {
    file: "f",
    position: 1,
    frame: Buffer.from("frame"),
  } satisfies log.EntryResponse,
  LocateRequest: { offset: 1 } satisfies log.LocateRequest,
  LocateResponse: {
    nodeId: "n1",
    index: 1,
    term: 2,
    timestamp: 3,
    baseOffset: 4,
    recordCount: 5,
    file: "f",
    position: 6,
    length: 7,
  } satisfies log.LocateResponse,
  StatusRequest: {
    cluster: true,
    brief: true,
    fromIndex: 7,
    maxSegments: 9,
  } satisfies log.StatusRequest,
  WatchRequest: { afterSeq: 1 } satisfies log.WatchRequest,
  NodeView: view,
  TermRun: view.terms[0] ?? {},
  TailReader: view.readers[0] ?? {},
  ViewedMembers: view.members ?? {},
  StatusResponse: { nodes: [nodeStatus] } satisfies log.StatusResponse,
  NodeStatus: nodeStatus,
  Corruption: corruption,
  PeerProgress: progress,
  Segment: segment,
  SnapshotTransfer: transfer,
};

describe("the types of the messages", () => {
  it.each(Object.entries(logMessages))("name the fields of %s", (name, message) => {
    const fields = fieldsOf(loadProto(INTERNAL_LOG_PROTO), `balsa.log.v1.${name}`);
    expect(Object.keys(message).sort()).toEqual(fields);
  });

  it.each(Object.entries(adminMessages))("name the fields of %s", (name, message) => {
    const fields = fieldsOf(loadProto(ADMIN_PROTO), `balsa.admin.v1.${name}`);
    expect(Object.keys(message).sort()).toEqual(fields);
  });

  it.each(Object.entries(raftMessages))("name the fields of %s", (name, message) => {
    const fields = fieldsOf(loadProto(RAFT_PROTO), `balsa.raft.v1.${name}`);
    expect(Object.keys(message).sort()).toEqual(fields);
  });

  it("cover every message of all files but those of a batch", () => {
    const names = (file: string): string[] =>
      Object.entries(loadProto(file))
        .filter(([, { format }]) => String(format).includes("DescriptorProto"))
        .map(([name]) => name.split(".").at(-1) ?? "")
        .sort();
    const ofBatches = ["Header", "Record", "RecordBatch", "Consistency"];
    expect(names(INTERNAL_LOG_PROTO).filter((name) => !ofBatches.includes(name))).toEqual(
      Object.keys(logMessages).sort(),
    );
    expect(names(RAFT_PROTO)).toEqual(Object.keys(raftMessages).sort());
    expect(names(ADMIN_PROTO)).toEqual(Object.keys(adminMessages).sort());
  });

  it("are encoded and decoded without loss", () => {
    const calls = { ...logService(), ...raftService(), ...adminService() } as Record<
      string,
      MethodDefinition<object, object>
    >;
    const all = { ...logMessages, ...raftMessages, ...adminMessages };
    const pairs: [string, string, string][] = [
      ["Append", "AppendRequest", "AppendResponse"],
      ["AppendStream", "AppendStreamRequest", "AppendStreamResponse"],
      ["OpenName", "OpenNameRequest", "OpenNameResponse"],
      ["JoinGroup", "JoinGroupRequest", "JoinGroupResponse"],
      ["Names", "NamesRequest", "NamesResponse"],
      ["SeekGroup", "SeekGroupRequest", "SeekGroupResponse"],
      ["ForgetName", "ForgetNameRequest", "ForgetNameResponse"],
      ["Read", "ReadRequest", "ReadResponse"],
      ["Tail", "TailRequest", "TailResponse"],
      ["FindAppends", "FindAppendsRequest", "FindAppendsResponse"],
      ["Offsets", "OffsetsRequest", "OffsetsResponse"],
      ["Locate", "LocateRequest", "LocateResponse"],
      ["Entry", "EntryRequest", "EntryResponse"],
      ["Get", "GetRequest", "GetResponse"],
      ["Status", "StatusRequest", "StatusResponse"],
      ["Watch", "WatchRequest", "NodeStatus"],
      ["Trace", "TraceRequest", "TraceResponse"],
      ["Meet", "Meeting", "Meeting"],
      ["RequestVote", "RequestVoteRequest", "RequestVoteResponse"],
      ["AppendEntries", "AppendEntriesRequest", "AppendEntriesResponse"],
      ["TimeoutNow", "TimeoutNowRequest", "TimeoutNowResponse"],
      ["ReadIndex", "ReadIndexRequest", "ReadIndexResponse"],
      ["FetchEntries", "FetchEntriesRequest", "FetchEntriesResponse"],
      ["FetchFile", "FetchFileRequest", "FetchFileResponse"],
      ["InstallSnapshot", "InstallSnapshotRequest", "InstallSnapshotResponse"],
      ["GetSettings", "GetSettingsRequest", "GetSettingsResponse"],
      ["ChangeSettings", "ChangeSettingsRequest", "GetSettingsResponse"],
      ["Trim", "TrimRequest", "TrimResponse"],
      ["TriggerSnapshot", "TriggerSnapshotRequest", "TriggerSnapshotResponse"],
      ["Roll", "RollRequest", "RollResponse"],
      ["Segments", "SegmentsRequest", "SegmentsResponse"],
      ["Snapshots", "SnapshotsRequest", "SnapshotsResponse"],
      ["Upgrade", "UpgradeRequest", "UpgradeResponse"],
      ["Members", "MembersRequest", "MembersResponse"],
      ["ChangeMember", "ChangeMemberRequest", "ChangeMemberResponse"],
      ["PreferLeaders", "PreferLeadersRequest", "MembersResponse"],
      ["TransferLeadership", "TransferLeadershipRequest", "TransferLeadershipResponse"],
      ["ReadFile", "ReadFileRequest", "ReadFileResponse"],
      ["Diagnostics", "DiagnosticsRequest", "DiagnosticsResponse"],
    ];
    expect(Object.keys(calls).sort()).toEqual(pairs.map(([call]) => call).sort());
    for (const [name, request, response] of pairs) {
      const call = calls[name] as MethodDefinition<object, object>;
      const sent = all[request] as object;
      expect(call.requestDeserialize(call.requestSerialize(sent))).toEqual(sent);
      const answer = all[response] as object;
      expect(call.responseDeserialize(call.responseSerialize(answer))).toEqual(answer);
    }
  });

  it("have null for absent messages, and nothing for absent optional fields", () => {
    const nothing = Buffer.alloc(0);
    const { AppendStream, Offsets } = logService();
    expect(AppendStream.responseDeserialize(nothing)).toEqual({
      opened: null,
      acks: null,
      failures: [],
    });
    expect(adminService().GetSettings.responseDeserialize(nothing)).toEqual({ settings: null });
    expect(adminService().ChangeSettings.requestDeserialize(nothing)).toEqual({
      changes: null,
      unlimited: [],
    });
    expect(Offsets.requestDeserialize(nothing)).toEqual({
      consistency: "CONSISTENCY_LINEARIZABLE",
    });
    expect(raftService().ReadIndex.responseDeserialize(nothing)).toEqual({
      term: 0,
      requestId: 0,
    });
  });
});

describe("received numbers", () => {
  const term = (varint: string): Buffer => Buffer.from(`08${varint}`, "hex");
  const largest = "8080808080808008";
  const tooLarge = "8180808080808008";

  it("are accepted up to 2^52", () => {
    const { requestDeserialize } = raftService().ReadIndex;
    expect(accept(requestDeserialize(term(largest))).term).toBe(MAX_RECEIVED_NUMBER);
  });

  it.each([tooLarge, "ffffffffffffffffff01"])("are refused above 2^52: %s", (varint) => {
    const { requestDeserialize, responseDeserialize } = raftService().ReadIndex;
    const received = requestDeserialize(term(varint));
    expect(received).toBeInstanceOf(LogError);
    expect(() => accept(received)).toThrow(`term is beyond ${MAX_RECEIVED_NUMBER}`);
    expect(() => responseDeserialize(term(varint))).toThrow(
      `term is beyond ${MAX_RECEIVED_NUMBER}`,
    );
  });

  it("are checked in nested messages and lists", () => {
    expect(() => checkNumbers({ a: { b: [{ deep: 2 ** 53 }] } })).toThrow("deep");
    expect(() => checkNumbers({ list: [1, 2, Number.NaN] })).toThrow("list");
    expect(() => checkNumbers({ below: -1 })).toThrow("below");
    checkNumbers({ bytes: Buffer.from([1]), text: "1e99", none: null, list: [1, { a: 0 }] });
  });
});

describe("invalid bytes", () => {
  it.each(["0affffffff0f", "ff", "0b", "08"])(
    "are decoded to an error, without an exception: %s",
    (hex) => {
      const calls = { ...logService(), ...raftService(), ...adminService() };
      for (const call of Object.values(calls)) {
        const received: unknown = call.requestDeserialize(Buffer.from(hex, "hex"));
        if (received instanceof LogError) expect(received.code).toBe("INVALID_ARGUMENT");
      }
      const received = logService().Append.requestDeserialize(Buffer.from("0affffffff0f", "hex"));
      expect(() => accept(received)).toThrow("not what the call's schema says");
    },
  );
});
