import type { NodeId } from "../../common/brand.ts";
import { DoublingDelay } from "../../common/doubling-delay.ts";
import type { Cancel } from "../../common/ports.ts";
import type { Handshake } from "../../transport/peer-transport.ts";
import type { NodeContext } from "../context.ts";
import type { DiskMarks } from "./disk-marks.ts";

/** What is said at a handshake, and what follows from the answer (`PeerValidation`). */
interface Validation {
  handshake(peer: NodeId): Handshake;
  handshakeAnswered(theirs: Handshake): Promise<void>;
}

/** How often every voter is asked without a reason. */
const HANDSHAKE_EVERY_MS = 10_000;
/** How often while the answers of one of the two do not count: soon at first, then less often. */
const RETRY_MS_MIN = 50;
const RETRY_MS_MAX = 1000;
/** Anybody can send a hint; it causes at most one question in this time. */
const HINT_MS = 10;
const ASK_TIMEOUT_MS = 1000;
/** A busy node may answer one question too late. */
const MISSES_OF_UNREACHABLE = 2;

interface PeerSchedule {
  /** By this node's log. One that is added again may be another machine. */
  readonly isPeer: boolean;
  cancel: Cancel | undefined;
  isAsking: boolean;
  /** A hint came: ask again as soon as the present question is answered. */
  again: boolean;
  askedMs: number;
  readonly retryDelay: DoublingDelay;
  /** Questions in a row that this member has not answered. */
  misses: number;
}

/** Asks every other member, at its address, for its mark of this node's disk. */
export class Handshakes {
  readonly #context: NodeContext;
  readonly #validation: Validation;
  readonly #marks: Pick<DiskMarks, "isSettled">;
  readonly #peers = new Map<NodeId, PeerSchedule>();
  #running = false;

  constructor(context: NodeContext, validation: Validation, marks: Pick<DiskMarks, "isSettled">) {
    this.#context = context;
    this.#validation = validation;
    this.#marks = marks;
    context.members.onChange(() => this.#follow());
  }

  /** To be called when the cluster is known. */
  start(): void {
    this.#running = true;
    this.#follow();
  }

  /** Begins to ask new members, and ends it for removed ones. */
  #follow(): void {
    if (!this.#running) return;
    const { contacts, peers } = this.#context.members;
    for (const [peer, { cancel, isPeer }] of this.#peers) {
      if (contacts.includes(peer) && peers.includes(peer) === isPeer) continue;
      cancel?.();
      this.#peers.delete(peer);
    }
    for (const peer of contacts) {
      if (this.#peers.has(peer)) continue;
      const schedule = {
        isPeer: peers.includes(peer),
        cancel: undefined,
        isAsking: false,
        again: false,
        askedMs: Number.NEGATIVE_INFINITY,
        retryDelay: new DoublingDelay(RETRY_MS_MIN, RETRY_MS_MAX),
        misses: 0,
      };
      this.#peers.set(peer, schedule);
      this.#ask(peer, schedule);
    }
  }

  /** A node called that this log does not name: a newer one may, and the others know it. */
  askAll(): void {
    for (const peer of this.#peers.keys()) this.soon(peer);
  }

  /** The peer may have something new to say. */
  soon(peer: NodeId): void {
    const schedule = this.#peers.get(peer);
    if (schedule === undefined || !this.#running) return;
    schedule.retryDelay.reset();
    if (schedule.isAsking) schedule.again = true;
    else {
      const sinceMs = this.#context.clock.nowMs() - schedule.askedMs;
      this.#askAfter(peer, schedule, HINT_MS - sinceMs);
    }
  }

  /** Whether each other member answers at its address. */
  reachable(): ReadonlyMap<NodeId, boolean> {
    const members = [...this.#peers].filter(([, { isPeer }]) => isPeer);
    return new Map(members.map(([peer, { misses }]) => [peer, misses < MISSES_OF_UNREACHABLE]));
  }

  stop(): void {
    this.#running = false;
    for (const { cancel } of this.#peers.values()) cancel?.();
  }

  #askAfter(peer: NodeId, schedule: PeerSchedule, delayMs: number): void {
    schedule.cancel?.();
    if (delayMs <= 0) this.#ask(peer, schedule);
    else schedule.cancel = this.#context.scheduler.after(delayMs, () => this.#ask(peer, schedule));
  }

  #ask(peer: NodeId, schedule: PeerSchedule): void {
    if (!this.#running || schedule.isAsking || this.#peers.get(peer) !== schedule) return;
    const { transport, clock, members, fail } = this.#context;
    schedule.isAsking = true;
    schedule.again = false;
    schedule.askedMs = clock.nowMs();
    const sent = this.#validation.handshake(peer);
    transport
      .meet(peer, sent, ASK_TIMEOUT_MS)
      .catch(() => undefined)
      .then(async (answer) => {
        // A node that was removed meanwhile may come back on another disk.
        const isCurrent = this.#running && this.#peers.get(peer) === schedule;
        if (answer !== undefined && isCurrent) await this.#validation.handshakeAnswered(answer);
        const isThere =
          answer?.identity.nodeId === peer && answer.identity.clusterId === sent.identity.clusterId;
        if (!isThere && !this.#marks.isSettled(peer)) members.missed(peer);
        schedule.misses = isThere ? 0 : schedule.misses + 1;
        schedule.isAsking = false;
        // The peer waits to hear that this node has compared its disk.
        const hasNews = this.#validation.handshake(peer).compared !== sent.compared;
        this.#askAfter(peer, schedule, this.#delayMs(peer, schedule, schedule.again || hasNews));
      })
      .catch(fail);
  }

  #delayMs(peer: NodeId, schedule: PeerSchedule, hasNews: boolean): number {
    if (!this.#running) return HANDSHAKE_EVERY_MS;
    if (hasNews) return HINT_MS;
    if (this.#marks.isSettled(peer)) return HANDSHAKE_EVERY_MS;
    return schedule.retryDelay.next();
  }
}
