import "reflect-metadata";
import { KeyObject, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

/** A certificate and its private key, in PEM. */
export interface IssuedCertificate {
  readonly certificate: string;
  readonly key: string;
}

/** The owner of a certificate. */
export interface Subject {
  /** The owner's name, such as `balsa:node:n1` or `balsa:client:alice`. */
  readonly name: string;
  /** Names and IP addresses under which clients reach a node. */
  readonly hosts: readonly string[];
}

/** When a certificate is valid. */
export interface Validity {
  readonly from: Date;
  readonly to: Date;
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;
/**
 * A certificate is valid from this long ago, because the clocks of other machines may be behind.
 */
const CLOCK_SKEW_MS = 3_600_000;

export function validFor(days: number): Validity {
  const now = Date.now();
  return { from: new Date(now - CLOCK_SKEW_MS), to: new Date(now + days * DAY_MS) };
}

/** Signs the certificates of one cluster. */
export class Authority {
  readonly #certificate: x509.X509Certificate;
  readonly #key: webcrypto.CryptoKey;

  private constructor(certificate: x509.X509Certificate, key: webcrypto.CryptoKey) {
    this.#certificate = certificate;
    this.#key = key;
  }

  static async create(name: string, { from, to }: Validity): Promise<Authority> {
    const keys = await newKeys();
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      name: [{ CN: [name] }],
      keys,
      signingAlgorithm: ALGORITHM,
      notBefore: from,
      notAfter: to,
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return new Authority(certificate, keys.privateKey);
  }

  /** @throws if one of the texts is not PEM, or the key is of another kind */
  static async read({ certificate, key }: IssuedCertificate): Promise<Authority> {
    const der = x509.PemConverter.decodeFirst(key);
    const imported = await webcrypto.subtle.importKey("pkcs8", der, ALGORITHM, true, ["sign"]);
    return new Authority(new x509.X509Certificate(certificate), imported);
  }

  get pem(): IssuedCertificate {
    return { certificate: pemOf(this.#certificate), key: keyPem(this.#key) };
  }

  async issue({ name, hosts }: Subject, { from, to }: Validity): Promise<IssuedCertificate> {
    const keys = await newKeys();
    const isNode = name.startsWith("balsa:node:");
    const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
    const certificate = await x509.X509CertificateGenerator.create({
      subject: [{ CN: [name] }],
      issuer: this.#certificate.subjectName,
      publicKey: keys.publicKey,
      signingKey: this.#key,
      signingAlgorithm: ALGORITHM,
      notBefore: from,
      notAfter: to,
      extensions: [
        new x509.SubjectAlternativeNameExtension([
          { type: "url", value: name },
          ...hosts.map((value) => ({ type: isIP(value) > 0 ? "ip" : "dns", value }) as const),
        ]),
        // Only a node's certificate may serve, so that a client cannot pretend to be a node.
        new x509.ExtendedKeyUsageExtension(isNode ? [serverAuth, clientAuth] : [clientAuth]),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        await x509.AuthorityKeyIdentifierExtension.create(this.#certificate),
      ],
    });
    return { certificate: pemOf(certificate), key: keyPem(keys.privateKey) };
  }
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

function pemOf(certificate: x509.X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

function keyPem(key: webcrypto.CryptoKey): string {
  return String(KeyObject.from(key).export({ type: "pkcs8", format: "pem" }));
}
