import { assert, unreachable } from "../common/assert.ts";
import { LogIndex, type NodeId, Offset } from "../common/brand.ts";
import { CLUSTER_VERSION, FIRST_CLUSTER_VERSION } from "../common/cluster-version.ts";
import { concatenate } from "../common/concatenate.ts";
import { LogError } from "../common/errors.ts";
import { type Frame, type FrameHeader, isKeyId, payloadOf } from "../common/frame.ts";
import { isCount } from "../common/json-fields.ts";
import type { TimePeriod } from "../common/time-period.ts";
import type { Configuration } from "../raft/index.ts";
import {
  applyCatalogue,
  type Catalogue,
  catalogueFields,
  catalogueOf,
  EMPTY_CATALOGUE,
} from "./catalogue.ts";
import {
  belongsTo,
  changesPositions,
  type Control,
  decodeControl,
  type LogControl,
  type SnapshotControl,
} from "./control.ts";
import {
  applyHold,
  hasHolds,
  type Holds,
  holdsAtVersion,
  holdsOfFields,
  holdsUnder,
  NO_HOLDS,
} from "./holds.ts";
import { configurationIn, membersFields, membersOfFields } from "./members.ts";
import { PositionTable, namesFields, namesOfFields } from "./positions.ts";
import { purgesMore, nextPurge, type PurgeMark, purgeOfFields } from "./purge.ts";
import { queuesImage, queuesOfImage } from "./queue-image.ts";
import { QueueTable } from "./queues.ts";
import {
  applyRemote,
  remoteFields,
  remoteOfFields,
  type RemoteSegments,
  applyRemoteSetting,
  trimmed,
} from "./remote-segments.ts";
import { type LogSettings, settingsFields, settingsOf } from "./settings.ts";

const NO_SNAPSHOT_MARK: SnapshotMark = { index: LogIndex(0), timestamp: 0 };

/** Lookups by time treat everything before the oldest of these periods as one period. */
export const MAX_PERIODS = 100;

/** The origin to assume while nothing is known about a log. */
export const FIRST_ORIGIN: LogOrigin = { voters: [], clusterVersion: FIRST_CLUSTER_VERSION };

/** The last entry that an image covers, and the offset after its records. */
interface ImagePosition {
  readonly index: LogIndex;
  readonly nextOffset: Offset;
}

/**
 * Decodes a `control` entry, and returns undefined for other types. A follower calls this before it
 * accepts the entry, so that no entry in its log can stop it later.
 * @throws LogError CORRUPT if this program cannot apply the entry
 */
export function checkControl(frame: Frame): Control | undefined {
  const { index, type } = frame.header;
  if (type !== "control") return undefined;
  const control = decodeControl(payloadOf(frame));
  if (control.control === "version" && control.version > CLUSTER_VERSION) {
    throw new LogError(
      "CORRUPT",
      `entry ${index} raises the cluster to version ${control.version}, and this program knows ` +
        `${CLUSTER_VERSION}: start a newer Balsa on this node`,
    );
  }
  return control;
}

/**
 * The state that results from applying the committed entries. It depends only on the log, so all
 * nodes that have applied the same entries have the same state.
 */
export class LogState {
  #appliedIndex = LogIndex(0);
  #highWatermark = Offset(0);
  #logStartOffset = Offset(0);
  #snapshotMark = NO_SNAPSHOT_MARK;
  #purge: PurgeMark | undefined;
  #isPurgeOutdated = false;
  #settings: LogSettings | undefined;
  #periods: readonly TimePeriod[] = [];
  #configuration: Configuration | undefined;
  #encryptionKeys: readonly KeyInForce[] = [];
  #remote: RemoteSegments | undefined;
  #positions = new PositionTable();
  #queues = new QueueTable();
  #catalogue = EMPTY_CATALOGUE;
  #holds = NO_HOLDS;
  #origin: LogOrigin;
  #revision = 0;

  constructor(origin: LogOrigin = FIRST_ORIGIN) {
    this.#origin = origin;
  }

  /** Returns the state that a checkpoint describes. */
  static restore(image: StateImage, position: ImagePosition): LogState {
    const state = new LogState();
    state.install(image, position);
    return state;
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex;
  }

  /**
   * Rises with each snapshot that is installed, and each applied entry that is not a data entry.
   * While it stays the same, only the applied index, the high watermark, the positions and the
   * queues change. It is not stored, and differs between nodes.
   */
  get revision(): number {
    return this.#revision;
  }

  /** The offset after the last committed record. It never decreases. */
  get highWatermark(): Offset {
    return this.#highWatermark;
  }

  /** The offset below which records are deleted. It is never above the high watermark. */
  get logStartOffset(): Offset {
    return this.#logStartOffset;
  }

  /**
   * The point up to which the cleanup policy may delete or compact segments. Its index is 0 before
   * the first snapshot.
   */
  get snapshotMark(): SnapshotMark {
    return this.#snapshotMark;
  }

  /** The latest snapshot that ordered a purge, which is a compaction of all files of the log. */
  get purge(): PurgeMark | undefined {
    return this.#purge;
  }

  /**
   * Whether the latest purge may have kept records that the present settings remove, or have used
   * an earlier encryption key. Checkpoints do not store this, so it is assumed of a purge that is
   * known only from a checkpoint. Nodes may therefore differ, at the cost of one more purge.
   */
  get isPurgeOutdated(): boolean {
    return this.#purge !== undefined && this.#isPurgeOutdated;
  }

  /** The time periods after the first one, oldest first. */
  get periods(): readonly TimePeriod[] {
    return this.#periods;
  }

  /** The newest time period. Undefined during the first period. */
  get period(): TimePeriod | undefined {
    return this.#periods.at(-1);
  }

  /** The version whose formats the log and the files of its members may use. It never decreases. */
  get clusterVersion(): number {
    return this.#origin.clusterVersion;
  }

  /** Undefined until the first leader has written its settings. */
  get settings(): LogSettings | undefined {
    return this.#settings;
  }

  /**
   * The members according to the last applied `config` entry. Undefined while the founders are the
   * members.
   */
  get configuration(): Configuration | undefined {
    return this.#configuration;
  }

  /** The keys with which records were encrypted, oldest first. Empty if no record is encrypted. */
  get encryptionKeys(): readonly KeyInForce[] {
    return this.#encryptionKeys;
  }

  /** The segments in the remote store. Undefined if the log has never used a remote store. */
  get remote(): RemoteSegments | undefined {
    return this.#remote;
  }

  /** The named producers and consumer groups. */
  get positions(): PositionTable {
    return this.#positions;
  }

  get queues(): QueueTable {
    return this.#queues;
  }

  /** The named logs of the cluster. Only the default log has any. */
  get catalogue(): Catalogue {
    return this.#catalogue;
  }

  get holds(): Holds {
    return this.#holds;
  }

  image(): StateImage {
    return {
      settings: this.#settings,
      logStartOffset: this.#logStartOffset,
      snapshot: this.#snapshotMark,
      ...(this.#purge !== undefined && { purge: this.#purge }),
      ...(this.#periods.length > 0 && { periods: this.#periods }),
      ...(this.#configuration !== undefined && { configuration: this.#configuration }),
      ...(this.#encryptionKeys.length > 0 && { keys: this.#encryptionKeys }),
      ...(this.#remote !== undefined && { remote: this.#remote }),
      ...(this.#positions.isUsed && { names: this.#positions.copy() }),
      ...(this.#queues.lastId > 0 && { queues: this.#queues.copy() }),
      ...(this.#catalogue.created > 0 && { catalogue: this.#catalogue }),
      ...((hasHolds(this.#holds) || this.#holds.queueLogs !== undefined) && { holds: this.#holds }),
      voters: this.#origin.voters,
      clusterVersion: this.clusterVersion,
    };
  }

  /** Replaces the whole state with the state of a snapshot, which must not be older. */
  install(image: StateImage, { index, nextOffset }: ImagePosition): void {
    this.#revision++;
    this.#settings = image.settings;
    this.#logStartOffset = image.logStartOffset;
    this.#snapshotMark = image.snapshot;
    this.#purge = image.purge;
    this.#isPurgeOutdated = true;
    this.#periods = image.periods ?? [];
    this.#configuration = image.configuration;
    this.#encryptionKeys = image.keys ?? [];
    this.#remote = image.remote;
    this.#positions = image.names?.copy() ?? new PositionTable();
    this.#queues = image.queues?.copy() ?? new QueueTable();
    this.#catalogue = image.catalogue ?? EMPTY_CATALOGUE;
    this.#holds = image.holds ?? NO_HOLDS;
    this.#origin = { voters: image.voters, clusterVersion: image.clusterVersion };
    this.advance(index, nextOffset);
  }

  /**
   * Applies an entry that changes more than the high watermark (`changesState`). It accepts
   * everything that a leader wrote, but limits it: a trim reaches at most the offset of its own
   * entry, a snapshot reaches at most the entry before its own, and neither moves backward. An
   * unreadable entry stops the node.
   */
  apply(frame: Frame): void {
    const { index, timestamp, type } = frame.header;
    if (type === "data") {
      this.#positions.appended(frame.header);
      return this.#queues.appended(frame.header);
    }

    this.#revision++;
    this.#configuration = configurationIn(frame) ?? this.#configuration;

    const control = checkControl(frame);
    if (control === undefined) return;

    if (changesPositions(control)) this.#positions.apply(control, timestamp);
    if (belongsTo(control, "positions")) return;

    if (belongsTo(control, "queues")) this.#queues.apply(control, timestamp);
    else if (belongsTo(control, "holds")) this.#holds = applyHold(this, control, index);
    else if (belongsTo(control, "catalogue")) {
      this.#catalogue = applyCatalogue(this.#catalogue, control);
    } else if (belongsTo(control, "remote")) {
      this.#remote = this.#remote && applyRemote(this.#remote, control, this.#logStartOffset);
    } else this.#applyToLog(control, frame.header);
  }

  #applyToLog(control: LogControl, header: FrameHeader): void {
    const { baseOffset, index, timestamp } = header;
    switch (control.control) {
      case "settings":
        return this.#useSettings(control.settings, index);
      case "roll":
        // The leader has already written the new segment into the header of the next entry.
        return;
      case "trim":
        return this.#trim(Math.min(control.logStartOffset, baseOffset));
      case "snapshot":
        return this.#markSnapshot(control, header);
      case "time":
        this.#periods = [...this.#periods, { index, timestamp }].slice(-MAX_PERIODS);
        return;
      case "key":
        return this.#useKey({ from: baseOffset, keyId: control.keyId });
      case "reencrypt":
        return this.#queues.reencrypt(control);
      case "version":
        return this.#reachVersion(control.version);
      default:
        return unreachable(control);
    }
  }

  #useSettings(settings: LogSettings, index: LogIndex): void {
    this.#holds = holdsUnder(this, settings, this.#settings === undefined);
    this.#isPurgeOutdated ||= purgesMore(settings, this.#settings);
    this.#settings = settings;
    this.#remote = applyRemoteSetting(this.#remote, settings.remoteStorageEnable, index);
  }

  #trim(offset: number): void {
    this.#logStartOffset = Offset(Math.max(this.#logStartOffset, offset));
    this.#remote = this.#remote && trimmed(this.#remote, this.#logStartOffset);
  }

  #markSnapshot(control: SnapshotControl, header: FrameHeader): void {
    const { index: upTo, keepsTombstonesFrom, passesNoJob, purgeTo } = control;
    if (upTo <= this.#snapshotMark.index) return;
    const { baseOffset, timestamp } = header;
    const index = LogIndex(Math.min(upTo, header.index - 1));
    this.#snapshotMark = {
      index,
      timestamp,
      period: this.period,
      keepsTombstonesFrom,
      passesNoJob,
    };
    if (purgeTo === undefined) return;

    const nextOffset = Offset(Math.min(purgeTo, baseOffset));
    this.#purge = nextPurge(this.#purge, { index, nextOffset, timestamp }, this.period);
    // Without a deadline, this purge keeps tombstones that the next one may be free to drop.
    const isBehind = (keepsTombstonesFrom ?? nextOffset) < nextOffset;
    this.#isPurgeOutdated = isBehind && this.#settings?.maxCompactionLagMs === undefined;
  }

  #useKey(key: KeyInForce): void {
    if (key.keyId === this.#encryptionKeys.at(-1)?.keyId) return;
    this.#encryptionKeys = [...this.#encryptionKeys, key];
    this.#isPurgeOutdated = true;
  }

  #reachVersion(version: number): void {
    if (this.#settings !== undefined) this.#holds = holdsAtVersion(this, version);
    this.#origin = { ...this.#origin, clusterVersion: Math.max(this.clusterVersion, version) };
  }

  /**
   * Records that all entries up to `index` are applied.
   * @param nextOffset the offset after the records of those entries
   */
  advance(index: LogIndex, nextOffset: Offset): void {
    assert(index >= this.#appliedIndex, "entries are applied in order");
    assert(nextOffset >= this.#highWatermark, "the high watermark never goes back");
    this.#appliedIndex = index;
    this.#highWatermark = nextOffset;
  }
}

/**
 * An applied `control: snapshot` entry. It says up to which index segments may be cleaned, and
 * since when.
 */
export interface SnapshotMark {
  readonly index: LogIndex;
  /** The timestamp of the entry. The age of a record is measured up to this time. */
  readonly timestamp: number;
  /** The time period of the entry. Undefined for the first period. */
  readonly period?: TimePeriod | undefined;
  /** The position of the slowest group. Only a deadline drops tombstones from here on. */
  readonly keepsTombstonesFrom?: Offset | undefined;
  /** True if the leader saw that every job up to `index` was closed. */
  readonly passesNoJob?: true | undefined;
}

/** The key that encrypts the records from offset `from` on, until the next key begins. */
export interface KeyInForce {
  readonly from: Offset;
  readonly keyId: string;
}

/** A founding member, with the name and the disk id that seeded the hash chain of the log. */
interface StateVoter {
  readonly nodeId: NodeId;
  readonly diskId: string;
}

/** The state of a log before entry 1. */
export interface LogOrigin {
  readonly voters: readonly StateVoter[];
  readonly clusterVersion: number;
}

/** The state after all entries up to the end of a segment. It does not include their records. */
export interface StateImage extends LogOrigin {
  readonly settings: LogSettings | undefined;
  readonly logStartOffset: Offset;
  readonly snapshot: SnapshotMark;
  /** The latest snapshot that ordered a purge, which is a compaction of all files of the log. */
  readonly purge?: PurgeMark | undefined;
  /** The time periods after the first one, oldest first. Undefined if there are none. */
  readonly periods?: readonly TimePeriod[] | undefined;
  /** The newest entry that names the members. Undefined while the founders are the members. */
  readonly configuration?: Configuration | undefined;
  /** The keys with which records were encrypted, oldest first. Undefined if there are none. */
  readonly keys?: readonly KeyInForce[] | undefined;
  /** Undefined if the log has never used a remote store. */
  readonly remote?: RemoteSegments | undefined;
  /** Only in a remote object, where `remote` is shortened: the SHA-256 of the whole `remote`. */
  readonly remoteSha256?: string | undefined;
  /** Undefined if the log has never had a named producer or group. */
  readonly names?: PositionTable | undefined;
  /** Undefined if the log has never had a queue. */
  readonly queues?: QueueTable | undefined;
  /** Undefined if the cluster has never had a named log. */
  readonly catalogue?: Catalogue | undefined;
  /**
   * The state that keeps retention from deleting unprocessed records. Undefined unless the log has
   * `retention.keep.unprocessed`, or stores a consumer for which records are being protected.
   */
  readonly holds?: Holds | undefined;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Encodes an image as JSON with sorted keys, so that equal images have equal bytes on every node.
 * From version 2 on, the fields are nested one level deeper, so that a program that knows only
 * version 1 does not find them and stops. If queues have waiting jobs, a zero byte and the binary
 * rows of those jobs follow the JSON.
 */
export function encodeStateImage(image: StateImage): Uint8Array {
  const { clusterVersion, settings, logStartOffset, snapshot, voters, periods = [] } = image;
  const { catalogue, configuration, keys = [], names, remote } = image;
  const queues = image.queues && queuesImage(image.queues, clusterVersion);
  const named = voters.map(({ nodeId, diskId }) => ({ diskId, nodeId }));

  const state = {
    ...(catalogue !== undefined && { catalogue: catalogueFields(catalogue) }),
    ...(configuration !== undefined && {
      configuration: {
        index: configuration.index,
        membership: membersFields(configuration.membership),
      },
    }),
    ...(image.holds !== undefined && { holds: image.holds }),
    ...(keys.length > 0 && { keys: keys.map(({ from, keyId }) => ({ from, keyId })) }),
    logStartOffset,
    ...(names !== undefined && { names: namesFields(names) }),
    ...(periods.length > 0 && { periods: periods.map(periodFields) }),
    ...(image.purge !== undefined && { purge: image.purge }),
    ...(queues !== undefined && { queues: queues.fields }),
    ...(remote !== undefined && { remote: remoteFields(remote) }),
    ...(image.remoteSha256 !== undefined && { remoteSha256: image.remoteSha256 }),
    ...(settings !== undefined && { settings: settingsFields(settings) }),
    snapshot: {
      index: snapshot.index,
      keepsTombstonesFrom: snapshot.keepsTombstonesFrom,
      passesNoJob: snapshot.passesNoJob,
      ...(snapshot.period !== undefined && { period: periodFields(snapshot.period) }),
      timestamp: snapshot.timestamp,
    },
    voters: named.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1)),
  };

  const isFirst = clusterVersion === FIRST_CLUSTER_VERSION;
  const json = encoder.encode(JSON.stringify(isFirst ? state : { clusterVersion, state }));
  const rows = queues?.rows ?? [];
  return rows.length === 0 ? json : concatenate([json, Uint8Array.of(0), ...rows]);
}

/**
 * Splits an encoded checkpoint into its two parts: the JSON, and the binary rows in which the jobs
 * of queues are stored.
 */
export function imageParts(bytes: Uint8Array): Record<"json" | "rows", Uint8Array> {
  const jsonEnd = bytes.includes(0) ? bytes.indexOf(0) : bytes.length;
  return { json: bytes.subarray(0, jsonEnd), rows: bytes.subarray(jsonEnd + 1) };
}

/** @throws LogError CORRUPT if this program cannot read the state */
export function decodeStateImage(bytes: Uint8Array): StateImage {
  const { json, rows } = imageParts(bytes);
  const outer = fieldsOf(parse(json));
  const { clusterVersion = FIRST_CLUSTER_VERSION } = outer;
  if (!isCount(clusterVersion) || clusterVersion > CLUSTER_VERSION) throw unreadable();

  const fields = clusterVersion === FIRST_CLUSTER_VERSION ? outer : fieldsOf(outer["state"]);
  const { configuration, logStartOffset, settings, snapshot, voters } = fields;
  const { keys = [], periods = [], remoteSha256 } = fields;
  const { index, keepsTombstonesFrom, timestamp, period: snapshotPeriod } = fieldsOf(snapshot);
  const read = settings === undefined ? undefined : settingsOf(fieldsOf(settings));

  if (!isCount(logStartOffset) || !isCount(index) || !isCount(timestamp)) throw unreadable();
  if (typeof read === "string" || !Array.isArray(voters)) throw unreadable();
  if (!Array.isArray(periods) || !Array.isArray(keys)) throw unreadable();
  if (!isCount(keepsTombstonesFrom ?? 0)) throw unreadable();

  return {
    clusterVersion,
    settings: read,
    logStartOffset: logStartOffset as Offset,
    snapshot: {
      index: index as LogIndex,
      timestamp,
      ...(snapshotPeriod !== undefined && { period: periodOf(snapshotPeriod) }),
      ...(isCount(keepsTombstonesFrom) && { keepsTombstonesFrom: keepsTombstonesFrom as Offset }),
      ...(fieldsOf(snapshot)["passesNoJob"] === true && { passesNoJob: true }),
    },
    ...(periods.length > 0 && { periods: periods.map(periodOf) }),
    ...(configuration !== undefined && { configuration: configurationOf(configuration) }),
    ...(keys.length > 0 && { keys: keys.map(keyOf) }),
    ...(fields["purge"] !== undefined && { purge: purgeOf(fields["purge"]) }),
    ...(fields["remote"] !== undefined && { remote: remoteOf(fields["remote"]) }),
    ...(typeof remoteSha256 === "string" && { remoteSha256 }),
    ...(fields["names"] !== undefined && { names: namesOf(fields["names"]) }),
    ...(fields["queues"] !== undefined && { queues: queuesOf(fields["queues"], rows) }),
    ...(fields["catalogue"] !== undefined && { catalogue: logsOf(fields["catalogue"]) }),
    ...(fields["holds"] !== undefined && { holds: holdsOf(fields["holds"]) }),
    voters: voters.map(voterOf),
  };
}

function keyOf(value: unknown): KeyInForce {
  const { from, keyId } = fieldsOf(value);
  if (!isCount(from) || !isKeyId(keyId)) throw unreadable();
  return { from: from as Offset, keyId };
}

function periodFields({ index, timestamp }: TimePeriod): TimePeriod {
  return { index, timestamp };
}

function periodOf(value: unknown): TimePeriod {
  const { index, timestamp } = fieldsOf(value);
  if (!isCount(index) || !isCount(timestamp)) throw unreadable();
  return { index: index as LogIndex, timestamp };
}

function configurationOf(value: unknown): Configuration {
  const { index, membership } = fieldsOf(value);
  if (!isCount(index)) throw unreadable();
  return { index: index as LogIndex, membership: membersOfFields(membership) };
}

function remoteOf(value: unknown): RemoteSegments {
  const remote = remoteOfFields(fieldsOf(value));
  if (remote === undefined) throw unreadable();
  return remote;
}

function purgeOf(value: unknown): PurgeMark {
  const purge = purgeOfFields(fieldsOf(value));
  if (purge === undefined) throw unreadable();
  return purge;
}

function holdsOf(value: unknown): Holds {
  const holds = holdsOfFields(fieldsOf(value));
  if (holds === undefined) throw unreadable();
  return holds;
}

function logsOf(value: unknown): Catalogue {
  const catalogue = catalogueOf(fieldsOf(value));
  if (catalogue === undefined) throw unreadable();
  return catalogue;
}

function namesOf(value: unknown): PositionTable {
  const names = namesOfFields(value);
  if (names === undefined) throw unreadable();
  return names;
}

function queuesOf(value: unknown, rows: Uint8Array): QueueTable {
  const queues = queuesOfImage(value, rows);
  if (queues === undefined) throw unreadable();
  return queues;
}

function voterOf(value: unknown): StateVoter {
  const { nodeId, diskId } = fieldsOf(value);
  if (typeof nodeId !== "string" || typeof diskId !== "string") throw unreadable();
  return { nodeId, diskId };
}

function parse(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decoder.decode(bytes)) as unknown;
  } catch (cause) {
    throw new LogError("CORRUPT", "a checkpoint's state is not JSON", { cause });
  }
}

function fieldsOf(value: unknown): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw unreadable();
  return value as Record<string, unknown>;
}

function unreadable(): LogError {
  return new LogError("CORRUPT", "a checkpoint's state cannot be read; a newer version wrote it");
}
