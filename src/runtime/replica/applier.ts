import { LogIndex, type Offset, Term } from "../../common/brand.ts";
import { changesState, type Frame, type FrameBlock } from "../../common/frame.ts";
import type { Checkpointer } from "./maintenance/checkpoints.ts";
import type { ReplicaContext } from "./replica-context.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * A callback that runs each time the applied index advances. `term` is the term of the entry at
 * `index`. It is undefined if a corrupt entry stopped the advance before the commit index.
 */
type Applied = (index: LogIndex, term: Term | undefined) => void;

/**
 * Applies committed entries to the state machine. Most data entries only move the high watermark,
 * so they are never read back. Entries that change more of the state are kept here from the moment
 * they enter the log. Applying stops at the first corrupt entry until that entry is repaired
 * (docs/internals/repair.md).
 */
export class Applier {
  readonly #context: ReplicaContext;
  /** Receives the state at the end of every segment. */
  readonly #checkpoints: Pick<Checkpointer, "captured">;
  readonly #applied: Applied;
  /** The unapplied entries that change the state, in order. Data entries have no payload here. */
  #changes: Frame[] = [];
  /** The last index of each segment that has ended and is not completely applied. */
  #ends: LogIndex[] = [];
  #committed: { index: LogIndex; term: Term };
  #busy = false;
  /**
   * Increases when a snapshot replaces entries, so that the results of earlier reads are ignored.
   */
  #generation = 0;

  constructor(
    context: ReplicaContext,
    checkpoints: Pick<Checkpointer, "captured">,
    applied: Applied,
  ) {
    this.#context = context;
    this.#checkpoints = checkpoints;
    this.#applied = applied;
    this.#committed = { index: context.state.appliedIndex, term: Term(0) };
  }

  /** Takes over the unapplied `changes` and the segment ends that recovery found in the log. */
  recovered(changes: readonly Frame[]): void {
    this.#changes = [...changes];
    for (const { state, lastIndex } of this.#context.log.segments())
      if (state !== "active") this.#segmentEnded(lastIndex);
  }

  /** Must be called before entries are appended to the log. */
  appending(frames: FrameBlock): void {
    for (let at = 0; at < frames.count; at++)
      if (frames.changesState(at)) this.#changes.push(withoutRecords(frames.frame(at)));
    if (frames.segmentFirstIndex(frames.count - 1) < frames.index(0)) return;
    for (let at = 0; at < frames.count; at++)
      if (frames.segmentFirstIndex(at) === frames.index(at))
        this.#segmentEnded(LogIndex(frames.index(at) - 1));
  }

  /** Resets the applier after a snapshot has replaced the whole log and the state. */
  reset(): void {
    this.#generation++;
    this.#busy = false;
    this.#changes = [];
    this.#ends = [];
    this.#committed = { index: this.#context.state.appliedIndex, term: Term(0) };
  }

  /**
   * Forgets the entries up to `index`, which an applied snapshot has replaced. Later entries still
   * wait to be applied.
   */
  compactedLogReplaced(index: LogIndex): void {
    this.#generation++;
    this.#busy = false;
    this.#changes = this.#changes.filter((frame) => frame.header.index > index);
    this.#ends = this.#ends.filter((end) => end > index);
    if (this.#committed.index < index) this.#committed = { index, term: Term(0) };
    this.resume();
  }

  /** Continues applying after a corrupt entry has been repaired. */
  repaired(frame: Frame): void {
    const { index } = frame.header;
    // If the corruption was found while the node was running, the entry is still in memory.
    const waits = this.#changes.some(({ header }) => header.index === index);
    if (index > this.#context.state.appliedIndex && !waits && changesState(frame.header)) {
      this.#changes.push(withoutRecords(frame));
      this.#changes.sort((a, b) => a.header.index - b.header.index);
    }
    this.resume();
  }

  /** Continues applying, unless a corrupt entry still blocks it. */
  resume(): void {
    if (!this.#busy) this.#advance();
  }

  truncated(from: LogIndex): void {
    this.#changes = this.#changes.filter((frame) => frame.header.index < from);
    // A segment becomes the active one again if all entries after its end are truncated.
    this.#ends = this.#ends.filter((index) => index + 1 < from);
  }

  /** Applies the entries up to the newly committed entry with this index and term. */
  commit(index: LogIndex, term: Term): void {
    this.#committed = { index, term };
    this.resume();
  }

  #segmentEnded(index: LogIndex): void {
    const { appliedIndex } = this.#context.state;
    if (index > appliedIndex) this.#ends.push(index);
    else if (index === appliedIndex && index > 0)
      this.#checkpoints.captured(index, this.#context.state.image());
  }

  #advance(): void {
    const { index, term } = this.#target();
    if (index <= this.#context.state.appliedIndex) return;
    const nextOffset = this.#context.log.offsetAfter(index);
    if (typeof nextOffset === "number") {
      this.#reach(index, term, nextOffset);
      return;
    }
    const generation = this.#generation;
    this.#busy = true;
    nextOffset.then(
      (offset) => {
        if (generation !== this.#generation) return;
        this.#busy = false;
        this.#reach(index, term, offset);
        this.#advance();
      },
      (thrown: unknown) => {
        if (generation === this.#generation) this.#context.fail(thrown);
      },
    );
  }

  /**
   * Returns the entry to apply up to: the commit index, or the entry before the first unapplied
   * corrupt entry if that comes earlier.
   */
  #target(): { readonly index: LogIndex; readonly term: Term | undefined } {
    const { index, term } = this.#committed;
    const faulty = this.#context.log.faulty.find(
      (entry) => entry.index > this.#context.state.appliedIndex,
    );
    if (faulty === undefined || faulty.index > index) return { index, term };
    return { index: LogIndex(faulty.index - 1), term: undefined };
  }

  #reach(index: LogIndex, term: Term | undefined, nextOffset: Offset): void {
    try {
      for (;;) {
        const [end] = this.#ends;
        if (end === undefined || end > index) break;
        this.#ends.shift();
        this.#applyChanges(end);
        this.#checkpoints.captured(end, this.#context.state.image());
      }
      this.#applyChanges(index);
      this.#context.state.advance(index, nextOffset);
      this.#applied(index, term);
    } catch (thrown) {
      this.#context.fail(thrown);
    }
  }

  #applyChanges(upTo: LogIndex): void {
    const after = this.#changes.findIndex(({ header }) => header.index > upTo);
    const count = after < 0 ? this.#changes.length : after;
    if (count === 0) return;
    for (const frame of this.#changes.splice(0, count)) this.#context.state.apply(frame);
  }
}

/** Drops the records of a data entry to save memory. Only its header changes the state. */
function withoutRecords(frame: Frame): Frame {
  return frame.header.type === "data" ? { header: frame.header, bytes: NO_BYTES } : frame;
}
