import type { NodeId } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { logAsLastWord } from "../../common/log-hints.ts";
import type { LogId, NamedLog } from "../../common/log-id.ts";
import { namesOnePartition, type PartitionName } from "../../common/partition-name.ts";
import type { Problem } from "../../common/problems.ts";
import { COPY_CLOSED } from "../../common/text/event-text.ts";
import { topicOf } from "../../common/topics.ts";
import type { TraceEvent } from "../../common/trace.ts";
import { addClosedGauge } from "../../replica/observers/gauges.ts";
import type { MessageRecorder } from "../../replica/observers/message-recorder.ts";
import { type MetricFamily, NodeMetrics } from "../../replica/observers/metrics/metrics.ts";
import type { Tracer } from "../../replica/observers/tracer.ts";
import type { CorruptionStatus } from "../../replica/replica-api.ts";
import { LOGS_DIRECTORY } from "../../storage/disk/layout.ts";
import type { LogPeerHandler } from "../../transport/peer-transport.ts";
import { type LocalLog, NOT_RECOVERED } from "../local-log.ts";
import type { LogApi, NodeStatus } from "../node-api.ts";

/** Clients are not redirected to a leader that has been silent for this many election timeouts. */
const SILENT_TIMEOUTS = 4;

/**
 * Stands in for a named log whose files on this node are corrupt (docs/internals/repair.md). It
 * sends nothing to the other nodes, so it never votes. Its errors tell clients where the leader is,
 * and tell the operator how to repair the copy.
 */
export class ClosedLog implements LogApi {
  readonly nodeId: NodeId;
  readonly id: LogId;
  readonly registry = new NodeMetrics();
  readonly recoveredReplica = undefined;
  readonly healthy = false;
  readonly behind = undefined;
  readonly tracer: Tracer;
  readonly unexpected: LogApi["unexpected"];
  readonly #logRef: NamedLog;
  readonly #defaultLog: LocalLog;
  readonly #cause: string;
  readonly #deletion = new AbortController();
  #heard: { readonly leader: NodeId; readonly atMs: number } | undefined;

  /** @param cause the place and the kind of the corruption */
  constructor(logRef: NamedLog, defaultLog: LocalLog, tracer: Tracer, cause: string) {
    this.nodeId = defaultLog.nodeId;
    this.id = logRef.id;
    this.tracer = tracer;
    this.unexpected = defaultLog.unexpected;
    this.#logRef = logRef;
    this.#defaultLog = defaultLog;
    this.#cause = cause;
    addClosedGauge(this.registry, true);
  }

  get name(): PartitionName {
    return this.#logRef.name;
  }

  get deleted(): AbortSignal {
    return this.#deletion.signal;
  }

  /**
   * Handles messages from peers. It remembers the sender of each AppendEntries as the leader, and
   * never answers.
   */
  get peerHandler(): LogPeerHandler {
    const refuse = (): Promise<never> => Promise.reject(this.unavailable());
    return {
      isClosed: true,
      received: (from, { message }) => {
        if (message.type === "AppendEntries") {
          this.#heard = { leader: from, atMs: this.#defaultLog.context.clock.nowMs() };
        }
        return undefined;
      },
      streamOpened: () => undefined,
      streamClosed: () => undefined,
      meet: refuse,
      fetch: refuse,
      piece: refuse,
      snapshotStaged: refuse,
      snapshotOffered: refuse,
    };
  }

  /** @throws LogError CORRUPT if no other node has the log, and otherwise UNAVAILABLE */
  replica(): never {
    this.deleted.throwIfAborted();
    const { fix, isLost } = this.#corruption();
    const error = this.unavailable();
    throw isLost ? new LogError("CORRUPT", error.message, { hint: fix }) : error;
  }

  /** Returns the error that sends a caller to another node. */
  unavailable(): LogError {
    const leader = this.#leader;
    const message = `${this.nodeId} has closed its copy of the log ${this.name}: ${this.#cause}`;
    return new LogError("UNAVAILABLE", message, {
      leader: leader && this.#defaultLog.context.members.clientAddress(leader),
      hint: "ask another node; `balsa check` says how to repair this one",
    });
  }

  status(): NodeStatus {
    const { clientAddresses, clusterId, clusterVersion, peerAddresses, uptimeMs } =
      this.#defaultLog.status();
    return {
      ...NOT_RECOVERED,
      clientAddresses,
      clusterId,
      clusterVersion,
      peerAddresses,
      uptimeMs,
      segments: [],
      waiting: COPY_CLOSED,
      corruption: this.#corruption(),
      closed: { leaderId: this.#leader },
    };
  }

  problems(): readonly Problem[] {
    return [];
  }

  metrics(prefixes?: readonly string[]): readonly MetricFamily[] {
    return this.registry.collect(prefixes);
  }

  trace(afterSeq?: number): readonly TraceEvent[] {
    return this.tracer.recorded(afterSeq);
  }

  watchMessages(withHeartbeats: boolean): MessageRecorder {
    return this.tracer.watchMessages(withHeartbeats, 0);
  }

  /** Never calls a listener, because a log that was closed as corrupt never becomes ready. */
  onChange(): () => void {
    return () => undefined;
  }

  delete(error: LogError): void {
    this.#deletion.abort(error);
  }

  get #leader(): NodeId | undefined {
    const { clock, options } = this.#defaultLog.context;
    const { atMs = 0, leader } = this.#heard ?? {};
    const isRecent = clock.nowMs() - atMs < SILENT_TIMEOUTS * options.electionTimeoutMsMax;
    return isRecent ? leader : undefined;
  }

  #corruption(): CorruptionStatus {
    return {
      what: `its copy of the log ${this.name} is closed: ${this.#cause}`,
      fix: `a restart of ${this.nodeId} tries again; otherwise ${this.#fix()}`,
      isLost: this.#defaultLog.validation.marks.isAlone,
      stopsLog: true,
    };
  }

  /**
   * Returns the repair advice for the operator. It suggests discarding this node's corrupt copy
   * only while the other nodes have a leader, because a Raft leader has all committed entries.
   */
  #fix(): string {
    const { id, name, nodeId } = this;
    const folder = `${LOGS_DIRECTORY}/${id}`;
    const topic = topicOf(name);
    const whole = namesOnePartition(name) ? `${topic} with ALL its partitions` : "the log";
    const withoutOthers =
      `stop ${nodeId} and put the file back from a backup (never a hard-state), or see whether ` +
      "a rescue keeps the log (docs/guide/troubleshooting.md#a-log-is-closed); " +
      `or delete ${whole} and all its records: \`balsa log delete ${logAsLastWord(topic)}\``;

    if (!canBecomeNonVoter(this.#defaultLog)) return withoutOthers;
    if (this.#leader === undefined) {
      return `start the other nodes, and ask again; if they cannot lead this log, ${withoutOthers}`;
    }
    return (
      `stop ${nodeId} if \`balsa check --stop ${nodeId}\` agrees, move ${folder} ` +
      `out of its data directory, start it, and run \`balsa members replace ${nodeId}\`; it gets ` +
      "the log from the others, and votes in no log until then"
    );
  }
}

/**
 * Whether this node can safely become a non-voter. It can if it has no vote anyway. It also can if
 * the other voters form a majority without it, because such a majority can later make it a voter
 * again.
 */
export function canBecomeNonVoter({ context, nodeId, validation }: LocalLog): boolean {
  const { voters } = context.members;
  return voters.length > 2 || !voters.includes(nodeId) || !validation.marks.ownDiskIsVoter;
}
