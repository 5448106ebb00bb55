import type { NodeId, Term } from "../../common/brand.ts";
import { FatalError, LogError } from "../../common/errors.ts";
import { decodeFrame, ENCRYPTED_FLAG, type FrameBlock } from "../../common/frame.ts";
import { ENCRYPTION_BYTES, MAX_BATCH_RECORDS, MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import type { AppendEntries, Message } from "../../raft/messages.ts";
import type { Configuration, TermRun } from "../../raft/types.ts";
import { checkControl } from "../../statemachine/log-state.ts";
import { configurationIn } from "../../statemachine/members.ts";
import { followFault, parseBlock } from "../../storage/index.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { FetchRequest, PeerMessage } from "../../transport/peer-transport.ts";
import { countRecords } from "../../wire/record-batch.ts";
import { isSameEntry } from "./entry-repair.ts";
import type { ReplicaContext } from "./replica-context.ts";

/** How often a refused message of one peer is traced: anybody may send as many as it likes. */
const TRACE_REFUSED_EVERY_MS = 1000;

/** Takes the messages of other nodes: checks their contents, and gives them to the core. */
export class PeerMessages {
  readonly confirmations: PeerConfirmations;
  readonly #context: ReplicaContext;
  /** When a refused message of each peer was last traced. */
  readonly #refusedMs = new Map<NodeId, number>();

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.confirmations = new PeerConfirmations(context);
  }

  /**
   * Takes a message that a peer sent, or somebody in its name.
   * @returns why it cannot be true: the connection that it came on must be closed
   */
  received(from: NodeId, message: PeerMessage): string | undefined {
    const { time, validation, leader } = this.#context;
    const { clockMs } = message;
    if (clockMs !== undefined && message.message.type === "AppendEntries") time.received(clockMs);
    else if (clockMs !== undefined) time.heard(from, clockMs);
    const answeredIn = countedIn(message.message);
    // An answer of a newer term ends this node's own term at once; it counts for nothing.
    if (answeredIn !== leader.term) return this.#deliver(from, message);
    let refusal: string | undefined;
    validation.whenMarked(from, answeredIn, () => {
      refusal = this.#deliver(from, message);
    });
    return refusal;
  }

  #deliver(from: NodeId, message: PeerMessage): string | undefined {
    const { core, leader, log, fail } = this.#context;
    let refusal: string | undefined;
    const refused = (reason: string): void => {
      refusal = reason;
    };
    try {
      const { message: known, frames } = isOutdated(message, leader.term)
        ? { message: message.message, frames: undefined }
        : receiveFrames(message, log);
      core.post({ type: "received", from, message: known }, { frames, refused });
    } catch (thrown) {
      if (!(thrown instanceof LogError)) {
        fail(thrown);
        return undefined;
      }
      refusal = thrown.message;
      if (thrown instanceof DivergenceError)
        this.confirmations.confirmDivergence(from, thrown.entry);
    }
    if (refusal !== undefined) this.#traceRefused(from, message.message.type, refusal);
    return refusal;
  }

  #traceRefused(peer: NodeId, message: string, reason: string): void {
    const { clock, tracer } = this.#context;
    const nowMs = clock.nowMs();
    const lastMs = this.#refusedMs.get(peer) ?? Number.NEGATIVE_INFINITY;
    if (nowMs - lastMs < TRACE_REFUSED_EVERY_MS) return;
    this.#refusedMs.set(peer, nowMs);
    tracer.trace("peer.refused", { peer, message, reason });
  }
}

/**
 * Whether a leader sent this before `term`. The log takes none of its entries, and may have removed
 * the segment that they continue: they are no sign of a fault.
 */
function isOutdated({ message }: PeerMessage, term: Term): boolean {
  return message.type === "AppendEntries" && message.term < term;
}

/** The term in which this answer counts for a leader or candidate; absent if it does not. */
function countedIn(message: Message): Term | undefined {
  if (message.type === "AppendEntriesResult") return message.term;
  const isVote = message.type === "RequestVoteResult" && message.voteGranted && !message.preVote;
  return isVote ? message.term : undefined;
}

/** A message for the core, and its frames, which stay outside. */
interface ReceivedMessage {
  readonly message: Message;
  readonly frames: FrameBlock | undefined;
}

/** The sender names an entry that has another history in this log: the logs may have diverged. */
export class DivergenceError extends LogError {
  /** The entry as the sender has it. */
  readonly entry: FetchRequest;

  constructor(entry: FetchRequest) {
    const { index, term } = entry;
    super("CORRUPT", `entry ${index} of term ${term} has another history here than at the sender`);
    this.entry = entry;
  }
}

/**
 * Checks the frames of a message before the core receives it: checksums, chain, indexes and offsets
 * without gaps, payloads that can be applied and read, and that they can follow the entries of this
 * log. After that the log can append whatever the core decides.
 * @throws LogError CORRUPT, or {@link DivergenceError}: the message is dropped.
 */
export function receiveFrames(
  { message, frames, prevChain }: PeerMessage,
  log: Pick<WriteAheadLog, "endAt" | "tail">,
): ReceivedMessage {
  if (message.type !== "AppendEntries" || frames.length === 0)
    return { message, frames: undefined };
  const [first] = frames;
  const bytes = first !== undefined && frames.length === 1 ? first : Buffer.concat(frames);
  const parsed = parseBlock(bytes, prevChain);
  if (parsed.count === 0) return { message, frames: undefined };
  if (parsed.index(0) !== message.prevLogIndex + 1)
    throw corrupt(`entry ${parsed.index(0)} comes after entry ${message.prevLogIndex}`);
  const configurations = checkContents(parsed);
  checkPlace(parsed, message, prevChain, log);
  // Without a spread: V8 would give each message another shape, and look up its fields every time.
  const known: AppendEntries = {
    type: message.type,
    term: message.term,
    leaderId: message.leaderId,
    prevLogIndex: message.prevLogIndex,
    prevLogTerm: message.prevLogTerm,
    entries: termRuns(parsed),
    configurations,
    leaderCommit: message.leaderCommit,
    readRound: message.readRound,
  };
  return { message: known, frames: parsed };
}

/**
 * Every node applies and reads what is in the log, for as long as the log exists.
 * @returns the configurations among the entries
 */
function checkContents(frames: FrameBlock): readonly Configuration[] | undefined {
  let configurations: Configuration[] | undefined;
  // Within a block numbers only grow.
  const last = frames.count - 1;
  const highest = Math.max(
    frames.index(last),
    frames.term(last),
    frames.baseOffset(last),
    frames.timestamp(last),
  );
  if (highest > MAX_RECEIVED_NUMBER) throw corrupt("a number in a frame is too large");
  for (let at = 0; at < frames.count; at++) {
    // The leader counted its records. A node without the key cannot, and one with it need not.
    if (frames.isData(at) && frames.flags(at) === ENCRYPTED_FLAG) {
      checkEncrypted(frames, at);
      continue;
    }
    if (frames.flags(at) !== 0) throw corrupt(`entry ${frames.index(at)} has unknown flags`);
    if (!frames.isData(at)) {
      const frame = frames.frame(at);
      checkControl(frame);
      const configuration = configurationIn(frame);
      if (configuration !== undefined) (configurations ??= []).push(configuration);
    } else if (countRecords(frames.payload(at)) !== frames.recordCount(at))
      throw corrupt(`entry ${frames.index(at)} holds another number of records than it says`);
  }
  return configurations;
}

function checkEncrypted(frames: FrameBlock, at: number): void {
  const count = frames.recordCount(at);
  if (frames.payload(at).length <= ENCRYPTION_BYTES || count < 1 || count > MAX_BATCH_RECORDS)
    throw corrupt(`entry ${frames.index(at)} cannot be an encrypted batch`);
}

/**
 * Index and term identify an entry: where this log has the same one, its chain must be the same.
 * The first new frame must fit behind the last one that this log has.
 */
function checkPlace(
  frames: FrameBlock,
  { prevLogIndex, prevLogTerm }: AppendEntries,
  prevChain: number,
  log: Pick<WriteAheadLog, "endAt" | "tail">,
): void {
  let fault: string | undefined;
  for (let at = -1; at < frames.count; at++) {
    const index = at < 0 ? prevLogIndex : frames.index(at);
    if (index > log.tail.last.index) break;
    const held = log.endAt(index);
    // Committed long ago: only the term can be compared, and the core does that.
    if (held === undefined) continue;
    const term = at < 0 ? prevLogTerm : frames.term(at);
    if (held.last.term !== term) break;
    const chain = at < 0 ? prevChain : frames.chain(at);
    if (held.chain !== chain) throw new DivergenceError({ index, term, chain });
    const next = at + 1;
    fault = next < frames.count ? followFault(held, frames, next, next) : undefined;
  }
  if (fault !== undefined) throw corrupt(`frames break a rule of the log: ${fault}`);
}

function termRuns(frames: FrameBlock): readonly TermRun[] {
  const runs: { term: Term; count: number }[] = [];
  let last: { term: Term; count: number } | undefined;
  for (let at = 0; at < frames.count; at++) {
    const term = frames.term(at);
    if (last?.term === term) last.count++;
    else runs.push((last = { term, count: 1 }));
  }
  return runs;
}

function corrupt(what: string): LogError {
  return new LogError("CORRUPT", what);
}

/** How long a peer may take to answer. */
const ASK_TIMEOUT_MS = 1000;
/** How often a peer is asked the same at most: anybody can cause a question. */
const ASK_EVERY_MS = 1000;

/**
 * Whoever reaches this node's port can use a peer's name. What would do lasting harm if it were a
 * lie is confirmed by the peer itself, over a connection that this node opens to the configured
 * address: a term far above this node's, and an entry that differs from the same entry here.
 */
export class PeerConfirmations {
  readonly #context: ReplicaContext;
  readonly #asked = new Set<string>();
  #stopped = false;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  /** The core wants to know whether `peer` is in `term`, or a later one. */
  confirmTerm(peer: NodeId, term: Term): void {
    const { core, transport, validation } = this.#context;
    this.#ask(`term of ${peer}`, async () => {
      const ours = validation.handshake(peer);
      const { term: onDisk = 0 } = await transport.meet(peer, ours, ASK_TIMEOUT_MS);
      if (onDisk >= term) core.post({ type: "termConfirmed", term: onDisk as Term });
    });
  }

  /**
   * A message in the name of `peer` holds `entry`, and this log has another one of that index and
   * term. If the peer confirms it, one of the two broke the rules, and nobody can tell which: both
   * stop.
   */
  confirmDivergence(peer: NodeId, entry: FetchRequest): void {
    const { log, transport, scheduler } = this.#context;
    this.#ask(`entries of ${peer}`, async () => {
      const answer = await transport.fetch(peer, entry, ASK_TIMEOUT_MS);
      const ours = log.endAt(entry.index);
      if (this.#stopped || answer.kind !== "have" || !isEntry(answer.frame, entry)) return;
      if (ours === undefined || !differs(ours, entry)) return;
      // This makes the peer ask the same of this node, which stays long enough to answer.
      const { index, term } = entry;
      await transport
        .fetch(peer, { index, term, chain: ours.chain }, ASK_TIMEOUT_MS)
        .catch(() => undefined);
      scheduler.after(ASK_TIMEOUT_MS, () => this.#diverged(peer, entry));
    });
  }

  /** `peer` asked for `entry`: it may have found the other half of a divergence. */
  asked(peer: NodeId, entry: FetchRequest): void {
    const ours = this.#context.log.endAt(entry.index);
    if (ours !== undefined && differs(ours, entry)) this.confirmDivergence(peer, entry);
  }

  stop(): void {
    this.#stopped = true;
  }

  #ask(what: string, question: () => Promise<void>): void {
    if (this.#stopped || this.#asked.has(what)) return;
    this.#asked.add(what);
    this.#context.scheduler.after(ASK_EVERY_MS, () => this.#asked.delete(what));
    // A peer that does not answer has confirmed nothing.
    question().catch(() => undefined);
  }

  #diverged(peer: NodeId, { index, term }: FetchRequest): void {
    if (this.#stopped) return;
    const { fail, nodeId } = this.#context;
    fail(
      new FatalError(
        "invariant",
        `${nodeId}: entry ${index} of term ${term} has another history here than on ${peer}: two ` +
          "logs have diverged; keep both data directories, report it",
      ),
    );
  }
}

/** Same index and term, another chain. */
function differs({ last, chain }: { last: { term: Term }; chain: number }, entry: FetchRequest) {
  return last.term === entry.term && chain !== entry.chain;
}

function isEntry(bytes: Uint8Array, entry: FetchRequest): boolean {
  const frame = decodeFrame(bytes, 0, undefined);
  return typeof frame !== "string" && isSameEntry(frame, entry);
}
