import type { LogIndex, NodeId } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { decodeFrame, type Frame } from "../../common/frame.ts";
import { configurationIn } from "../../statemachine/members.ts";
import type { CorruptEntry } from "../../storage/types.ts";
import type { FetchAnswer, FetchRequest } from "../../transport/peer-transport.ts";
import type { Applier } from "../applier.ts";
import type { ReadGate } from "../reads/read-gate.ts";
import type { ReplicaContext } from "../replica-context.ts";

/** How long a peer may take to look for an entry, and how soon all peers are asked again. */
const ASK_TIMEOUT_MS = 1000;
const ASK_EVERY_MS = 100;
/**
 * The longer pause between requests, used when every corrupt entry has been requested without
 * success and none of them stops the log.
 */
const ASK_RARELY_MS = 1000;
/**
 * The number of entries that are requested in one round. Each may be as large as a batch. The
 * lowest come first, because all others wait for them.
 */
const MAX_ENTRIES_AT_ONCE = 16;

const REMOTE_STORE = "the remote storage";

/**
 * Replaces corrupt entries with copies from other nodes, and tells the core which entries a peer
 * does not have. Only the core of a leader may discard an entry (docs/internals/repair.md).
 */
export class EntryRepair {
  readonly #context: ReplicaContext;
  readonly #applier: Pick<Applier, "repaired" | "resume">;
  /** The entries that are being written back. Further answers for them are ignored. */
  readonly #writing = new Set<LogIndex>();
  /** Entries that are being fetched from the remote store. */
  readonly #fetching = new Set<LogIndex>();
  /** Entries that are corrupt in the remote store, too. */
  readonly #corruptInStore = new WeakSet<CorruptEntry>();
  /** The round in which each entry was last requested. */
  readonly #askedIn = new WeakMap<CorruptEntry, number>();
  readonly #gate: Pick<ReadGate, "refuse">;
  /** The corruption that was last traced as not repaired. */
  #traced: string | undefined;
  #round = 0;
  #running = false;
  #endPause: (() => void) | undefined;
  #stopped = false;

  constructor(
    context: ReplicaContext,
    applier: Pick<Applier, "repaired" | "resume">,
    gate: Pick<ReadGate, "refuse">,
  ) {
    this.#context = context;
    this.#applier = applier;
    this.#gate = gate;
  }

  /** Starts repairing the corrupt entries of the log. Must be called when corruption is found. */
  start(): void {
    this.#reportFaulty();
    this.askAgain();
    if (this.#running || this.#stopped || this.#context.log.corrupt.length === 0) return;
    this.#running = true;
    this.#run().catch(this.#context.fail);
  }

  /** Answers a peer that asks whether this node has an entry. */
  async answer(request: FetchRequest): Promise<FetchAnswer> {
    const { directory, log } = this.#context;
    // The term is read before the log is searched. From this term on, the node refuses any entry
    // that a leader of an earlier term could still send.
    const term = directory.hardState.current.currentTerm;
    const possession = await log.possession(request);
    if (possession.kind === "dontHave") return { ...possession, term };
    const isHeld = possession.kind === "haveFaulty" && request.index > log.start.last.index;
    return isHeld ? { kind: "haveFaulty", isHeld } : possession;
  }

  /**
   * Asks the peers again at once. A new leader needs this, because answers from before its term do
   * not count.
   */
  askAgain(): void {
    this.#endPause?.();
  }

  stop(): void {
    this.#stopped = true;
    this.#endPause?.();
  }

  async #run(): Promise<void> {
    const { log } = this.#context;
    while (!this.#stopped) {
      const entries = this.#nextEntries();
      await Promise.all(entries.map((entry) => this.#repair(entry)));
      if (this.#stopped) break;

      this.#reportFaulty();
      // The log may also have written back an entry that it had in memory.
      this.#applier.resume();

      if (log.corrupt.length === 0) break;
      const isInVain = entries.every((entry) => log.corrupt.includes(entry));
      if (isInVain && log.corrupt.every((entry) => this.#askedIn.has(entry))) await this.#pause();
    }

    this.#running = false;
  }

  /**
   * Returns the entries for the next round: first the entry that blocks the log, then those that
   * have waited longest since their last request.
   */
  #nextEntries(): readonly CorruptEntry[] {
    const { log, unrepaired } = this.#context;
    const { firstFaulty } = unrepaired;
    const rank = (entry: CorruptEntry) =>
      entry === firstFaulty ? -1 : (this.#askedIn.get(entry) ?? 0);
    const entries = log.corrupt.toSorted((a, b) => rank(a) - rank(b)).slice(0, MAX_ENTRIES_AT_ONCE);
    this.#round++;
    for (const entry of entries) this.#askedIn.set(entry, this.#round);
    return entries;
  }

  /**
   * Requests an entry from all peers at once. Resolves when the first intact copy has been written,
   * or when all peers have answered.
   */
  #repair(entry: CorruptEntry): Promise<void> {
    const { transport, members, leader, nodeId, fail } = this.#context;
    const { index, term, chain } = entry;
    // The corrupt entry may change the membership, so the leader may not be a known member.
    const known = members.peers.length > 0 ? members.peers : members.contacts;
    const peers = new Set([...known, leader.leaderId ?? nodeId]);
    peers.delete(nodeId);

    const { promise, resolve } = Promise.withResolvers<void>();
    const asked = [...peers].map(async (peer) => {
      const request = { index, term, chain };
      // A peer that cannot be reached has not answered.
      const answer = await transport.fetch(peer, request, ASK_TIMEOUT_MS).catch(() => undefined);
      if (answer !== undefined && (await this.#use(entry, peer, answer))) resolve();
      return [peer, answer] as const;
    });
    Promise.all(asked)
      .then((answers) => this.#noteSearch(entry, answers))
      .then(() => resolve(), fail);

    // Fetching from the remote store may take long, so the next round does not wait for it.
    this.#repairFromStore(entry).then((isRepaired) => isRepaired && resolve(), fail);
    return promise;
  }

  async #noteSearch(
    entry: CorruptEntry,
    answers: readonly (readonly [NodeId, FetchAnswer | undefined])[],
  ): Promise<void> {
    const { log, remote, unrepaired, validation } = this.#context;
    if (this.#stopped || !log.corrupt.includes(entry)) return;

    const mayBeInStore = remote.holdsEntry(entry.index) && !this.#corruptInStore.has(entry);
    const mayBeAtPeer = answers.some(([, answer]) => maySendLater(answer));
    const asked = answers.map(([peer]) => peer);
    if (mayBeInStore || mayBeAtPeer || asked.length === 0) unrepaired.unobtainable.delete(entry);
    else unrepaired.unobtainable.set(entry, asked);

    const unanswered: string[] = [];
    const deniedBy: NodeId[] = [];
    for (const [peer, answer] of answers) {
      if (answer === undefined) unanswered.push(peer);
      else if (answer.kind === "dontHave") deniedBy.push(peer);
      // The peer has sent the entry, or has a snapshot in its place.
      else if (answer.kind === "have" || answer.isHeld !== true) {
        return unrepaired.searched(entry, undefined);
      }
    }

    if (answers.length === 0 && !validation.marks.isAlone) unanswered.push("the other members");
    if (mayBeInStore) unanswered.push(REMOTE_STORE);

    const records = await log.locateEntry(entry.index).catch(unlessLogError);
    unrepaired.searched(entry, records && { unanswered, deniedBy, records });
  }

  /** Repairs an entry from the remote store, which may have a copy of its segment. */
  async #repairFromStore(entry: CorruptEntry): Promise<boolean> {
    const { log, remote } = this.#context;
    const { index } = entry;
    if (!remote.holdsEntry(index) || this.#fetching.has(index)) return false;

    this.#fetching.add(index);
    try {
      const { baseOffset } = (await log.locateEntry(index)) ?? {};
      if (baseOffset === undefined) return false;
      const frame = await remote.frameOf(index, baseOffset);
      return await this.#use(entry, REMOTE_STORE, { kind: "have", frame });
    } catch (thrown) {
      // The store is unreachable, or its copy is corrupt as well.
      if (!(thrown instanceof LogError)) throw thrown;
      if (thrown.code === "CORRUPT") this.#corruptInStore.add(entry);
      else this.#corruptInStore.delete(entry);
      return false;
    } finally {
      this.#fetching.delete(index);
    }
  }

  /** Handles a peer's answer. Returns true if the entry is intact again or has left the log. */
  async #use(entry: CorruptEntry, peer: NodeId, answer: FetchAnswer): Promise<boolean> {
    const { core, log, tracer } = this.#context;
    const { index, term } = entry;
    if (this.#stopped || !log.corrupt.some((one) => one.index === index)) return true;

    if (answer.kind === "dontHave") {
      const missing = { peer, term: answer.term, entry: { index, term } };
      this.#context.validation.marks.whenMarked(peer, answer.term, () =>
        core.post({ type: "entryMissing", ...missing }),
      );
    }

    if (answer.kind !== "have" || this.#writing.has(index)) return false;
    const frame = decodeFrame(answer.frame, 0, undefined);
    if (typeof frame === "string" || !isSameEntry(frame, entry)) return false;
    if (!(await this.#write(frame))) return false;

    tracer.trace("entry.repaired", { index, from: peer, file: entry.file });
    if (frame.header.type !== "data") {
      const { membership } = configurationIn(frame) ?? {};
      core.post({ type: "configurationRead", index, membership });
    }
    this.#applier.repaired(frame);
    this.#reportFaulty();
    return true;
  }

  async #write(frame: Frame): Promise<boolean> {
    const { index } = frame.header;
    this.#writing.add(index);
    try {
      await this.#context.log.repair(frame.bytes);
      return true;
    } catch (thrown) {
      // The entry was truncated meanwhile, and the entry that replaced it is corrupt too.
      if (thrown instanceof LogError && thrown.code === "INVALID_ARGUMENT") return false;
      throw thrown;
    } finally {
      this.#writing.delete(index);
    }
  }

  #reportFaulty(): void {
    const { core, unrepaired } = this.#context;
    core.post({ type: "faultyChanged", first: unrepaired.firstFaulty?.index });
    this.#reportUnrepaired();
  }

  /** Reports corruption that the other nodes could not repair, whenever that changes. */
  #reportUnrepaired(): void {
    const { leader, tracer, unrepaired } = this.#context;
    const found = unrepaired.status();
    if (found !== undefined && found.what !== this.#traced) {
      tracer.trace("entry.unrepaired", { reason: found.what, fix: found.fix });
    }
    this.#traced = found?.what;
    const { stopError } = unrepaired;
    if (stopError?.message === leader.stoppedBy?.message) return;
    leader.stopped(stopError);
    if (leader.lostEntry !== undefined) this.#gate.refuse(leader.lostEntry);
  }

  #pause(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#endPause = () => resolve();
    const { scheduler, unrepaired } = this.#context;
    const delayMs = unrepaired.firstFaulty === undefined ? ASK_RARELY_MS : ASK_EVERY_MS;
    const cancel = scheduler.after(delayMs, () => resolve());
    return promise.then(cancel);
  }
}

/** A peer with a corrupt copy counts, because it may know a source that this node does not. */
function maySendLater(answer: FetchAnswer | undefined): boolean {
  if (answer === undefined || answer.kind === "have") return true;
  return answer.kind === "haveFaulty" && answer.isHeld === true;
}

/** Ignores a LogError, because the entry may have left the log meanwhile. */
function unlessLogError(thrown: unknown): undefined {
  if (thrown instanceof LogError) return undefined;
  throw thrown;
}

/** Whether the frame is the requested entry. Equal chains mean equal logs up to that entry. */
export function isSameEntry({ header }: Frame, { index, term, chain }: FetchRequest): boolean {
  return header.index === index && header.term === term && header.chain === chain;
}
