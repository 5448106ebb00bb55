import type { LogIndex, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { isDefaultLog } from "../common/log-id.ts";
import { MAX_CLEANUP_WAIT_MS } from "../common/limits.ts";
import { errorAbout } from "../common/log-hints.ts";
import { partitionOf } from "../common/partition-name.ts";
import { sleep } from "../common/scope.ts";
import { settingText } from "../common/text/quantity.ts";
import { ALL_RIGHTS, grants } from "../common/rights.ts";
import type { ImmutableFile } from "../replica/replica-api.ts";
import type { LogApi } from "../node/node-api.ts";
import { isOwnError, type ServerCall } from "../wire/call-network.ts";
import type { SegmentSelection } from "../features/maintenance/maintenance-api.ts";
import type { RetentionLimits } from "../replica/truncation/retention.ts";
import type { SegmentsRequest } from "../wire/messages/admin-messages.ts";
import { pageOf } from "../wire/answers/segment-pages.ts";
import type { ServiceContext } from "./context.ts";
import { scrape } from "./metrics-text.ts";
import { changeTopicSettings, requestedChanges, toWireSettings } from "./settings.ts";
import type { ReplicaApi } from "../features/replica-api.ts";
import type * as admin from "../wire/messages/admin-messages.ts";

/** How long a transfer waits until the leader knows the log of its successor. */
const PROBE_LIMIT_MS = 500;
const LOOK_EVERY_MS = 20;

/**
 * Returns this node's replica of the log, or undefined until the log is recovered from disk.
 * @throws LogError if this node has closed the log. Returning undefined would make such a log look
 *   empty.
 */
function replicaOf(log: LogApi): ReplicaApi | undefined {
  return log.status().closed === undefined ? log.recoveredReplica : log.replica();
}

export function getSettings({ log }: ServiceContext): Promise<admin.GetSettingsResponse> {
  const settings = replicaOf(log)?.settings.current();
  return Promise.resolve({ settings: settings === undefined ? null : toWireSettings(settings) });
}

export async function changeSettings(
  context: ServiceContext,
  request: admin.ChangeSettingsRequest,
): Promise<admin.GetSettingsResponse> {
  const changed = await changeTopicSettings(
    context,
    requestedChanges(request),
    request.refuseDeletion,
  ).catch((thrown: unknown) => {
    // Partition 0 answers for its whole topic.
    const { partition, topic } = partitionOf(context.log.name);
    throw partition === 0 && isOwnError(thrown) ? errorAbout(topic, thrown) : thrown;
  });
  return { settings: toWireSettings(changed) };
}

export async function trim(
  { log }: ServiceContext,
  { beforeOffset }: admin.TrimRequest,
): Promise<admin.TrimResponse> {
  return { logStartOffset: await log.replica().maintenance.trim(beforeOffset as Offset, true) };
}

export async function triggerSnapshot(
  { log }: ServiceContext,
  { waitMs = 0 }: admin.TriggerSnapshotRequest,
): Promise<admin.TriggerSnapshotResponse> {
  const report = await log
    .replica()
    .maintenance.snapshotAndClean(Math.min(waitMs, MAX_CLEANUP_WAIT_MS));
  const { snapshot, cleanup, ...covered } = report;
  return { ...covered, cleanup: { nodeId: log.nodeId, snapshot, ...cleanup } };
}

export async function roll(
  { log }: ServiceContext,
  { withoutRecords }: admin.RollRequest,
): Promise<admin.RollResponse> {
  return { firstIndex: await log.replica().maintenance.roll(withoutRecords) };
}

export async function transferLeadership(
  { clock, log, scheduler }: ServiceContext,
  { to }: admin.TransferLeadershipRequest,
): Promise<admin.TransferLeadershipResponse> {
  const { voters = [] } = log.status().raft?.configuration.membership ?? {};
  // This node may not know a new voter yet, so it catches up first. A transfer to a known voter
  // must not wait for that, because this node's disk may hang.
  if (to !== "" && !voters.includes(to)) await log.replica().reader.offsets("linearizable");

  // A new leader has yet to learn how much of the log the voter has, and would refuse it.
  const isProbed = (): boolean => {
    const progress = log.status().raft?.peers.find(({ peer }) => peer === to);
    const silentMs = clock.nowMs() - (progress?.lastContactMs ?? Number.NEGATIVE_INFINITY);
    const fellSilent = Number.isFinite(silentMs) && silentMs > PROBE_LIMIT_MS;
    return progress?.state === "probe" && !fellSilent;
  };
  for (let waitedMs = 0; waitedMs < PROBE_LIMIT_MS && isProbed(); waitedMs += LOOK_EVERY_MS) {
    await sleep(scheduler, LOOK_EVERY_MS);
  }

  const { ready, role } = log.status().raft ?? {};
  // Throw a retryable error here, because a leader that is not ready yet would refuse the transfer
  // with an error that clients do not retry.
  if (role === "leader" && ready === false) {
    throw new LogError("UNAVAILABLE", "the leader is not ready yet", { hint: "try again" });
  }

  return log.replica().transfer.request(to === "" ? undefined : to);
}

function keysBesideSegments(log: LogApi): readonly string[] {
  const { maintenance } = log.replica();
  // The node does not read the folders that a rescue has kept, so they may need any key.
  const hasKeptFolder = log
    .problems()
    .some(({ kind }) => kind === "cutKept" || kind === "unknownDirectory");
  return [
    ...new Set([...maintenance.stateKeys(), ...(hasKeptFolder ? maintenance.nodeKeys() : [])]),
  ];
}

export async function segments(
  { log, node }: ServiceContext,
  page: SegmentsRequest,
  _signal: AbortSignal,
  { rights = ALL_RIGHTS }: ServerCall,
): Promise<admin.SegmentsResponse> {
  // A node that is starting or lags does not know all keys that it needs.
  if (page.keys === true) await log.replica().reader.offsets("linearizable");

  const { logStartOffset, highWatermark } = log.status();
  const maySee = (name: string): boolean => grants(rights, "inspect", name);
  const { maintenance } = log.replica();
  const select: SegmentSelection = (all) => pageOf(all, page);
  const statuses = page.dryRun
    ? maintenance.dryRun(givenLimits(page.dryRun), select, maySee)
    : maintenance.retentionStatus(select, maySee);
  return {
    nodeId: log.nodeId,
    ...(page.dryRun && { isDryRun: true }),
    ...(isDefaultLog(log) && node.hasStateMachine && { hasStateMachine: true }),
    ...(page.keys === true && { stateKeys: { keyIds: keysBesideSegments(log) } }),
    logStartOffset,
    highWatermark,
    segments: statuses.map(({ segment, goesAtWallMs, keyIds = [], object = "", ...why }) => ({
      ...segment,
      ...why,
      // A compacted file is also sealed, but "compacted" tells an operator more.
      state: segment.file.endsWith(".compacted") ? "compacted" : segment.state,
      keyIds,
      object,
      goesAt: goesAtWallMs === undefined ? undefined : Math.max(0, Math.floor(goesAtWallMs)),
    })),
  };
}

function givenLimits({ retentionBytes, retentionMs }: admin.WireRetentionLimits): RetentionLimits {
  if (retentionBytes === 0 || retentionMs === 0) {
    throw new LogError("INVALID_ARGUMENT", "a retention limit of the dry run is 0", {
      hint: "give at least 1, or leave it out to use the log's setting",
    });
  }
  return { ...(retentionBytes && { retentionBytes }), ...(retentionMs && { retentionMs }) };
}

export function snapshots({ log }: ServiceContext): Promise<admin.SnapshotsResponse> {
  const status = log.replica().maintenance.snapshots();
  const { index, checkpoints, corrupt, transfers } = status;
  return Promise.resolve({
    nodeId: log.nodeId,
    index,
    checkpoints: checkpoints.map(({ corruption = "", ...one }) => ({ ...one, damage: corruption })),
    transfers,
    damaged: corrupt,
  });
}

export async function readFile(
  { log }: ServiceContext,
  request: admin.ReadFileRequest,
): Promise<admin.ReadFileResponse> {
  const file = fileOf(request);
  const piece = await log.replica().fileServer.read(file, request.position);
  return piece === undefined
    ? { content: new Uint8Array(0) }
    : { totalBytes: piece.totalBytes, content: piece.bytes };
}

/** Comparing every name with more prefixes would cost more than it saves. */
const USEFUL_PREFIXES = 32;

/**
 * Returns the metrics and configuration. It also works when the disk hangs.
 */
export async function diagnostics(
  { node, configuration }: ServiceContext,
  { metricPrefixes }: admin.DiagnosticsRequest,
): Promise<admin.DiagnosticsResponse> {
  const prefixes = metricPrefixes.length > USEFUL_PREFIXES ? [] : metricPrefixes;
  return {
    nodeId: node.nodeId,
    metrics: (await scrape(node, prefixes)).join(""),
    configuration: configuration.map((one) => ({
      ...one,
      // The command may contain the token of a key service, or the keys themselves.
      value: one.key === "encryption.key.command" ? "(not shown)" : settingText(one.value),
    })),
  };
}

/** @throws LogError INVALID_ARGUMENT for a kind of file that this version does not know */
function fileOf({ kind, index, sha256 }: admin.ReadFileRequest): ImmutableFile {
  if (kind === "segment" || kind === "checkpoint") return { kind, index: index as LogIndex };
  if (kind === "compacted") return { kind, sha256 };
  if (kind === "manifest") return { kind };
  throw new LogError("INVALID_ARGUMENT", `${JSON.stringify(kind)} is not a known kind of file`, {
    hint: "use segment, checkpoint, manifest or compacted",
  });
}
