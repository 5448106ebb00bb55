import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type { MethodDefinition } from "@grpc/grpc-js";
import { fromJSON, loadSync, type Options, type PackageDefinition } from "@grpc/proto-loader";
import { LogError } from "../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../common/limits.ts";
import type * as admin from "./admin-messages.ts";
import type * as log from "./log-messages.ts";
import type {
  AppendAcks,
  AppendStreamRequest,
  AppendStreamResponse,
  StreamedAppend,
} from "./log-messages.ts";
import { ProtoReader, varintSize, writeBytes, writeVarint } from "./protobuf.ts";
import type * as raft from "./raft-messages.ts";
import { schemaOf } from "./schemas.ts";

/** A call of a service. A handler receives a checked message, or the error that it has. */
export interface Method<Request, Response>
  extends Omit<MethodDefinition<Request, Response>, "requestDeserialize"> {
  readonly requestDeserialize: (bytes: Buffer) => Received<Request>;
}

/** `balsa.log.v1.Log`, with batches as bytes. */
export interface LogService {
  readonly Append: Method<log.AppendRequest, log.AppendResponse>;
  readonly AppendStream: Method<log.AppendStreamRequest, log.AppendStreamResponse>;
  readonly OpenName: Method<log.OpenNameRequest, log.OpenNameResponse>;
  readonly JoinGroup: Method<log.JoinGroupRequest, log.JoinGroupResponse>;
  readonly Names: Method<object, log.NamesResponse>;
  readonly SeekGroup: Method<log.SeekGroupRequest, object>;
  readonly ForgetName: Method<log.ForgetNameRequest, object>;
  readonly Read: Method<log.ReadRequest, log.ReadResponse>;
  readonly Tail: Method<log.TailRequest, log.TailResponse>;
  readonly Get: Method<log.GetRequest, log.GetResponse>;
  readonly FindAppends: Method<log.FindAppendsRequest, log.FindAppendsResponse>;
  readonly Offsets: Method<log.OffsetsRequest, log.OffsetsResponse>;
  readonly Locate: Method<log.LocateRequest, log.LocateResponse>;
  readonly Entry: Method<log.EntryRequest, log.EntryResponse>;
  readonly Status: Method<log.StatusRequest, log.StatusResponse>;
  readonly Watch: Method<log.WatchRequest, log.WireNodeStatus>;
  readonly Trace: Method<log.TraceRequest, log.TraceResponse>;
}

/** `balsa.admin.v1.Admin`. */
export interface AdminService {
  readonly GetSettings: Method<object, admin.GetSettingsResponse>;
  readonly ChangeSettings: Method<admin.ChangeSettingsRequest, admin.GetSettingsResponse>;
  readonly Trim: Method<admin.TrimRequest, admin.TrimResponse>;
  readonly TriggerSnapshot: Method<object, admin.TriggerSnapshotResponse>;
  readonly Roll: Method<object, admin.RollResponse>;
  readonly Upgrade: Method<object, admin.UpgradeResponse>;
  readonly Members: Method<object, admin.MembersResponse>;
  readonly ChangeMember: Method<admin.ChangeMemberRequest, admin.ChangeMemberResponse>;
  readonly PreferLeaders: Method<admin.PreferLeadersRequest, admin.MembersResponse>;
  readonly TransferLeadership: Method<
    admin.TransferLeadershipRequest,
    admin.TransferLeadershipResponse
  >;
  readonly Segments: Method<log.SegmentPage, admin.SegmentsResponse>;
  readonly Snapshots: Method<object, admin.SnapshotsResponse>;
  readonly ReadFile: Method<admin.ReadFileRequest, admin.ReadFileResponse>;
  readonly Diagnostics: Method<object, admin.DiagnosticsResponse>;
}

/** `balsa.raft.v1.Raft`. */
interface RaftService {
  readonly Meet: Method<raft.WireMeeting, raft.WireMeeting>;
  readonly RequestVote: Method<raft.RequestVoteRequest, raft.RequestVoteResponse>;
  readonly AppendEntries: Method<raft.AppendEntriesRequest, raft.AppendEntriesResponse>;
  readonly TimeoutNow: Method<raft.TimeoutNowRequest, object>;
  readonly ReadIndex: Method<raft.ReadIndexRequest, raft.ReadIndexResponse>;
  readonly FetchEntries: Method<raft.FetchEntriesRequest, raft.FetchEntriesResponse>;
  readonly FetchFile: Method<raft.FetchFileRequest, raft.FetchFileResponse>;
  readonly InstallSnapshot: Method<raft.InstallSnapshotRequest, raft.InstallSnapshotResponse>;
}

export const LOG_PROTO = "balsa/log/v1/log.proto";
export const ADMIN_PROTO = "balsa/admin/v1/admin.proto";
export const RAFT_PROTO = "balsa/raft/v1/raft.proto";
export const INTERNAL_LOG_PROTO = `internal/${LOG_PROTO}`;

const OPTIONS: Options = { longs: Number, enums: String, defaults: true };

/** Loads a file, by its place below `proto/` or by its full path. Clients use `schemaOf`. */
export function loadProto(file: string, options: Options = {}): PackageDefinition {
  const root = fileURLToPath(new URL("../../proto/", import.meta.url));
  return loadSync(resolve(root, file), { ...OPTIONS, ...options });
}

/** The definition of a call, with checks of every received message. */
function checked(method: MethodDefinition<object, object>): Method<object, object> {
  const { requestDeserialize, responseDeserialize } = method;
  return {
    ...method,
    requestDeserialize: receiving(requestDeserialize),
    responseDeserialize(bytes) {
      const message = responseDeserialize(bytes);
      checkNumbers(message);
      return message;
    },
  };
}

function loadService(file: string, name: string): Record<string, Method<object, object>> {
  const definitions = fromJSON(schemaOf(file), OPTIONS);
  const service = definitions[name] as Record<string, MethodDefinition<object, object>>;
  return Object.fromEntries(
    Object.entries(service).map(([method, definition]) => [method, checked(definition)]),
  );
}

let loadedAdmin: AdminService | undefined;
let loadedLog: LogService | undefined;
let loadedRaft: RaftService | undefined;

/** The clients' service for Balsa's own server and client; parsed at the first call. */
export function logService(): LogService {
  loadedLog ??= withPlainAppends(
    loadService(INTERNAL_LOG_PROTO, "balsa.log.v1.Log") as unknown as LogService,
  );
  return loadedLog;
}

/** The messages that travel for every append are encoded and decoded by hand, see below. */
function withPlainAppends(service: LogService): LogService {
  const method = service.AppendStream;
  return {
    ...service,
    AppendStream: {
      ...method,
      requestSerialize: (message) =>
        encodePlainRequest(message) ?? method.requestSerialize(message),
      requestDeserialize: (bytes) => decodePlainRequest(bytes) ?? method.requestDeserialize(bytes),
      responseSerialize: (message) =>
        encodePlainResponse(message) ?? method.responseSerialize(message),
      responseDeserialize: (bytes) =>
        decodePlainResponse(bytes) ?? method.responseDeserialize(bytes),
    },
  };
}

/** The operators' service; parsed at the first call. */
export function adminService(): AdminService {
  loadedAdmin ??= loadService(ADMIN_PROTO, "balsa.admin.v1.Admin") as unknown as AdminService;
  return loadedAdmin;
}

/** The peers' service; parsed at the first call. */
export function raftService(): RaftService {
  loadedRaft ??= withPlainReplication(
    loadService(RAFT_PROTO, "balsa.raft.v1.Raft") as unknown as RaftService,
  );
  return loadedRaft;
}

/** As above. Requests are encoded in append-entries-codec.ts, which copies frames once. */
function withPlainReplication(service: RaftService): RaftService {
  const method = service.AppendEntries;
  return {
    ...service,
    AppendEntries: {
      ...method,
      requestDeserialize: (bytes) => decodePlainEntries(bytes) ?? method.requestDeserialize(bytes),
      responseSerialize: (message) =>
        encodePlainResult(message) ?? method.responseSerialize(message),
      responseDeserialize: (bytes) => decodePlainResult(bytes) ?? method.responseDeserialize(bytes),
    },
  };
}

/** The public files for reflection, with the names of their fields unchanged. */
export function publicPackages(): PackageDefinition {
  const keepCase = true;
  return { ...loadProto(LOG_PROTO, { keepCase }), ...loadProto(ADMIN_PROTO, { keepCase }) };
}

/** Numbers that are never counted up: they may be as large as JavaScript can represent exactly. */
const NOT_COUNTED: ReadonlySet<string> = new Set([
  "producerId",
  "holder",
  "retentionBytes",
  "localRetentionBytes",
  "snapshotMaxRecordBytes",
]);

/**
 * What a handler receives: the message, or the reason why its bytes are invalid. A deserialiser
 * must not throw: grpc-js would answer INTERNAL, as if the error were the server's.
 */
export type Received<T> = T | LogError;

/** Makes a deserialiser, which must not throw, of one that may. */
function receiving<T>(decode: (bytes: Buffer) => T): (bytes: Buffer) => Received<T> {
  return (bytes) => {
    try {
      const message = decode(bytes);
      checkNumbers(message as object);
      return message;
    } catch (thrown) {
      if (thrown instanceof LogError) return thrown;
      return new LogError("INVALID_ARGUMENT", "the message is not what the call's schema says", {
        cause: thrown,
      });
    }
  };
}

/**
 * Checks all numbers of a message, of nested messages and of lists. Each must be a non-negative
 * integer that can still be counted up; any other was rounded when it was decoded, or is an attack.
 * @throws LogError INVALID_ARGUMENT naming the field
 */
export function checkNumbers(message: object): void {
  for (const field in message) check(message[field as keyof typeof message], field);
}

function check(value: unknown, field: string): void {
  if (typeof value === "number") {
    const max = NOT_COUNTED.has(field) ? Number.MAX_SAFE_INTEGER : MAX_RECEIVED_NUMBER;
    if (!Number.isInteger(value) || value < 0 || value > max)
      throw new LogError("INVALID_ARGUMENT", `${field} is beyond ${max}`);
  } else if (Array.isArray(value)) {
    for (const item of value) check(item, field);
  } else if (typeof value === "object" && value !== null && !(value instanceof Uint8Array)) {
    checkNumbers(value);
  }
}

/**
 * Codecs for the two messages that travel for every append: a request with nothing but `appends`,
 * none of them traced, and a response with nothing but `acks`. They write the same bytes as
 * protobufjs, much faster. For any other message, and for invalid bytes, they return undefined, and
 * protobufjs does the work.
 */
const APPENDS = 0x12;
const BATCH = 0x0a;
const RECORD_COUNT = 0x10;
const SEQUENCE = 0x18;
const ACKS = 0x12;
const TERM = 0x08;
const SEQUENCES = 0x12;
const OFFSETS = 0x1a;
const INDEXES = 0x22;
const MAX_UINT32 = 0xffff_ffff;

/** Other numbers are left to protobufjs, which rounds or wraps them. */
function isPlain(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

function appendSize({ batch, recordCount, sequence }: StreamedAppend): number {
  const batchSize = 1 + varintSize(batch.length) + batch.length;
  return batchSize + 1 + varintSize(recordCount) + 1 + varintSize(sequence);
}

function isConditional(append: StreamedAppend): boolean {
  const { expectLastKeyOffset, expectNextOffset, expectNoKey } = append;
  return (expectNextOffset ?? expectLastKeyOffset ?? expectNoKey) !== undefined;
}

export function encodePlainRequest({ open, appends }: AppendStreamRequest): Buffer | undefined {
  if (open !== null) return undefined;
  let size = 0;
  for (const append of appends) {
    if (!isPlain(append.sequence) || !isPlain(append.recordCount)) return undefined;
    if (append.recordCount > MAX_UINT32) return undefined;
    if (append.traceparent !== undefined || isConditional(append)) return undefined;
    const length = appendSize(append);
    size += 1 + varintSize(length) + length;
  }
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const append of appends) {
    bytes[at] = APPENDS;
    at = writeVarint(bytes, at + 1, appendSize(append));
    bytes[at] = BATCH;
    at = writeVarint(bytes, at + 1, append.batch.length);
    at = writeBytes(bytes, at, append.batch);
    bytes[at] = RECORD_COUNT;
    at = writeVarint(bytes, at + 1, append.recordCount);
    bytes[at] = SEQUENCE;
    at = writeVarint(bytes, at + 1, append.sequence);
  }
  return bytes;
}

/** Batches are views of `bytes`. */
export function decodePlainRequest(bytes: Uint8Array): AppendStreamRequest | undefined {
  return attempt(() => {
    const reader = new ProtoReader(bytes, 0, bytes.length, "INVALID_ARGUMENT");
    const appends: StreamedAppend[] = [];
    while (reader.at < reader.end) {
      if (reader.tag() !== APPENDS) return undefined;
      const length = reader.length();
      const append = readAppend(reader, reader.at + length);
      if (append === undefined) return undefined;
      appends.push(append);
    }
    return { open: null, appends };
  });
}

function readAppend(reader: ProtoReader, end: number): StreamedAppend | undefined {
  let batch = NO_BYTES;
  let recordCount = 0;
  let sequence = 0;
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === BATCH) batch = reader.view();
    else if (tag === RECORD_COUNT) recordCount = uint32(reader);
    else if (tag === SEQUENCE) sequence = counted(reader);
    else return undefined;
  }
  if (reader.at !== end) return undefined;
  return { batch, recordCount, sequence };
}

export function encodePlainResponse(message: AppendStreamResponse): Buffer | undefined {
  const { opened, acks, failures } = message;
  if (opened !== null || acks === null || failures.length > 0) return undefined;
  if (acks.duplicates.length > 0) return undefined;
  const columns = [acks.sequences, acks.offsets, acks.indexes];
  if (!isPlain(acks.term) || !columns.every((column) => column.every(isPlain))) return undefined;
  const sizes = columns.map(columnSize);
  let length = 1 + varintSize(acks.term);
  for (const size of sizes) if (size > 0) length += 1 + varintSize(size) + size;
  const bytes = Buffer.allocUnsafe(1 + varintSize(length) + length);
  bytes[0] = ACKS;
  let at = writeVarint(bytes, 1, length);
  bytes[at] = TERM;
  at = writeVarint(bytes, at + 1, acks.term);
  [SEQUENCES, OFFSETS, INDEXES].forEach((tag, i) => {
    const size = sizes[i] ?? 0;
    if (size === 0) return;
    bytes[at] = tag;
    at = writeVarint(bytes, at + 1, size);
    (columns[i] ?? []).forEach((value) => (at = writeVarint(bytes, at, value)));
  });
  return bytes;
}

function columnSize(values: readonly number[]): number {
  return values.reduce((size, value) => size + varintSize(value), 0);
}

export function decodePlainResponse(bytes: Uint8Array): AppendStreamResponse | undefined {
  return attempt(() => {
    const reader = new ProtoReader(bytes, 0, bytes.length, "INVALID_ARGUMENT");
    if (bytes.length === 0 || reader.tag() !== ACKS) return undefined;
    const length = reader.length();
    const acks = length === reader.end - reader.at ? readAcks(reader) : undefined;
    return acks === undefined ? undefined : { opened: null, acks, failures: [] };
  });
}

function readAcks(reader: ProtoReader): AppendAcks | undefined {
  let term = 0;
  const [sequences, offsets, indexes]: [number[], number[], number[]] = [[], [], []];
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === TERM) term = counted(reader);
    else if (tag === SEQUENCES) readColumn(reader, sequences);
    else if (tag === OFFSETS) readColumn(reader, offsets);
    else if (tag === INDEXES) readColumn(reader, indexes);
    else return undefined;
  }
  return { term, sequences, offsets, indexes, duplicates: [] };
}

function readColumn(reader: ProtoReader, into: number[]): void {
  const end = reader.length() + reader.at;
  while (reader.at < end) into.push(counted(reader));
  if (reader.at !== end) reader.fail("a number runs over its column's end");
}

/** protobufjs takes other bytes for longer numbers. */
const MAX_UINT32_BYTES = 5;

function uint32(reader: ProtoReader): number {
  const { at } = reader;
  const value = reader.varint();
  if (value > MAX_UINT32 || reader.at - at > MAX_UINT32_BYTES) reader.fail("not 32 bits");
  return value;
}

/** Reads a number that will be counted up. */
function counted(reader: ProtoReader): number {
  const value = reader.varint();
  if (value > MAX_RECEIVED_NUMBER) reader.fail(`a number is beyond ${MAX_RECEIVED_NUMBER}`);
  return value;
}

/** Tags of `AppendEntriesRequest`: field number << 3 | wire type. */
export const ENTRIES_TAGS = {
  term: 0x08,
  leaderId: 0x12,
  prevLogIndex: 0x18,
  prevLogTerm: 0x20,
  prevChain: 0x28,
  leaderCommit: 0x30,
  readRound: 0x38,
  frames: 0x42,
  logTimeMs: 0x48,
} as const;

/** An AppendEntriesRequest without traced entries. Its frames are a view of `bytes`. */
export function decodePlainEntries(bytes: Buffer): raft.AppendEntriesRequest | undefined {
  return attempt(() => {
    const reader = new ProtoReader(bytes, 0, bytes.length, "INVALID_ARGUMENT");
    const message = {
      term: 0,
      leaderId: "",
      prevLogIndex: 0,
      prevLogTerm: 0,
      prevChain: 0,
      leaderCommit: 0,
      readRound: 0,
      frames: NO_BYTES,
      logTimeMs: 0,
      traced: [],
    };
    while (reader.at < reader.end) {
      const tag = reader.tag();
      if (tag === ENTRIES_TAGS.term) message.term = counted(reader);
      else if (tag === ENTRIES_TAGS.leaderId) message.leaderId = reader.view().toString();
      else if (tag === ENTRIES_TAGS.prevLogIndex) message.prevLogIndex = counted(reader);
      else if (tag === ENTRIES_TAGS.prevLogTerm) message.prevLogTerm = counted(reader);
      else if (tag === ENTRIES_TAGS.prevChain) message.prevChain = uint32(reader);
      else if (tag === ENTRIES_TAGS.leaderCommit) message.leaderCommit = counted(reader);
      else if (tag === ENTRIES_TAGS.readRound) message.readRound = counted(reader);
      else if (tag === ENTRIES_TAGS.frames) message.frames = reader.view();
      else if (tag === ENTRIES_TAGS.logTimeMs) message.logTimeMs = counted(reader);
      else return undefined;
    }
    return message;
  });
}

const RESULT_TERM = 0x08;
const MATCH_INDEX = 0x10;
const READ_ROUND = 0x18;
const DISK_LOW = 0x28;
const WALL_MS = 0x38;

/** An AppendEntriesResponse that reports neither a conflict nor a corrupt entry. */
export function encodePlainResult(message: raft.AppendEntriesResponse): Buffer | undefined {
  const { term, matchIndex, readRound, conflict, diskLow, firstFaulty, wallMs } = message;
  if (conflict !== null || firstFaulty !== undefined) return undefined;
  if (!isPlain(term) || !isPlain(matchIndex)) return undefined;
  if (!isPlain(readRound) || !isPlain(wallMs)) return undefined;
  const numbers = varintSize(term) + varintSize(matchIndex) + varintSize(readRound);
  const bytes = Buffer.allocUnsafe(5 + numbers + 1 + varintSize(wallMs));
  bytes[0] = RESULT_TERM;
  let at = writeVarint(bytes, 1, term);
  bytes[at] = MATCH_INDEX;
  at = writeVarint(bytes, at + 1, matchIndex);
  bytes[at] = READ_ROUND;
  at = writeVarint(bytes, at + 1, readRound);
  bytes[at] = DISK_LOW;
  at = writeVarint(bytes, at + 1, diskLow ? 1 : 0);
  bytes[at] = WALL_MS;
  writeVarint(bytes, at + 1, wallMs);
  return bytes;
}

export function decodePlainResult(bytes: Uint8Array): raft.AppendEntriesResponse | undefined {
  return attempt(() => {
    const reader = new ProtoReader(bytes, 0, bytes.length, "INVALID_ARGUMENT");
    const message = {
      term: 0,
      matchIndex: 0,
      readRound: 0,
      conflict: null,
      diskLow: false,
      wallMs: 0,
    };
    while (reader.at < reader.end) {
      const tag = reader.tag();
      if (tag === RESULT_TERM) message.term = counted(reader);
      else if (tag === MATCH_INDEX) message.matchIndex = counted(reader);
      else if (tag === READ_ROUND) message.readRound = counted(reader);
      else if (tag === DISK_LOW) message.diskLow = uint32(reader) !== 0;
      else if (tag === WALL_MS) message.wallMs = counted(reader);
      else return undefined;
    }
    return message;
  });
}

const NO_BYTES: Uint8Array = Buffer.alloc(0);

/** Leaves invalid bytes to protobufjs, which describes the error. */
function attempt<T>(decode: () => T | undefined): T | undefined {
  try {
    return decode();
  } catch {
    return undefined;
  }
}
