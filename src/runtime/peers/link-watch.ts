import type { NodeId } from "../../common/brand.ts";
import { DoublingDelay } from "../../common/doubling-delay.ts";
import type { Clock } from "../../common/ports.ts";
import type {
  Handshake,
  LinkProbe,
  LinkReport,
  LogTransport,
} from "../../transport/peer-transport.ts";
import type { ClusterMembers } from "../cluster-members.ts";
import type { PeriodicChecks } from "../periodic-checks.ts";
import type { ProcessorWatch } from "../processor-watch.ts";
import type { Tracer } from "../tracer.ts";

/** A link is fast if it carries this many bytes, and their answer, within `FAST_MS`. */
const PADDING_BYTES = 256 << 10;
const FAST_MS = 250;
/** A round trip to a majority is slow from this time on. A survey may use `FAST_MS` of it. */
const SLOW_MS = 500;
/** Round trips must be slow for this long, so that a burst or a pause does not move a leader. */
const LASTING_MS = 3000;
/** A later report would say too little about the present. */
const REPORT_TIMEOUT_MS = 20_000;
/** Surveys load the links, so the pause between them doubles until no log stalls for `CALM_MS`. */
const PAUSE_MS_MIN = 2000;
const PAUSE_MS_MAX = 60_000;
const CALM_MS = 10_000;
/** An idle link looks fast, so a finding is kept. The time doubles whenever the fault returns. */
const KEPT_MS_MIN = 600_000;
const KEPT_MS_MAX = 16 * KEPT_MS_MIN;

const PING: LinkProbe = { survey: false, paddingBytes: 0 };
const SURVEY: LinkProbe = { survey: true, paddingBytes: 0 };
const PADDED: LinkProbe = { survey: false, paddingBytes: PADDING_BYTES };

/** The part of the default log's context that the watch uses. */
interface Context {
  readonly nodeId: NodeId;
  readonly clock: Clock;
  readonly budgets: { readonly checks: PeriodicChecks; readonly processor: ProcessorWatch };
  readonly members: ClusterMembers;
  readonly transport: LogTransport;
  readonly tracer: Tracer;
  readonly stopped: AbortSignal;
  readonly unexpected: (thrown: unknown) => undefined;
}

/**
 * Tells a slow link of this node from links that are slow everywhere, and from a load that would
 * fill the link of any leader (docs/internals/raft.md#a-slow-link). All logs of a node share one
 * watch, which sends nothing until one of them stalls.
 */
export class LinkWatch {
  readonly #context: Context;
  readonly #handshake: (peer: NodeId) => Handshake;
  readonly #pause = new DoublingDelay(PAUSE_MS_MIN, PAUSE_MS_MAX);
  readonly #kept = new DoublingDelay(KEPT_MS_MIN, KEPT_MS_MAX);
  #stalledMs = Number.NEGATIVE_INFINITY;
  #nextSurveyMs = Number.NEGATIVE_INFINITY;
  #foundMs = Number.NEGATIVE_INFINITY;
  #slowUntilMs = Number.NEGATIVE_INFINITY;
  /** Until this time stalls are put down to the load, because another leader had them too. */
  #sharedUntilMs = Number.NEGATIVE_INFINITY;
  /** The latest survey for each member. It is reused, because anybody can ask in that name. */
  readonly #surveys = new Map<NodeId, { atMs: number; report: Promise<LinkReport> }>();
  /** The voters that the latest finding names as fast, and when its survey began. */
  #fast: { readonly peers: readonly NodeId[]; readonly sinceMs: number } = {
    peers: [],
    sinceMs: 0,
  };
  readonly #answeredMs = new Map<NodeId, number>();

  constructor(context: Context, handshake: (peer: NodeId) => Handshake) {
    this.#context = context;
    this.#handshake = handshake;
  }

  get isSlow(): boolean {
    return this.#context.clock.nowMs() < this.#slowUntilMs;
  }

  /** When the link was last found slow while the links of a majority were fast. */
  get foundMs(): number {
    return this.#foundMs;
  }

  /**
   * The voters that others reach, but whose answers do not pass this node's link. A voter that does
   * answer here, and is silent in one log, may have closed that log, and so cannot vote there.
   */
  get unheard(): readonly NodeId[] {
    const { peers, sinceMs } = this.#fast;
    return peers.filter((peer) => (this.#answeredMs.get(peer) ?? -Infinity) < sinceMs);
  }

  /** Called while a log that this node leads waits long for its followers. */
  stalled(): void {
    const { clock, unexpected } = this.#context;
    const nowMs = clock.nowMs();
    if (nowMs - this.#stalledMs > CALM_MS) this.#pause.reset();
    this.#stalledMs = nowMs;
    if (nowMs < this.#sharedUntilMs) this.#sharedUntilMs = nowMs + KEPT_MS_MIN;
    else if (nowMs >= this.#nextSurveyMs && this.#others.length >= this.#majority) {
      this.#nextSurveyMs = nowMs + this.#pause.next();
      this.#examine().catch(unexpected);
    }
  }

  /** Answers the probe of another node. */
  async report(asker: NodeId, { survey }: LinkProbe): Promise<LinkReport> {
    if (!survey || !this.#others.includes(asker)) return { fastPeers: [], wasSlow: this.#wasSlow };
    const atMs = this.#context.clock.nowMs();
    const last = this.#surveys.get(asker);
    if (last !== undefined && atMs - last.atMs < PAUSE_MS_MIN) return last.report;
    const report = this.#survey(this.#others.filter((peer) => peer !== asker));
    this.#surveys.set(asker, { atMs, report });
    return report;
  }

  get #others(): readonly NodeId[] {
    const { members, nodeId } = this.#context;
    return members.voters.filter((voter) => voter !== nodeId);
  }

  get #majority(): number {
    return Math.floor(this.#context.members.voters.length / 2) + 1;
  }

  get #wasSlow(): boolean {
    return this.isSlow || this.#context.clock.nowMs() < this.#sharedUntilMs;
  }

  async #survey(peers: readonly NodeId[]): Promise<LinkReport> {
    const reports = await this.#ask(peers, PADDED, peers.length, FAST_MS);
    const wasSlow = this.#wasSlow || [...reports.values()].some((report) => report?.wasSlow);
    return { fastPeers: [...reports.keys()], wasSlow };
  }

  async #examine(): Promise<void> {
    const { budgets, clock, stopped } = this.#context;
    const peers = this.#others;
    const needed = this.#majority - 1;
    const startMs = clock.nowMs();
    const hasPassed = (ms: number): boolean => budgets.processor.leftOf(ms, startMs) <= 0;
    const reports = [...(await this.#ask(peers, SURVEY, needed, REPORT_TIMEOUT_MS)).values()];
    const couldLead = (report: LinkReport | undefined): boolean =>
      peers.filter((peer) => report?.fastPeers.includes(peer)).length >= needed;
    if (!hasPassed(SLOW_MS) || !reports.some(couldLead)) return;
    do {
      const inTime = await this.#ask(peers, PING, needed, SLOW_MS);
      if (inTime.size >= needed || stopped.aborted) return;
    } while (!hasPassed(LASTING_MS));
    const isFast = (peer: NodeId): boolean => reports.some((one) => one?.fastPeers.includes(peer));
    this.#fast = { peers: peers.filter(isFast), sinceMs: startMs };
    if (reports.some((report) => report?.wasSlow))
      this.#sharedUntilMs = clock.nowMs() + KEPT_MS_MIN;
    else this.#found();
  }

  #found(): void {
    const { budgets, clock, tracer } = this.#context;
    this.#foundMs = clock.nowMs();
    budgets.checks.alert();
    if (this.isSlow) return;
    if (this.#foundMs - this.#slowUntilMs > KEPT_MS_MAX) this.#kept.reset();
    this.#slowUntilMs = this.#foundMs + this.#kept.next();
    tracer.trace("link.slow");
  }

  /**
   * Resolves with the first `needed` answers, or with those that came in time. A node of an earlier
   * release answers without a report.
   */
  #ask(
    peers: readonly NodeId[],
    linkProbe: LinkProbe,
    needed: number,
    timeoutMs: number,
  ): Promise<ReadonlyMap<NodeId, LinkReport | undefined>> {
    const { budgets, clock, stopped, transport } = this.#context;
    const reports = new Map<NodeId, LinkReport | undefined>();
    if (stopped.aborted) return Promise.resolve(reports);
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        stopped.removeEventListener("abort", end);
        resolve(new Map(reports));
      };
      stopped.addEventListener("abort", end);
      // The timeout of the transport is not enough, because it waits for as long as bytes move.
      const cancel = budgets.processor.after(timeoutMs, end);
      for (const peer of peers) {
        const ours = { ...this.#handshake(peer), linkProbe };
        const answered = ({ identity, linkReport }: Handshake): void => {
          if (identity.nodeId !== peer || identity.clusterId !== ours.identity.clusterId) return;
          this.#answeredMs.set(peer, clock.nowMs());
          reports.set(peer, linkReport);
          if (reports.size >= needed) end();
        };
        transport
          .meet(peer, ours, timeoutMs * budgets.processor.patience)
          .then(answered, () => undefined);
      }
    });
  }
}
