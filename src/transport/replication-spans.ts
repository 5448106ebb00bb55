import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import type { TracedEntry } from "../wire/messages/raft-messages.ts";
import { type AppendSpan, continueAppend } from "../wire/tracing.ts";

/** The maximum number of open spans for one stream. Further traced entries get no span here. */
const MAX_SPANS = 4096;

/** Keeps a span open for each traced entry from the leader, until this node has it on disk. */
export class ReplicationSpans {
  readonly #nodeId: NodeId;
  readonly #log: string | undefined;
  readonly #spans = new Map<number, AppendSpan>();

  /** @param log the name of the log, or undefined for the default log */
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
