// This replaces Node's crypto in the browser. The storage needs only a synchronous SHA-256.
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

const encoder = new TextEncoder();

export class Hash {
  readonly #state;

  constructor(state = sha256.create()) {
    this.#state = state;
  }

  update(bytes: Uint8Array | string): this {
    this.#state.update(typeof bytes === "string" ? encoder.encode(bytes) : bytes);
    return this;
  }

  copy(): Hash {
    return new Hash(this.#state.clone());
  }

  digest(): Buffer;
  digest(encoding: "hex"): string;
  digest(encoding?: "hex"): Buffer | string {
    const bytes = this.#state.digest();
    if (encoding === "hex") return bytesToHex(bytes);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }
}

export function createHash(_algorithm: "sha256"): Hash {
  return new Hash();
}
