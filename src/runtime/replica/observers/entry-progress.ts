import { LogIndex, type Term } from "../../../common/brand.ts";
import type { FrameBlock } from "../../../common/frame.ts";
import type { EntryId } from "../../../raft/index.ts";
import type { LogContext } from "../../context.ts";
import { AppendMoments } from "./append-moments.ts";
import { TracedEntries } from "./traced-entries.ts";

/** Reports how far entries have come to those who only watch. No rule of Raft is here. */
export class EntryProgress {
  readonly spans = new TracedEntries();
  /** Undefined unless a test has given the node a hook for failpoints. */
  readonly moments: AppendMoments | undefined;
  readonly #context: LogContext;

  constructor(context: LogContext) {
    this.moments = context.failpoint && new AppendMoments(context.failpoint);
    this.#context = context;
  }

  appending(frames: FrameBlock, isOwn: boolean): void {
    const { budgets, logRef, observeEntries, tracer } = this.#context;
    if (isOwn) observeEntries?.(frames, logRef);
    if (tracer.detailed) this.#traceAppended(frames);
    this.moments?.appending(frames, isOwn);

    const last = frames.header(frames.count - 1);
    const records = last.baseOffset + last.recordCount - frames.header(0).baseOffset;
    budgets.busyLogs.appended(logRef, records);
  }

  synced({ index, term }: EntryId): void {
    this.#context.tracer.detail("disk.synced", { index, ofTerm: term });
    this.moments?.synced(index);
    this.spans.synced(index);
  }

  committed(index: LogIndex, term: Term): void {
    this.#context.tracer.detail("entry.committed", { index, ofTerm: term });
    this.moments?.committed(index);
    this.#context.metrics.proposals.committed(index);
    this.spans.committed(index);
  }

  /**
   * Traces one event for each run of entries with equal terms. That is enough to know the term of
   * every entry in the log.
   */
  #traceAppended(frames: FrameBlock): void {
    let first = frames.header(0).index;
    for (let at = 0; at < frames.count; at++) {
      const { index: last, term: ofTerm, chain, timestamp } = frames.header(at);
      if (at + 1 < frames.count && frames.header(at + 1).term === ofTerm) continue;
      this.#context.tracer.trace("entry.appended", { first, last, ofTerm, chain, timestamp });
      first = LogIndex(last + 1);
    }
  }
}
