import { createHash } from "node:crypto";
import type { KeyDigest } from "../../../storage/keys/key-pairs.ts";
import { KeyHash } from "../compacted/newest-records.ts";
import type { FeatureContext } from "../../context.ts";

/** A hash function for the keys of records. */
export interface KeyHasher {
  /** Identifies the function with its seed, and so the log and the cluster. */
  readonly id: number;
  /** Returns the hash of a key. It is valid only until the next call. */
  digest(key: Uint8Array): KeyDigest;
}

/**
 * The hash functions of one log. All its members have the same ones, so that they can use each
 * other's key files. An encrypted log has one for each encryption key, and nobody without that key
 * can test whether a file has a guessed key.
 */
export class KeyHashers {
  readonly #state: FeatureContext["state"];
  readonly #plain: KeyHasher;
  readonly #keyed = new Map<string, KeyHasher>();

  constructor({ directory, encryption, logRef, state }: FeatureContext) {
    const log = `${directory.identity.current.cluster?.clusterId} ${logRef.id}`;
    this.#state = state;
    this.#plain = plainHasher(log);
    for (const keyId of encryption?.keyIds ?? []) {
      this.#keyed.set(keyId, keyedHasher(encryption?.indexSecret(keyId, log) as Uint8Array));
    }
  }

  /** The function for the records that are indexed next. Undefined if this node lacks the key. */
  get current(): KeyHasher | undefined {
    const key = this.#state.encryptionKeys.at(-1);
    return key === undefined ? this.#plain : this.#keyed.get(key.keyId);
  }

  find(id: number): KeyHasher | undefined {
    if (id === this.#plain.id) return this.#plain;
    for (const hasher of this.#keyed.values()) if (hasher.id === id) return hasher;
    return undefined;
  }
}

function plainHasher(log: string): KeyHasher {
  const seed = createHash("sha256").update(`balsa key index ${log}`).digest();
  const hash = new KeyHash(seed.readInt32LE(0), seed.readInt32LE(4));
  return {
    id: seed.readUInt32LE(8),
    digest(key) {
      hash.compute(key);
      return hash.words;
    },
  };
}

/** It uses SHA-256, because the 64-bit seed of the faster hash is too short for a secret. */
function keyedHasher(secret: Uint8Array): KeyHasher {
  const words = new Uint32Array(3);
  return {
    id: createHash("sha256").update("id").update(secret).digest().readUInt32LE(0),
    digest(key) {
      const digest = createHash("sha256").update(secret).update(key).digest();
      for (let word = 0; word < words.length; word++) words[word] = digest.readUInt32LE(4 * word);
      return words;
    },
  };
}
