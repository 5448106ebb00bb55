// This file defines how the log stores the current members (the *generation*) of each Kafka
// consumer group. They are an opaque text here, which only the Kafka port parses.
import { isPlainObject, type JsonFields } from "../common/json-fields.ts";

/**
 * Text that a client has supplied. The text is encrypted if the log had encryption turned on at the
 * time of writing.
 */
export interface StoredText {
  readonly encrypted: boolean;
  readonly text: string;
}

/**
 * The members of a Kafka group. The text is empty if the list of members was too large to store.
 */
export interface StoredGeneration extends StoredText {
  /** The hash of the group's name. The group's committed offsets are stored under the same hash. */
  readonly hash: string;
  /** An id that the group's coordinator has given to this version of the member list. */
  readonly revision: string;
}

export type GenerationControl =
  /** Replaces the stored members of a Kafka group. */
  | ({ readonly control: "generation" } & StoredGeneration)
  /** Deletes the stored members of a Kafka group. */
  | { readonly control: "endGeneration"; readonly hash: string };

export function endOfGeneration({ hash }: StoredGeneration): GenerationControl {
  return { control: "endGeneration", hash };
}

export function generationControlOf(fields: JsonFields): GenerationControl | undefined {
  const { control, hash } = fields;
  if (control === "endGeneration" && typeof hash === "string") return { control, hash };
  const generation = control === "generation" ? generationOf(fields) : undefined;
  return generation && { control: "generation", ...generation };
}

/**
 * Reads a Kafka group's stored members from JSON, as an object with alphabetically ordered fields.
 * Returns undefined if the value is not valid.
 */
export function generationOf(value: unknown): StoredGeneration | undefined {
  const stored = storedTextOf(value);
  if (stored === undefined) return undefined;
  const { hash, revision } = value as JsonFields;
  if (typeof hash !== "string" || typeof revision !== "string") return undefined;
  return { encrypted: stored.encrypted, hash, revision, text: stored.text };
}

export function storedTextOf(value: unknown): StoredText | undefined {
  if (!isPlainObject(value)) return undefined;
  const { encrypted, text } = value;
  const isText = typeof encrypted === "boolean" && typeof text === "string";
  return isText ? { encrypted, text } : undefined;
}
