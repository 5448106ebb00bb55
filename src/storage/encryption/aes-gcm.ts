import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import { type CipherFunctions, PayloadCipher, TAG_BYTES } from "./payload-cipher.ts";

const ALGORITHM = "aes-256-gcm";
const OPTIONS = { authTagLength: TAG_BYTES };

/** AES-256-GCM and HKDF, from Node's own library. */
const AES_GCM: CipherFunctions = {
  derive: (key, salt, purpose, length) =>
    Buffer.from(hkdfSync("sha256", key, salt, purpose, length)),

  encrypt(into, { key, nonce, header }, plain) {
    const cipher = createCipheriv(ALGORITHM, key, nonce, OPTIONS);
    cipher.setAAD(header);
    into.set(cipher.update(plain));
    cipher.final();
    into.set(cipher.getAuthTag(), plain.length);
  },

  decrypt(encrypted, { key, nonce, header }) {
    const end = encrypted.length - TAG_BYTES;
    const cipher = createDecipheriv(ALGORITHM, key, nonce, OPTIONS);
    cipher.setAAD(header);
    cipher.setAuthTag(encrypted.subarray(end));

    const plain = cipher.update(encrypted.subarray(0, end));
    try {
      cipher.final();
      return plain;
    } catch {
      return undefined;
    }
  },
};

/** @param keys The encryption keys, with the newest one last. */
export function aesCipher(keys: readonly Uint8Array[]): PayloadCipher {
  return new PayloadCipher(keys, AES_GCM);
}
