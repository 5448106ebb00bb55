import { isPlainObject, type JsonFields } from "../common/json-fields.ts";

/** A ciphertext begins with the id of its key and a random value: 24 bytes, in base64. */
const ID_LENGTH = 32;

/** An encrypted text in the state of a log, such as the name of a group. */
export interface Ciphertext {
  readonly text: string;
  /** The hash of the name of the producer, group or queue that the text belongs to. */
  readonly hash: string;
}

/**
 * Replaces ciphertexts wherever the state still has them, and changes nothing else. So the entry
 * cannot undo a change that was made after the leader had read them.
 */
export interface Reencryption {
  readonly control: "reencrypt";
  /** The new ciphertexts, by the ids of the old ones. */
  readonly texts: Readonly<Record<string, string>>;
}

export function ciphertextId(text: string): string {
  return text.slice(0, ID_LENGTH);
}

/** Returns the ciphertext that replaces `text`, if the entry has one. */
export function replacementOf({ texts }: Reencryption, text: string): string | undefined {
  const id = ciphertextId(text);
  return Object.hasOwn(texts, id) ? texts[id] : undefined;
}

/** Reads a {@link Reencryption} from JSON fields. Returns undefined if they are not one. */
export function reencryptionOf({ control, texts }: JsonFields): Reencryption | undefined {
  if (control !== "reencrypt" || !isPlainObject(texts)) return undefined;
  const areTexts = Object.values(texts).every((text) => typeof text === "string");
  return areTexts ? { control, texts: texts as Reencryption["texts"] } : undefined;
}
