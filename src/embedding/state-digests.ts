import type { StateContext } from "./state-context.ts";
import type { StateSnapshot } from "./state-snapshots.ts";

/**
 * Detects states that differ. Every node computes its digest at the first piece of a snapshot, and
 * finds that of the leader in the last piece. After a restore, the first piece is the next record,
 * so the same comparison shows whether the snapshot holds the whole state.
 */
export class StateDigests {
  readonly #context: StateContext;
  #own: { readonly offset: number; readonly digest: string | undefined } | undefined;
  #restoredAt: number | undefined;
  #hasWarned = false;

  constructor(context: StateContext) {
    this.#context = context;
  }

  restored(covered: number): void {
    this.#restoredAt = covered;
  }

  /** Computes the digest of the state, which includes exactly the records before `offset`. */
  async compute(offset: number): Promise<string | undefined> {
    this.#own = { offset, digest: await this.#context.calls.digest() };
    return this.#own.digest;
  }

  /** Reports a difference, and does not stop the node, because the leader may be the wrong one. */
  compare({ covered: offset, digest: saved }: StateSnapshot): void {
    const { calls, embedded, node, observer, warn } = this.#context;
    const digest = this.#own?.offset === offset ? this.#own.digest : undefined;
    if (digest === undefined || saved?.version !== calls.version) return;
    const isRestored = this.#restoredAt === offset;
    const { nodeId: savedBy, text: savedDigest } = saved;
    embedded.comparison = { offset, digest, savedDigest, savedBy, isRestored };
    const isNew = digest !== savedDigest && !this.#hasWarned;
    this.#hasWarned = digest !== savedDigest;
    if (!isNew) return;
    const advice = isRestored
      ? "It was just restored, so snapshot() or restore() omits something, or the chunks do not " +
        "come from a frozen view."
      : "apply() may depend only on the state and the record, and a snapshot must omit nothing.";
    const text =
      `the state of ${node.nodeId} differs from the one that ${savedBy} saved at offset ` +
      `${offset}: its digest is ${digest}, not ${savedDigest}. ${advice}`;
    warn(text);
    observer?.diverged?.(text);
  }
}
