import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import type { TracedEntry } from "../wire/messages/raft-messages.ts";
import { type AppendSpan, continueAppend } from "../wire/tracing.ts";

/** Traced entries of one stream that are followed at a time; others have no span here. */
const MAX_SPANS = 4096;

/** Spans of the traced entries that a leader has sent, until this node's disk has the entry. */
export class ReplicationSpans {
  readonly #nodeId: NodeId;
  readonly #log: string | undefined;
  readonly #spans = new Map<number, AppendSpan>();

  /** @param log absent: the default log */
  constructor(nodeId: NodeId, log?: string) {
    this.#log = log;
    this.#nodeId = nodeId;
  }

  received(traced: readonly TracedEntry[] = []): void {
    for (const { index, traceparent } of traced) {
      if (this.#spans.has(index) || this.#spans.size >= MAX_SPANS) continue;
      const span = continueAppend("balsa.replicate", traceparent, this.#nodeId, this.#log);
      if (span !== undefined) this.#spans.set(index, span);
    }
  }

  stored(matchIndex: number): void {
    for (const [index, span] of this.#spans) {
      if (index > matchIndex) continue;
      span.end();
      this.#spans.delete(index);
    }
  }

  streamEnded(): void {
    for (const span of this.#spans.values()) span.end(new LogError("ABORTED", "the stream ended"));
    this.#spans.clear();
  }
}
