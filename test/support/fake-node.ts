import { LogIndex, type NodeId, Offset, Term } from "../../src/common/brand.ts";
import { LogError } from "../../src/common/errors.ts";
import { encodeFrame, type EntryType, type Frame } from "../../src/common/frame.ts";
import { DEFAULT_LOG, type LogId } from "../../src/common/log-id.ts";
import { NODE_LIMITS } from "../../src/common/node-limits.ts";
import { Pace } from "../../src/common/pace.ts";
import { systemClock, systemScheduler } from "../../src/common/system-platform.ts";
import type { TraceEvent } from "../../src/common/trace.ts";
import type { LogTerms, Membership } from "../../src/raft/types.ts";
import {
  type LogMetrics,
  type MetricFamily,
  NodeMetrics,
} from "../../src/replica/observers/metrics/metrics.ts";
import type { LogApi, NodeApi, NodeStatus } from "../../src/node/node-api.ts";
import { Tracer } from "../../src/replica/observers/tracer.ts";
import { ProducerFences } from "../../src/replica/appends/producer-fences.ts";
import type {
  AppendAck,
  AppendBatch,
  ProducerOpened,
} from "../../src/replica/appends/append-api.ts";
import type { ImmutableFile } from "../../src/replica/replica-api.ts";
import type {
  LearnerProgress,
  MembersApi,
  NewLeader,
} from "../../src/replica/members/members-api.ts";
import type {
  CallOptions,
  Consistency,
  LogOffsets,
  ReadAnswer,
  ReadOptions,
  StoredEntry,
} from "../../src/replica/reads/read-api.ts";
import { HighWatermarkWaiters } from "../../src/replica/reads/high-watermark-waiters.ts";
import type { RecordLocation } from "../../src/storage/types.ts";
import type { FilePiece } from "../../src/transport/peer-transport.ts";
import { isOwnError } from "../../src/wire/call-network.ts";
import { frameRecords } from "../../src/wire/records/frame-records.ts";
import { FakePositionsApi } from "./fake-positions-api.ts";
import { FakeMaintenance } from "./fake-maintenance.ts";
import { fakeStatus } from "./fake-status.ts";
import type { ReplicaApi } from "../../src/features/replica-api.ts";
import type { KeyList } from "../../src/features/keys/keys-api.ts";

type Settle = (result: AppendAck | LogError) => void;

const noNamedLogs = () => new LogError("UNAVAILABLE", "a fake node has only the default log");

/**
 * An in-memory node for tests of the service and the client. It has a log and a high watermark,
 * which a test changes as a cluster would. It uses the real producer fences and waiters, but no
 * consensus.
 */
export class FakeNode implements NodeApi, LogApi {
  limits = NODE_LIMITS;
  hasStateMachine = false;
  processor = { delayMs: 0, isShort: false, after: systemScheduler.after.bind(systemScheduler) };
  problemsOfPeer = () => [];
  readonly nodeId: NodeId;
  readonly id = DEFAULT_LOG.id;
  readonly name = DEFAULT_LOG.name;
  readonly deleted = new AbortController().signal;
  /** The fake has only the default log. */
  readonly catalogue = {
    upgrade: () => this.maintenance.upgrade(),
    list: async () => [],
  } as unknown as NodeApi["catalogue"];
  readonly logs = () => [this];
  readonly knowsLog = () => false;
  readonly lacksLogs = false;
  readonly waitForLeader = () => Promise.reject(noNamedLogs());
  readonly logsAwaiting = () => [];
  readonly problems = () => [];
  /** The unexpected exceptions that the service has reported. */
  readonly exceptions: unknown[] = [];
  readonly unexpected = (thrown: unknown): undefined => {
    if (!isOwnError(thrown)) this.exceptions.push(thrown);
  };
  readonly whyNotReady = () => (this.healthy ? undefined : "no leader is known");
  /** This object is both the node and its default log. */
  readonly defaultLog = this;
  readonly reportPace = new Pace(systemScheduler);
  readonly registry = new NodeMetrics();
  readonly maintenance = new FakeMaintenance();
  readonly positions = new FakePositionsApi();
  /** The result of {@link metrics}. */
  families: readonly MetricFamily[] = [];
  /** The client address of each node. The map is filled when the services have their ports. */
  readonly addresses = new Map<NodeId, string>();
  readonly peerAddresses = new Map<NodeId, string>();
  membersChanged = (): void => undefined;
  /** All frames of the log, committed or not. */
  frames: Frame[] = [];
  /** The segments that the status lists. `listings` counts how often they were requested. */
  segments: NodeStatus["segments"] = [];
  listings = 0;
  /** The number of committed frames. */
  committed = 0;
  term = 0;
  leaderId: NodeId | undefined;
  logStartOffset = 0;
  /** The offset below which {@link frames} may have gaps. */
  compactedTo: Offset | undefined;
  deletionsDroppedTo = Offset(0);
  healthy = true;
  clusterId: string | undefined = "c0ffee";
  membership: Membership;
  /** The progress of the learners. `down` holds the members that do not answer the leader. */
  progress: readonly LearnerProgress[] = [];
  down: ReadonlySet<NodeId> = new Set();
  /** The addresses at which no member answers. */
  deserted: readonly string[] = [];
  readonly members: MembersApi = {
    present: () => this.membership,
    change: async (wanted) => void (this.membership = wanted),
    left: async () => undefined,
    awaitAnswers: async () => undefined,
    unavailable: () => this.down,
    isAt: async (_nodeId, address) => !this.deserted.includes(address),
    learners: () => this.progress,
  };
  /** Called when a reader waits until the node knows all keys below an offset. */
  keysAsked = async (_below: Offset): Promise<void> => undefined;
  readonly keys: KeyList = {
    newest: async (key, end) => {
      await this.keysAsked(end);
      return this.keys.newestNow(key);
    },
    newestNow: (key) => {
      const committed = this.frames.slice(0, this.committed).flatMap(frameRecords);
      const found = committed.findLast((record) => record.key && !Buffer.compare(record.key, key));
      return found && { offset: Offset(found.offset), isTombstone: found.value === undefined };
    },
    reached: (offset) => this.keysAsked(offset),
    position: Offset(0),
    offsetsOf: () => undefined,
  };
  /** If false, appends enter the log but wait for {@link commitAll}. */
  autoCommit = true;
  /** If set, appends fail with this error and do not enter the log. */
  refuseAppends: LogError | undefined;
  /** If set, `offsets`, `read` and ReadIndex fail with this error. */
  refuseReads: LogError | undefined;
  /** The consistency of each call of `offsets` and `read`. */
  readonly reads: Consistency[] = [];
  readonly #fences = new ProducerFences();
  readonly #listeners = new Set<() => void>();
  readonly #pending = new Map<number, Settle>();
  readonly #waiters = new HighWatermarkWaiters(Offset(0));
  #commitScheduled = false;

  constructor(nodeId: NodeId) {
    this.nodeId = nodeId;
    this.membership = { voters: [nodeId] };
  }

  find(id: LogId): LogApi | undefined {
    return id === this.id ? this : undefined;
  }

  logById(id: LogId): LogApi {
    if (id !== this.id) throw noNamedLogs();
    return this;
  }

  replica(): ReplicaApi {
    return {
      proposals: this,
      positions: this.positions,
      queues: {
        surveySources: async () => {},
        logTimeMs: () => undefined,
      } as unknown as ReplicaApi["queues"],
      reader: this,
      keys: { ...this.keys, history: undefined, list: this.keys },
      keyRouting: { isAny: false, isExtending: false },
      settings: this.maintenance.settings,
      maintenance: this.maintenance,
      members: this.members,
      transfer: { request: (to) => this.transferLeadership(to) },
      fitness: { isLinkSaturated: this.isLinkSaturated },
      sources: { need: () => undefined },
      fileServer: { read: (file, position) => this.readFile(file, position) },
      terms: () => this.terms(),
      newestBatches: () => [],
      clusterVersion: () => 2,
    };
  }

  get recoveredReplica(): ReplicaApi {
    return this.replica();
  }

  get listeners(): number {
    return this.#listeners.size;
  }

  get nextOffset(): Offset {
    const last = this.frames.at(-1)?.header;
    return Offset(last === undefined ? 0 : last.baseOffset + last.recordCount);
  }

  get highWatermark(): Offset {
    const last = this.frames[this.committed - 1]?.header;
    return Offset(last === undefined ? 0 : last.baseOffset + last.recordCount);
  }

  /** Becomes the leader of `term`, and commits a no-op with everything before it. */
  lead(term: number): void {
    this.term = term;
    this.leaderId = this.nodeId;
    this.#fences.clear();
    this.#stamp("noop", new Uint8Array(0), 0, undefined);
    this.commitAll();
    this.changed();
  }

  /** Becomes a follower. Appends that are not committed get an unknown outcome. */
  follow(leaderId: NodeId | undefined, term: number): void {
    this.term = term;
    this.leaderId = leaderId;
    this.#fences.clear();

    const pending = [...this.#pending.values()];
    this.#pending.clear();
    const lost = new LogError("NOT_LEADER", "leadership was lost", {
      outcome: "unknown",
      leader: leaderId === undefined ? undefined : this.addresses.get(leaderId),
    });
    for (const settle of pending) settle(lost);

    this.changed();
  }

  /** Copies the first `count` frames of another node's log, or all of them by default. */
  copyLog(from: FakeNode, count = from.frames.length): void {
    this.frames = from.frames.slice(0, count);
    this.committed = Math.min(from.committed, count);
    this.#waiters.advance(this.highWatermark);
  }

  commitAll(): void {
    const first = this.committed;
    this.committed = this.frames.length;
    for (const { header } of this.frames.slice(first)) {
      const settle = this.#pending.get(header.index);
      this.#pending.delete(header.index);
      settle?.({ offset: header.baseOffset, term: header.term, index: header.index });
    }
    this.#waiters.advance(this.highWatermark);
  }

  changed(): void {
    for (const listener of this.#listeners) listener();
  }

  append(batch: AppendBatch, settle: Settle): void {
    if (this.refuseAppends !== undefined) return settle(this.refuseAppends);
    if (this.leaderId !== this.nodeId) return settle(this.#notLeader());
    const fenced = this.#fences.check(batch.producer);
    if (fenced !== undefined) return settle(fenced);

    const frame = this.#stamp("data", batch.payload, batch.recordCount, batch.producer);
    this.#pending.set(frame.header.index, settle);

    if (!this.autoCommit || this.#commitScheduled) return;
    this.#commitScheduled = true;
    setImmediate(() => {
      this.#commitScheduled = false;
      if (this.autoCommit) this.commitAll();
    });
  }

  openProducer(id: number, epoch: number): ProducerOpened {
    if (this.leaderId !== this.nodeId) throw this.#notLeader();
    this.#fences.open(id, epoch);
    return { term: Term(this.term), barrier: this.nextOffset };
  }

  recordLimit(): undefined {
    return undefined;
  }

  readonly events: TraceEvent[] = [];
  #tracer: Tracer | undefined;
  readonly watchMessages = (withHeartbeats: boolean) =>
    this.tracer.watchMessages(withHeartbeats, 0);

  get tracer(): Tracer {
    return (this.#tracer ??= new Tracer(this.nodeId, systemClock, () => {}, false));
  }

  metrics(): readonly MetricFamily[] {
    return this.families;
  }

  metricsByLog(): Iterable<LogMetrics> {
    return [{ log: undefined, families: this.metrics() }];
  }

  trace(afterSeq = 0): readonly TraceEvent[] {
    return this.events.filter(({ seq }) => seq > afterSeq);
  }

  terms(): LogTerms {
    const runs = this.frames.map(({ header }) => ({ term: header.term, count: 1 }));
    return { prev: { index: LogIndex(0), term: Term(0) }, runs };
  }

  async offsets(consistency: Consistency, options?: ReadOptions): Promise<LogOffsets> {
    this.#checkReads(consistency, options);
    const logStartOffset = Offset(this.logStartOffset);
    const { compactedTo, highWatermark } = this;
    return { logStartOffset, highWatermark, term: Term(this.term), compactedTo };
  }

  async requireDeletions(): Promise<void> {}

  periodIndex = LogIndex(0);
  isLinkSaturated = false;

  delayCompaction(): () => void {
    return () => undefined;
  }

  async offsetAtTime(timestamp: number): Promise<Offset> {
    const committed = this.frames.slice(0, this.committed);
    const found = committed.find(
      ({ header }) => header.type === "data" && header.timestamp >= timestamp,
    );
    return found?.header.baseOffset ?? this.highWatermark;
  }

  async read(
    from: Offset,
    maxBytes: number,
    consistency: Consistency,
    options?: ReadOptions,
  ): Promise<ReadAnswer> {
    this.#checkReads(consistency, options);
    const { logStartOffset, highWatermark } = this;
    if (from < logStartOffset) {
      throw new LogError("OFFSET_TRIMMED", `offset ${from} is gone`, { logStartOffset });
    }
    if (from > highWatermark) {
      throw new LogError("OFFSET_BEYOND_END", `the log ends at ${highWatermark}`);
    }

    const committed = this.frames.slice(0, this.committed);
    const start = committed.findIndex(
      ({ header }) => header.baseOffset + header.recordCount > from && header.type === "data",
    );
    const chunks: Uint8Array[] = [];
    let byteLength = 0;
    for (const frame of start < 0 ? [] : committed.slice(start)) {
      if (chunks.length > 0 && byteLength + frame.bytes.length > maxBytes) break;
      chunks.push(frame.bytes);
      byteLength += frame.bytes.length;
    }

    const first = LogIndex(Math.max(0, start) + 1);
    const last = { index: LogIndex(Math.max(0, start) + chunks.length), term: Term(this.term) };
    const run = { first, last, prevChain: 0, chunks, byteLength };
    const { deletionsDroppedTo } = this;
    const answer = {
      run,
      logStartOffset: Offset(logStartOffset),
      highWatermark,
      deletionsDroppedTo,
    };

    const { compactedTo } = this;
    if (compactedTo === undefined) return answer;
    return byteLength > 0
      ? { ...answer, compactedTo }
      : { ...answer, compactedTo, nextOffset: compactedTo };
  }

  async entry(index: LogIndex): Promise<StoredEntry> {
    const found = this.frames[index - 1];
    if (found === undefined || index > this.committed) {
      throw new LogError("INVALID_ARGUMENT", `no committed entry ${index}`);
    }
    return { file: "00000000000000000000.log", position: 0, frame: found.bytes };
  }

  /** The bytes that {@link readFile} returns for each kind of file. */
  readonly files = new Map<string, Uint8Array>();

  async readFile({ kind }: ImmutableFile, position: number): Promise<FilePiece | undefined> {
    const bytes = this.files.get(kind);
    return bytes && { totalBytes: bytes.length, bytes: bytes.subarray(position) };
  }

  explain(): Promise<never> {
    return Promise.reject(new LogError("UNAVAILABLE", "this node has no files to search"));
  }

  async locate(offset: Offset): Promise<RecordLocation> {
    const committed = this.frames.slice(0, this.committed);
    const at = committed.findIndex(
      ({ header }) => header.type === "data" && header.baseOffset + header.recordCount > offset,
    );
    const found = committed[at];
    if (found === undefined) {
      throw new LogError("OFFSET_BEYOND_END", `the log ends at ${this.highWatermark}`);
    }

    const { index, baseOffset, recordCount, term, timestamp } = found.header;
    const before = committed.slice(0, at);
    const position = before.reduce((sum, { bytes }) => sum + bytes.length, 0);
    const file = "00000000000000000000.log";
    const { length } = found.bytes;
    return { index, baseOffset, recordCount, term, timestamp, file, position, length };
  }

  /** The number of tails that wait at the end of the log. */
  waiting = 0;

  async waitBeyond(offset: Offset, options?: CallOptions): Promise<void> {
    this.waiting++;
    try {
      await this.#waiters.wait(offset, options);
    } finally {
      this.waiting--;
    }
  }

  onTrim(): () => void {
    return () => undefined;
  }

  transferLeadership(to: NodeId = "n2"): Promise<NewLeader> {
    this.leaderId = to;
    return Promise.resolve({ leaderId: to, term: Term(++this.term) });
  }

  status(): NodeStatus {
    return fakeStatus(this);
  }

  onMembersChange(listener: () => void): void {
    this.membersChanged = listener;
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #checkReads(consistency: Consistency, options: ReadOptions = {}): void {
    this.reads.push(consistency);
    if (this.refuseReads !== undefined) throw this.refuseReads;
    if ((options.minHighWatermark ?? 0) > this.highWatermark) {
      throw new LogError("UNAVAILABLE", `only ${this.highWatermark} are committed here`);
    }
  }

  #stamp(
    type: EntryType,
    payload: Uint8Array,
    recordCount: number,
    producer: AppendBatch["producer"],
  ): Frame {
    const previous = this.frames.at(-1)?.header;
    const stamp = {
      type,
      index: LogIndex(this.frames.length + 1),
      term: Term(this.term),
      baseOffset: this.nextOffset,
      segmentFirstIndex: LogIndex(1),
      timestamp: 1_700_000_000_000 + this.frames.length,
      recordCount,
      producer,
    };
    const frame = encodeFrame(stamp, payload, previous?.chain ?? 0);
    this.frames.push(frame);
    return frame;
  }

  #notLeader(): LogError {
    const leader = this.leaderId === undefined ? undefined : this.addresses.get(this.leaderId);
    return this.leaderId === undefined
      ? new LogError("NO_QUORUM", "no leader is known")
      : new LogError("NOT_LEADER", `the leader is ${this.leaderId}`, { leader });
  }
}
