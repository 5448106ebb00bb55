import { LogError } from "../common/errors.ts";
import type { StateContext } from "./state-context.ts";
import type { SavedDigest, StateSnapshot } from "./state-snapshots.ts";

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

  /** Drops the last comparison, because the state is a new one. */
  forget(): Promise<void> {
    this.#context.embedded.comparison = undefined;
    return this.#store(false);
  }

  restored(covered: number): Promise<void> {
    this.#restoredAt = covered;
    return this.forget();
  }

  /** Computes the digest of the state, which includes exactly the records before `offset`. */
  async compute(offset: number): Promise<string | undefined> {
    this.#own = { offset, digest: await this.#context.calls.digest() };
    return this.#own.digest;
  }

  /** Reports a difference, and does not stop the node, because the leader may be the wrong one. */
  async compare({ covered: offset, digest: saved }: StateSnapshot): Promise<void> {
    const { calls, embedded, node, observer, warn } = this.#context;
    if (this.#own?.offset !== offset) return saved && this.#recall(offset, saved);
    const { digest } = this.#own;
    if (digest === undefined || saved?.version !== calls.version) return;

    const isRestored = this.#restoredAt === offset;
    const { nodeId: savedBy, text: savedDigest } = saved;
    embedded.comparison = { offset, digest, savedDigest, savedBy, isRestored };
    await this.#store(digest !== savedDigest);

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

  /** Recovers the result of a comparison that a state on disk made before its restart. */
  async #recall(
    offset: number,
    { nodeId: savedBy, text: savedDigest }: SavedDigest,
  ): Promise<void> {
    const { divergenceFile, embedded, node } = this.#context;
    const known = { offset, savedDigest, savedBy, isRestored: false };
    if ((await divergenceFile?.exists()) === true) {
      embedded.comparison = { ...known, digest: undefined };
    } else if (savedBy === node.nodeId) embedded.comparison = { ...known, digest: savedDigest };
  }

  /** The file only serves a report, so a failed write does not stop the state. */
  async #store(hasDiverged: boolean): Promise<void> {
    const { calls, divergenceFile, warn } = this.#context;
    try {
      if (calls.isStored) await divergenceFile?.set(hasDiverged);
    } catch (thrown) {
      warn(
        `cannot store whether the state has diverged: ${LogError.from(thrown).message}. ` +
          "After a restart, run `balsa snapshot trigger` to compare the states again.",
      );
    }
  }
}
