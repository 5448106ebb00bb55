import "reflect-metadata";
import { KeyObject, webcrypto } from "node:crypto";
import * as x509 from "@peculiar/x509";

const DAY_MS = 86_400_000;
const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const RSA = {
  name: "RSASSA-PKCS1-v1_5",
  modulusLength: 2048,
  publicExponent: new Uint8Array([1, 0, 1]),
  hash: "SHA-256",
};
const { cRLSign, digitalSignature, keyAgreement, keyCertSign, keyEncipherment } =
  x509.KeyUsageFlags;

/** The properties in which the certificates of different tools differ. */
export interface Shape {
  readonly issuer?: Issued;
  /** The start and the end of its life, in days from now. */
  readonly days?: readonly [number, number];
  readonly serial?: string;
  readonly purposes?: readonly ("serverAuth" | "clientAuth")[];
  readonly usages?: number;
  readonly isRsa?: boolean;
  readonly hasSubject?: boolean;
}

export interface Issued {
  readonly subject: string;
  readonly pem: string;
  readonly key: string;
  readonly keys: webcrypto.CryptoKeyPair;
}

/** The contents of `tls.ca`, `tls.cert` and `tls.key`. */
export interface Texts {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** An RSA key is slow to make, so all certificates share one. */
let rsaKeys: Promise<webcrypto.CryptoKeyPair> | undefined;

/** Makes a certificate. A name such as `balsa:node:n1` is a party's, any other an authority's. */
export async function issue(name: string, shape: Shape = {}): Promise<Issued> {
  const { issuer, days: [from, to] = [-1, 365], serial, purposes, usages, isRsa } = shape;
  const keys = await (isRsa
    ? (rsaKeys ??= webcrypto.subtle.generateKey(RSA, true, ["sign", "verify"]))
    : webcrypto.subtle.generateKey(ECDSA, true, ["sign", "verify"]));
  const signer = issuer?.keys ?? keys;
  const isParty = name.startsWith("balsa:");
  const subject = shape.hasSubject === false ? "" : `CN=${name}`;
  const extensions: x509.Extension[] = [
    new x509.BasicConstraintsExtension(!isParty, undefined, true),
    await x509.AuthorityKeyIdentifierExtension.create(signer.publicKey),
    await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
  ];
  const names = [
    { type: "url", value: name } as const,
    { type: "ip", value: "127.0.0.1" } as const,
  ];
  if (isParty) extensions.push(new x509.SubjectAlternativeNameExtension(names, subject === ""));
  if (usages !== undefined) extensions.push(new x509.KeyUsagesExtension(usages, true));
  const oids = purposes?.map((purpose) => x509.ExtendedKeyUsage[purpose]);
  if (oids !== undefined) extensions.push(new x509.ExtendedKeyUsageExtension(oids));
  const made = await x509.X509CertificateGenerator.create({
    ...(serial !== undefined && { serialNumber: serial }),
    subject,
    issuer: issuer?.subject ?? subject,
    publicKey: keys.publicKey,
    signingKey: signer.privateKey,
    signingAlgorithm: signer.privateKey.algorithm.name === "ECDSA" ? ECDSA : RSA,
    notBefore: new Date(Date.now() + from * DAY_MS),
    notAfter: new Date(Date.now() + to * DAY_MS),
    extensions,
  });
  const type = isRsa ? "pkcs1" : "sec1";
  const key = String(KeyObject.from(keys.privateKey).export({ type, format: "pem" }));
  return { subject, pem: `${made.toString("pem")}\n`, key, keys };
}

/** Each function returns the files of a party, as that tool writes them at a certain age. */
export const TOOLS: Readonly<Record<string, () => Promise<(name: string) => Promise<Texts>>>> = {
  /** A role with a life of 72 hours. Fields have no final line end, and the chain has the root. */
  async Vault() {
    const above = { usages: keyCertSign | cRLSign, isRsa: true };
    const root = await issue("root", { ...above, days: [-1, 3650] });
    const issuer = await issue("intermediate", { ...above, issuer: root, days: [-1, 1825] });
    return async (name) => {
      const { key, pem } = await issue(name, {
        issuer,
        isRsa: true,
        days: [-30_000 / DAY_MS, 3],
        usages: digitalSignature | keyAgreement | keyEncipherment,
        purposes: ["serverAuth", "clientAuth"],
      });
      const cert = [pem, issuer.pem, root.pem].map((field) => field.trim()).join("");
      return { ca: root.pem.trim(), cert, key: key.trim() };
    };
  },

  /** The default life of 90 days, at the moment of renewal. It has no subject and no purposes. */
  async "cert-manager"() {
    const usages = digitalSignature | keyEncipherment;
    const above = { usages: usages | keyCertSign };
    const root = await issue("root", { ...above, days: [-60, 3650] });
    const issuer = await issue("intermediate", { ...above, issuer: root, days: [-60, 365] });
    return async (name) => {
      const shape = { issuer, usages, isRsa: true, hasSubject: false };
      const { key, pem } = await issue(name, { ...shape, days: [-60, 30] });
      return { ca: root.pem, cert: pem + issuer.pem, key };
    };
  },

  /** Each authority counts its serial numbers from the same start. A text precedes each block. */
  async "openssl ca"() {
    const root = await issue("root", { days: [0, 7300] });
    const issuer = await issue("intermediate", { issuer: root, serial: "1000", days: [0, 3650] });
    const withText = (pem: string) => `Certificate:\n    Data:\n        Version: 3 (0x2)\n${pem}`;
    let serial = 1000;
    return async (name) => {
      const { key, pem } = await issue(name, { issuer, serial: String(serial++), days: [0, 365] });
      return { ca: withText(issuer.pem) + root.pem, cert: withText(pem), key };
    };
  },
};
