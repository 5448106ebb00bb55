import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  FRAME_HEADER_BYTES,
  headerBaseOffsetAt,
  headerIdentity,
  headerIndexAt,
  type PayloadSealer,
  viewOf,
  writeU64,
} from "../../common/frame.ts";
import { ENCRYPTION_BYTES, KEY_ID_BYTES } from "../../common/limits.ts";
import { type Random, randomHex } from "../../common/ports.ts";

/*
 * An encrypted payload:
 *
 *  0 key id, 8 bytes | 8 random value, 16 bytes | 24 encrypted batch … | tag, 16 bytes
 *
 * The random value, the cluster's key and the id of a named log make the key of the cipher, the
 * offset of the first record is the nonce, and the identity of the frame's header is authenticated.
 */
export const KEY_BYTES = 32;
const RANDOM_BYTES = 16;
export const TAG_BYTES = 16;
const BATCH_AT = KEY_ID_BYTES + RANDOM_BYTES;
const NONCE_BYTES = 12;
const NO_SALT = new Uint8Array(0);
const PAYLOAD_PURPOSE = "balsa payload";
const NAME_PURPOSE = "balsa name";

/** So many keys of ciphers are kept: one for each leadership and compacted file read lately. */
const MAX_CIPHER_KEYS = 256;

/** What encrypts and decrypts: `aes-gcm.ts`, or simpler functions in a simulation. */
export interface CipherFunctions {
  derive(key: Uint8Array, salt: Uint8Array, purpose: string, length: number): Uint8Array;
  /** Writes `plain` encrypted, and then its tag, to the beginning of `into`. */
  encrypt(into: Uint8Array, parameters: CipherParameters, plain: Uint8Array): void;
  /** Absent: something is not what was encrypted. */
  decrypt(encrypted: Uint8Array, parameters: CipherParameters): Uint8Array | undefined;
}

/** No two calls of `encrypt` may have the same key and nonce. */
export interface CipherParameters {
  readonly key: Uint8Array;
  readonly nonce: Uint8Array;
  /** Authenticated, not encrypted. */
  readonly header: Uint8Array;
}

function nonceOf(offset: number): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  writeU64(viewOf(nonce), 0, offset);
  return nonce;
}

/** The keys of a cluster, as one node has them. It encrypts and decrypts for one log. */
export class PayloadCipher {
  /** Ids of the keys, oldest first. */
  readonly keyIds: readonly string[];
  /** Absent: the default log. */
  readonly #logId: string | undefined;
  readonly #keys: ReadonlyMap<string, Uint8Array>;
  readonly #functions: CipherFunctions;
  /** Shared by all logs of the node. */
  #cipherKeys = new Map<string, Uint8Array>();

  /** @param keys the newest one last */
  constructor(keys: readonly Uint8Array[], functions: CipherFunctions, logId?: string) {
    // The id of a key is made from the key: another key never passes for it.
    const idOf = (key: Uint8Array) =>
      Buffer.from(functions.derive(key, NO_SALT, "balsa key id", KEY_ID_BYTES)).toString("hex");
    this.#functions = functions;
    this.#keys = new Map(keys.map((key) => [idOf(key), key]));
    this.keyIds = [...this.#keys.keys()];
    this.#logId = logId;
  }

  /** The same keys for a log. What one log has encrypted does not open in another. */
  forLog(logId: string | undefined): PayloadCipher {
    if (logId === this.#logId) return this;
    const cipher = new PayloadCipher(this.keys, this.#functions, logId);
    cipher.#cipherKeys = this.#cipherKeys;
    return cipher;
  }

  /** The keys themselves, for a worker thread. */
  get keys(): readonly Uint8Array[] {
    return [...this.#keys.values()];
  }

  /** Encrypts what one leader, or one compacted file, gets. */
  sealer(keyId: string, random: Random): PayloadSealer {
    const key = this.#keys.get(keyId);
    if (key === undefined) throw missingKey(keyId, this.keyIds);
    const cipherKeyOf = (value: Uint8Array) => this.#derive(key, value, PAYLOAD_PURPOSE);
    return new RandomValueSealer(keyId, cipherKeyOf, random, this.#functions);
  }

  /**
   * The plain payload of an encrypted frame.
   * @throws LogError UNAVAILABLE without its key, CORRUPT when header or payload are not those that
   *   were encrypted together
   */
  open(frame: Uint8Array): Uint8Array {
    const payload = frame.subarray(FRAME_HEADER_BYTES);
    const index = headerIndexAt(viewOf(frame), 0);
    if (payload.length < ENCRYPTION_BYTES) throw altered(index);
    const keyId = Buffer.from(payload.subarray(0, KEY_ID_BYTES)).toString("hex");
    const key = this.#cipherKey(keyId, payload.subarray(KEY_ID_BYTES, BATCH_AT));
    const nonce = nonceOf(headerBaseOffsetAt(viewOf(frame), 0));
    const header = headerIdentity(frame);
    const plain = this.#functions.decrypt(payload.subarray(BATCH_AT), { key, nonce, header });
    if (plain === undefined) throw altered(index);
    return plain;
  }

  /**
   * Encrypts a name for the log's entries and checkpoints, as text. It fits only to `hash`, the
   * hash under which the log finds it.
   */
  sealName(keyId: string, random: Random, name: string, hash: string): string {
    const key = this.#keys.get(keyId);
    if (key === undefined) throw missingKey(keyId, this.keyIds);
    const plain = Buffer.from(name);
    const randomValue = Buffer.from(randomHex(random, RANDOM_BYTES), "hex");
    const sealed = Buffer.alloc(plain.length + TAG_BYTES);
    // A name has a key of its own, so the nonce may always be 0.
    const cipherKey = this.#derive(key, randomValue, NAME_PURPOSE);
    const header = Buffer.from(hash, "hex");
    this.#functions.encrypt(sealed, { key: cipherKey, nonce: nonceOf(0), header }, plain);
    return Buffer.concat([Buffer.from(keyId, "hex"), randomValue, sealed]).toString("base64");
  }

  /** Absent without its key, and where it was not encrypted for `hash`. */
  openName(text: string, hash: string): string | undefined {
    const bytes = Buffer.from(text, "base64");
    const key = this.#keys.get(bytes.subarray(0, KEY_ID_BYTES).toString("hex"));
    if (key === undefined || bytes.length < BATCH_AT + TAG_BYTES) return undefined;
    const salt = bytes.subarray(KEY_ID_BYTES, BATCH_AT);
    const cipherKey = this.#derive(key, salt, NAME_PURPOSE);
    const parameters = { key: cipherKey, nonce: nonceOf(0), header: Buffer.from(hash, "hex") };
    const plain = this.#functions.decrypt(bytes.subarray(BATCH_AT), parameters);
    return plain && Buffer.from(plain).toString("utf8");
  }

  #cipherKey(keyId: string, randomValue: Uint8Array): Uint8Array {
    const name = `${this.#logId ?? ""} ${keyId} ${Buffer.from(randomValue).toString("latin1")}`;
    const known = this.#cipherKeys.get(name);
    if (known !== undefined) return known;
    const key = this.#keys.get(keyId);
    if (key === undefined) throw missingKey(keyId, this.keyIds);
    const [oldest] = this.#cipherKeys.keys();
    if (this.#cipherKeys.size >= MAX_CIPHER_KEYS && oldest !== undefined)
      this.#cipherKeys.delete(oldest);
    const made = this.#derive(key, randomValue, PAYLOAD_PURPOSE);
    this.#cipherKeys.set(name, made);
    return made;
  }

  #derive(key: Uint8Array, randomValue: Uint8Array, purpose: string): Uint8Array {
    const ofLog = this.#logId === undefined ? purpose : `${purpose} ${this.#logId}`;
    return this.#functions.derive(key, randomValue, ofLog, KEY_BYTES);
  }
}

function missingKey(keyId: string, held: readonly string[]): LogError {
  const has = held.length === 0 ? "no key" : `only ${held.join(", ")}`;
  return new LogError("UNAVAILABLE", `the key ${keyId} is missing here: this node has ${has}`, {
    hint: "add it to the file of encryption.key.file",
  });
}

function altered(index: number): LogError {
  const message = `entry ${index} is not what was encrypted: its header or payload was altered`;
  return new LogError("CORRUPT", message, { hint: "read from another node" });
}

/**
 * Uses no nonce twice under one key, whatever its caller does: a random value serves only offsets
 * that rise. Where an offset returns, because entries were cut off the log, there is a new value.
 * No value outlives the sealer that drew it, so a restart or a copied disk cannot bring one back.
 */
class RandomValueSealer implements PayloadSealer {
  readonly #keyId: Uint8Array;
  readonly #cipherKeyOf: (randomValue: Uint8Array) => Uint8Array;
  readonly #random: Random;
  readonly #functions: CipherFunctions;
  #randomValue: Uint8Array = new Uint8Array(0);
  #cipherKey: Uint8Array = new Uint8Array(0);
  #offset: Offset | undefined;

  constructor(
    keyId: string,
    cipherKeyOf: (randomValue: Uint8Array) => Uint8Array,
    random: Random,
    functions: CipherFunctions,
  ) {
    this.#functions = functions;
    this.#keyId = Buffer.from(keyId, "hex");
    this.#cipherKeyOf = cipherKeyOf;
    this.#random = random;
  }

  seal(frame: Uint8Array, batch: Uint8Array): void {
    const offset = headerBaseOffsetAt(viewOf(frame), 0);
    if (this.#offset === undefined || offset <= this.#offset) this.#renew();
    this.#offset = offset;
    const payload = frame.subarray(FRAME_HEADER_BYTES);
    payload.set(this.#keyId);
    payload.set(this.#randomValue, KEY_ID_BYTES);
    const header = headerIdentity(frame);
    const parameters = { key: this.#cipherKey, nonce: nonceOf(offset), header };
    this.#functions.encrypt(payload.subarray(BATCH_AT), parameters, batch);
  }

  #renew(): void {
    this.#randomValue = Buffer.from(randomHex(this.#random, RANDOM_BYTES), "hex");
    this.#cipherKey = this.#cipherKeyOf(this.#randomValue);
  }
}
