import { Metadata } from "@grpc/grpc-js";
import { unreachable } from "../common/assert.ts";
import type { LogIndex, Term } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../common/limits.ts";
import { isLogId, type LogId } from "../common/log-id.ts";
import type {
  LogEnds,
  Message,
  ReadIndexResult,
  RequestVote,
  RequestVoteResult,
} from "../raft/index.ts";
import { LOG_ID_KEY } from "../wire/log-routing.ts";
import type {
  FetchEntriesRequest,
  FetchEntriesResponse,
  FetchFileRequest,
  FetchFileResponse,
  InstallSnapshotRequest,
  InstallSnapshotResponse,
  ReadIndexRequest,
  ReadIndexResponse,
  RequestVoteRequest,
  RequestVoteResponse,
  TimeoutNowRequest,
  WireMeeting,
  WireSnapshotOffer,
} from "../wire/messages/raft-messages.ts";
import type {
  FetchAnswer,
  FetchRequest,
  FilePiece,
  Handshake,
  PeerIdentity,
  PeerMessage,
  PieceRequest,
  SnapshotOffer,
  SnapshotRequest,
  SnapshotResponse,
  MembershipStatus,
} from "./peer-transport.ts";

/**
 * This file converts unary calls to and from the wire. The deserialiser has checked the numbers.
 */
export function withoutFrames(message: Message): PeerMessage {
  return { message, frames: [], prevChain: 0 };
}

export function fromRequestVoteRequest(request: RequestVoteRequest): RequestVote {
  return {
    type: "RequestVote",
    term: request.term as Term,
    candidateId: request.candidateId,
    lastLogIndex: request.lastLogIndex as LogIndex,
    lastLogTerm: request.lastLogTerm as Term,
    preVote: request.preVote,
    ...(request.transfer && { transfer: true }),
    ...(request.configurationIndex && {
      configurationIndex: request.configurationIndex as LogIndex,
    }),
  };
}

export function fromRequestVoteResponse(response: RequestVoteResponse): PeerMessage {
  const { voteGranted, preVote, wallMs } = response;
  const term = response.term as Term;
  const message: RequestVoteResult = { type: "RequestVoteResult", term, voteGranted, preVote };
  return { ...withoutFrames(message), clockMs: unlessZero(wallMs) };
}

export function fromTimeoutNowRequest({ term }: TimeoutNowRequest): Message {
  return { type: "TimeoutNow", term: term as Term };
}

export function fromReadIndexRequest(request: ReadIndexRequest): Message {
  return { type: "ReadIndex", term: request.term as Term, requestId: request.requestId };
}

export function toReadIndexResponse(result: ReadIndexResult): ReadIndexResponse {
  const { term, requestId, readIndex } = result;
  return readIndex === undefined ? { term, requestId } : { term, requestId, readIndex };
}

export function fromReadIndexResponse(response: ReadIndexResponse): PeerMessage {
  return withoutFrames({
    type: "ReadIndexResult",
    term: response.term as Term,
    requestId: response.requestId,
    readIndex: response.readIndex as LogIndex | undefined,
  });
}

export function toWireHandshake(handshake: Handshake): WireMeeting {
  const { identity, voters, formed, firstChain, linkProbe, mark } = handshake;
  return {
    nodeId: identity.nodeId,
    diskId: identity.diskId,
    clusterId: identity.clusterId ?? "",
    incarnation: identity.incarnation,
    supportedVersion: identity.supportedVersion ?? 0,
    keyIds: identity.keyIds ?? [],
    hasStateMachine: identity.hasStateMachine ?? false,
    voters,
    formed,
    wallMs: handshake.wallMs ?? 0,
    initialVersion: handshake.initialVersion ?? 0,
    clusterVersion: handshake.clusterVersion ?? 0,
    ...(firstChain !== undefined && { firstChain }),
    term: handshake.term ?? 0,
    mark: mark === undefined ? null : { ...mark, forgot: mark.forgot ?? "" },
    compared: handshake.compared ?? false,
    bootId: identity.bootId ?? "",
    members: handshake.members ?? [],
    standing: STANDINGS[handshake.standing ?? "none"],
    clientAddress: handshake.clientAddress ?? "",
    isMember: handshake.isMember ?? false,
    logsCreated: handshake.catalogue?.created ?? 0,
    logIds: handshake.catalogue?.logs.map(({ id }) => id) ?? [],
    linkProbe:
      linkProbe === undefined
        ? null
        : { survey: linkProbe.survey, padding: new Uint8Array(linkProbe.paddingBytes) },
    linkReport: handshake.linkReport ?? null,
    wantedTopic: handshake.wantedTopic?.name,
    wantedPartitions: handshake.wantedTopic?.partitions,
    topicRefusal: handshake.topicRefusal,
    lostPercent: handshake.lostPercent,
    committedConfiguration: handshake.committedConfiguration,
    ends: handshake.ends === undefined ? null : toWireEnds(handshake.ends),
    isStarting: handshake.isStarting ?? false,
  };
}

export function fromWireHandshake(wire: WireMeeting): Handshake {
  const { nodeId, diskId, clusterId, incarnation, linkProbe, mark } = wire;
  return {
    identity: {
      nodeId,
      diskId,
      incarnation,
      clusterId: clusterId === "" ? undefined : clusterId,
      bootId: wire.bootId === "" ? undefined : wire.bootId,
      supportedVersion: unlessZero(wire.supportedVersion),
      keyIds: wire.keyIds.length === 0 ? undefined : wire.keyIds,
      hasStateMachine: wire.hasStateMachine || undefined,
    },
    voters: wire.voters.map((voter) => ({ nodeId: voter.nodeId, diskId: voter.diskId })),
    formed: wire.formed,
    wallMs: unlessZero(wire.wallMs),
    initialVersion: unlessZero(wire.initialVersion),
    clusterVersion: unlessZero(wire.clusterVersion),
    firstChain: wire.firstChain,
    term: wire.term as Term,
    mark:
      mark === null
        ? undefined
        : {
            diskId: mark.diskId,
            term: mark.term as Term,
            incarnation: mark.incarnation,
            forgot: mark.forgot === "" ? undefined : mark.forgot,
          },
    compared: wire.compared,
    members: wire.members
      .filter(({ peerAddress }) => ADDRESS.test(peerAddress))
      .map(({ nodeId: name, peerAddress }) => ({ nodeId: name, peerAddress })),
    standing: standingOf(wire),
    clientAddress: ADDRESS.test(wire.clientAddress) ? wire.clientAddress : undefined,
    isMember: wire.isMember,
    linkProbe:
      linkProbe === null
        ? undefined
        : { survey: linkProbe.survey, paddingBytes: linkProbe.padding.length },
    linkReport: wire.linkReport ?? undefined,
    ...(wire.wantedTopic !== undefined && {
      wantedTopic: { name: wire.wantedTopic, partitions: wire.wantedPartitions ?? 1 },
    }),
    topicRefusal: wire.topicRefusal,
    lostPercent: wire.lostPercent,
    committedConfiguration: wire.committedConfiguration,
    ends: wire.ends === null ? undefined : fromWireEnds(wire.ends),
    isStarting: wire.isStarting,
    ...(wire.logsCreated > 0 && {
      catalogue: { created: wire.logsCreated, logs: wire.logIds.map((id) => ({ id })) },
    }),
  };
}

function toWireEnds({ committed, last }: LogEnds): WireMeeting["ends"] {
  return {
    lastIndex: last.index,
    lastTerm: last.term,
    committedIndex: committed.index,
    committedTerm: committed.term,
  };
}

function fromWireEnds(wire: NonNullable<WireMeeting["ends"]>): LogEnds {
  return {
    last: { index: wire.lastIndex as LogIndex, term: wire.lastTerm as Term },
    committed: { index: wire.committedIndex as LogIndex, term: wire.committedTerm as Term },
  };
}

/**
 * The form `host:port`. A received address is checked because it goes into the log and to clients.
 */
const ADDRESS = /^[\w.:[\]-]{1,255}:\d{1,5}$/;

const STANDINGS = {
  none: "STANDING_UNSPECIFIED",
  stranger: "STRANGER",
  unreached: "UNREACHED",
  member: "MEMBER",
  removed: "REMOVED",
} as const;

function standingOf({ standing }: WireMeeting): MembershipStatus | undefined {
  const known = ["stranger", "unreached", "member", "removed"] as const;
  return known.find((one) => STANDINGS[one] === standing);
}

/** Turns 0 into undefined, because a field that is not sent arrives as 0. */
export function unlessZero(value: number): number | undefined {
  return value === 0 ? undefined : value;
}

export function fromFetchEntriesRequest({ index, term, chain }: FetchEntriesRequest): FetchRequest {
  return { index: index as LogIndex, term: term as Term, chain };
}

export function toFetchEntriesResponse(answer: FetchAnswer): FetchEntriesResponse {
  switch (answer.kind) {
    case "have":
      return { possession: "HAVE", frame: answer.frame, term: 0 };
    case "dontHave":
      return { possession: "DONT_HAVE", frame: NO_BYTES, term: answer.term };
    case "haveFaulty":
      return { possession: "HAVE_FAULTY", frame: NO_BYTES, term: 0, held: answer.isHeld };
    default:
      return unreachable(answer);
  }
}

/** Returns undefined for an answer that this version does not know. */
export function fromFetchEntriesResponse(wire: FetchEntriesResponse): FetchAnswer | undefined {
  switch (wire.possession) {
    case "HAVE":
      return { kind: "have", frame: wire.frame };
    case "DONT_HAVE":
      return { kind: "dontHave", term: wire.term as Term };
    case "HAVE_FAULTY":
      return wire.held === true ? { kind: "haveFaulty", isHeld: true } : { kind: "haveFaulty" };
    case "POSSESSION_UNSPECIFIED":
    default:
      return undefined;
  }
}

const NO_BYTES = new Uint8Array(0);

const NONE = { sha256: "", index: 0 };

export function toFetchFileRequest({ file, position }: PieceRequest): FetchFileRequest {
  switch (file.kind) {
    case "manifest":
      return { file: "MANIFEST", ...NONE, position };
    case "compacted":
      return { file: "COMPACTED", ...NONE, sha256: file.sha256, position };
    case "checkpoint":
      return { file: "CHECKPOINT", ...NONE, index: file.index, position };
    default:
      return unreachable(file);
  }
}

/** @throws LogError INVALID_ARGUMENT for a kind of file that this version does not know */
export function fromFetchFileRequest(wire: FetchFileRequest): PieceRequest {
  const { position, sha256 } = wire;
  switch (wire.file) {
    case "MANIFEST":
      return { file: { kind: "manifest" }, position };
    case "COMPACTED":
      return { file: { kind: "compacted", sha256 }, position };
    case "CHECKPOINT":
      return { file: { kind: "checkpoint", index: wire.index as LogIndex }, position };
    case "FILE_UNSPECIFIED":
    default:
      throw new LogError("INVALID_ARGUMENT", "this node does not know the requested kind of file");
  }
}

export function toFetchFileResponse(piece: FilePiece | undefined): FetchFileResponse {
  return piece === undefined
    ? { content: new Uint8Array(0) }
    : { totalBytes: piece.totalBytes, content: piece.bytes };
}

export function fromFetchFileResponse(wire: FetchFileResponse): FilePiece | undefined {
  const { totalBytes, content: bytes } = wire;
  return totalBytes === undefined ? undefined : { totalBytes, bytes };
}

export function toInstallSnapshotRequest(request: SnapshotRequest): InstallSnapshotRequest {
  switch (request.kind) {
    case "offer": {
      const { last, ...rest } = request.offer;
      const offer = { ...rest, lastIndex: last.index, lastTerm: last.term };
      return { offer, chunk: null };
    }
    case "chunk": {
      const { position, bytes, crc32 } = request;
      return { offer: null, chunk: { position, content: bytes, crc32 } };
    }
    default:
      return unreachable(request);
  }
}

/** Converts a request from the wire without copying its content. */
export function fromInstallSnapshotRequest(
  wire: InstallSnapshotRequest,
): SnapshotRequest | LogError {
  const { offer, chunk } = wire;
  if (offer !== null && chunk === null) return { kind: "offer", offer: fromWireOffer(offer) };
  if (chunk === null || offer !== null) {
    return new LogError("INVALID_ARGUMENT", "a request must be either an offer or a chunk");
  }
  const { position, content, crc32 } = chunk;
  return { kind: "chunk", position, bytes: content, crc32 };
}

export function toInstallSnapshotResponse(response: SnapshotResponse): InstallSnapshotResponse {
  switch (response.kind) {
    case "staged":
      return { staged: response.staged ?? { hash: "", bytes: 0 }, done: false };
    case "acknowledged":
      return { staged: null, acknowledged: response.position, done: false };
    case "done":
      return { staged: null, done: true };
    default:
      return unreachable(response);
  }
}

/** Returns undefined for a response that this version does not know. */
export function fromInstallSnapshotResponse(
  wire: InstallSnapshotResponse,
): SnapshotResponse | undefined {
  if (wire.done) return { kind: "done" };
  if (wire.acknowledged !== undefined) return { kind: "acknowledged", position: wire.acknowledged };
  if (wire.staged === null) return undefined;
  return { kind: "staged", staged: wire.staged.hash === "" ? undefined : wire.staged };
}

function fromWireOffer(offer: WireSnapshotOffer): SnapshotOffer {
  const { term, leaderId, lastIndex, lastTerm, totalBytes, hash } = offer;
  const last = { index: lastIndex as LogIndex, term: lastTerm as Term };
  return { term: term as Term, leaderId, last, totalBytes, hash };
}

/** The form of Balsa's names and ids. An identity that contains any other form is refused. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const NUMBER = /^\d{1,16}$/;
const KEY_IDS = /^[0-9a-f]{16}(,[0-9a-f]{16}){0,31}$/;

/** The metadata key that names the sender. */
export const NODE_ID_KEY = "balsa-node-id";

/** Encodes an identity as the metadata of a call or of its answer. */
export function writeIdentity(identity: PeerIdentity): Metadata {
  const metadata = new Metadata();
  metadata.set(NODE_ID_KEY, identity.nodeId);
  metadata.set("balsa-disk-id", identity.diskId);
  if (identity.clusterId !== undefined) metadata.set("balsa-cluster-id", identity.clusterId);
  metadata.set("balsa-incarnation", String(identity.incarnation));
  if (identity.bootId !== undefined) metadata.set("balsa-boot-id", identity.bootId);
  if (identity.supportedVersion !== undefined) {
    metadata.set("balsa-version", String(identity.supportedVersion));
  }
  if (identity.keyIds !== undefined) metadata.set("balsa-key-ids", identity.keyIds.join(","));
  if (identity.hasStateMachine) metadata.set("balsa-state-machine", "1");
  return metadata;
}

/** Returns the identity in a call's metadata, or undefined if it is missing or invalid. */
export function readIdentity(metadata: Metadata): PeerIdentity | undefined {
  const nodeId = only(metadata, NODE_ID_KEY);
  const diskId = only(metadata, "balsa-disk-id");
  const clusterId = only(metadata, "balsa-cluster-id");
  const incarnation = only(metadata, "balsa-incarnation");
  const version = only(metadata, "balsa-version");
  const bootId = only(metadata, "balsa-boot-id");
  const keys = only(metadata, "balsa-key-ids");

  if (nodeId === undefined || !NAME.test(nodeId)) return undefined;
  if (diskId === undefined || !NAME.test(diskId)) return undefined;
  if (clusterId !== undefined && !NAME.test(clusterId)) return undefined;
  if (incarnation === undefined || !NUMBER.test(incarnation)) return undefined;
  if (Number(incarnation) > MAX_RECEIVED_NUMBER) return undefined;
  if (version !== undefined && !NUMBER.test(version)) return undefined;
  if (bootId !== undefined && !NAME.test(bootId)) return undefined;
  if (keys !== undefined && !KEY_IDS.test(keys)) return undefined;

  return {
    nodeId,
    diskId,
    clusterId,
    incarnation: Number(incarnation),
    bootId,
    supportedVersion: version === undefined ? undefined : Number(version),
    ...(keys !== undefined && { keyIds: keys.split(",") }),
    ...(only(metadata, "balsa-state-machine") === "1" && { hasStateMachine: true }),
  };
}

/** Adds the id of a named log to the metadata of a call. The default log has no id. */
export function withLogId(metadata: Metadata, logId: LogId | undefined): Metadata {
  if (logId !== undefined) metadata.set(LOG_ID_KEY, logId);
  return metadata;
}

/** Returns the id of the named log that a call concerns. @throws LogError INVALID_ARGUMENT */
export function readLogId(metadata: Metadata): LogId {
  const logId = only(metadata, LOG_ID_KEY);
  if (isLogId(logId)) return logId;
  throw new LogError("INVALID_ARGUMENT", `the call has no valid ${LOG_ID_KEY}`);
}

function only(metadata: Metadata, key: string): string | undefined {
  const values = metadata.get(key);
  const value = values[0];
  return values.length === 1 && typeof value === "string" ? value : undefined;
}
