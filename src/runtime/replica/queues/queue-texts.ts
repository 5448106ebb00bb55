import type { StoredText } from "../../../statemachine/queue-controls.ts";
import type { ReplicaContext } from "../replica-context.ts";

type Context = Pick<ReplicaContext, "encryption" | "random" | "state">;

/**
 * Converts the name and the errors of one queue to the form in which the log stores them, and back.
 * Control entries are not encrypted, so an encrypted log encrypts these texts by themselves.
 */
export class QueueTexts {
  readonly #context: Context;
  readonly #hash: string;

  /** @param hash the hash of the queue's name */
  constructor(context: Context, hash: string) {
    this.#context = context;
    this.#hash = hash;
  }

  seal(text: string): StoredText {
    const { encryption, random, state } = this.#context;
    const keyId = state.encryptionKeys.at(-1)?.keyId;
    if (keyId === undefined || encryption === undefined) return text;
    return { sealed: encryption.sealName(keyId, random, text, this.#hash) };
  }

  /** Returns undefined if this node lacks the key. */
  open(text: StoredText): string | undefined {
    if (typeof text === "string") return text;
    return this.#context.encryption?.openName(text.sealed, this.#hash);
  }
}
