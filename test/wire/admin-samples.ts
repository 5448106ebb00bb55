import type * as admin from "../../src/wire/admin-messages.ts";

const settings: Required<admin.WireLogSettings> = {
  segmentBytes: 1,
  segmentMs: 2,
  retentionMs: 3,
  retentionBytes: 4,
  cleanupPolicy: "delete",
  snapshotMaxRecordBytes: 5,
  snapshotMaxIntervalMs: 6,
  deleteRetentionMs: 8,
  minCleanableDirtyRatioMillionths: 7,
  minCompactionLagMs: 9,
  compactionStrategy: "key",
  remoteStorageEnable: true,
  localRetentionMs: 10,
  localRetentionBytes: 11,
};
const outlook: Required<admin.WireSegmentOutlook> = {
  file: "f",
  state: "sealed",
  baseOffset: 1,
  nextOffset: 2,
  firstIndex: 3,
  lastIndex: 4,
  bytes: 5,
  firstTimestamp: 6,
  lastTimestamp: 7,
  reason: "retained",
  explanation: "e",
  goesAt: 8,
  storedBytes: 9,
  keyIds: ["plain", "0123456789abcdef"],
  object: "c1/1-a",
};
const checkpoint: admin.WireCheckpoint = { file: "f", index: 1, bytes: 2, damage: "d" };
const adminTransfer: admin.WireTransfer = {
  peer: "n2",
  direction: "sending",
  bytes: 1,
  totalBytes: 2,
};

const corruptFile: admin.WireDamagedFile = {
  file: "0-9.compacted",
  position: 8,
  what: "a frame is damaged",
};

const catchUp: Required<admin.WireCatchUp> = {
  missingEntries: 1,
  missingBytes: 2,
  bytesPerSecond: 3,
  remainingMs: 4,
  connected: true,
  close: true,
};
const member: admin.WireMember = {
  nodeId: "n4",
  role: "learner",
  peerAddress: "n4:1",
  clientAddress: "n4:2",
  catchUp,
  becomesVoter: true,
  replaces: "n2",
  preference: 1,
};
const voters: admin.WireVoters = { voters: ["n1"], learners: ["n4"], majority: 1, failures: 2 };
const configured: admin.WireConfiguredSetting = {
  key: "node.id",
  value: "n1",
  origin: "--node-id",
};

/** One of each message of `admin.proto`, every field set: types checked against the file. */
export const adminMessages: Record<string, object> = {
  LogSettings: settings,
  GetSettingsRequest: {},
  GetSettingsResponse: { settings } satisfies admin.GetSettingsResponse,
  ChangeSettingsRequest: {
    changes: settings,
    unlimited: ["retention_ms"],
  } satisfies admin.ChangeSettingsRequest,
  TrimRequest: { beforeOffset: 1 } satisfies admin.TrimRequest,
  TrimResponse: { logStartOffset: 1 } satisfies admin.TrimResponse,
  TriggerSnapshotRequest: {},
  TriggerSnapshotResponse: { index: 1, offset: 2 } satisfies admin.TriggerSnapshotResponse,
  RollRequest: {},
  RollResponse: { firstIndex: 1 } satisfies admin.RollResponse,
  MembersRequest: {},
  Member: member,
  MembersResponse: { members: [member] } satisfies admin.MembersResponse,
  ChangeMemberRequest: {
    change: "add",
    nodeId: "n4",
    peerAddress: "n4:1",
    by: "n5",
    autoPromote: true,
    dryRun: true,
  } satisfies admin.ChangeMemberRequest,
  ChangeMemberResponse: {
    changes: true,
    before: voters,
    after: voters,
    warnings: ["w"],
  } satisfies admin.ChangeMemberResponse,
  Voters: voters,
  CatchUp: catchUp,
  PreferLeadersRequest: { nodeIds: ["n1"] } satisfies admin.PreferLeadersRequest,
  UpgradeRequest: {},
  UpgradeResponse: { clusterVersion: 2 } satisfies admin.UpgradeResponse,
  TransferLeadershipRequest: { to: "n2" } satisfies admin.TransferLeadershipRequest,
  TransferLeadershipResponse: {
    leaderId: "n2",
    term: 3,
  } satisfies admin.TransferLeadershipResponse,
  SegmentsRequest: { fromIndex: 7, maxSegments: 9 },
  SegmentsResponse: {
    nodeId: "n1",
    logStartOffset: 1,
    highWatermark: 2,
    segments: [outlook],
  } satisfies admin.SegmentsResponse,
  SegmentOutlook: outlook,
  SnapshotsRequest: {},
  SnapshotsResponse: {
    nodeId: "n1",
    index: 1,
    checkpoints: [checkpoint],
    transfers: [adminTransfer],
    damaged: [corruptFile],
  } satisfies admin.SnapshotsResponse,
  ReadFileRequest: {
    kind: "segment",
    index: 1,
    sha256: "0f",
    position: 2,
  } satisfies admin.ReadFileRequest,
  ReadFileResponse: {
    totalBytes: 3,
    content: Buffer.from([1]),
  } satisfies admin.ReadFileResponse,
  Checkpoint: checkpoint,
  Transfer: adminTransfer,
  DamagedFile: corruptFile,
  DiagnosticsRequest: {},
  DiagnosticsResponse: {
    nodeId: "n1",
    metrics: "balsa_raft_term 1",
    configuration: [configured],
  } satisfies admin.DiagnosticsResponse,
  ConfiguredSetting: configured,
};
