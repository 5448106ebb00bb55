import "reflect-metadata";
import { KeyObject, webcrypto } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as x509 from "@peculiar/x509";
import { Authority, type Subject, type Validity, validFor } from "../../src/cli/authority.ts";
import { TlsCredentials, type TlsFiles } from "../../src/wire/tls/tls.ts";

const HOUR_MS = 3_600_000;

/** Returns a validity period that ended an hour ago. */
export function expired(): Validity {
  return { from: new Date(Date.now() - 2 * HOUR_MS), to: new Date(Date.now() - HOUR_MS) };
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** Creates an authority that may sign other authorities. Without `issuer` it is a root. */
export async function chainAuthority(
  name: string,
  { from, to }: Validity,
  issuer?: { readonly name: string; readonly key: webcrypto.CryptoKey },
) {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);

  const made = await x509.X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: `CN=${issuer?.name ?? name}`,
    publicKey: keys.publicKey,
    signingKey: issuer?.key ?? keys.privateKey,
    signingAlgorithm: ALGORITHM,
    notBefore: from,
    notAfter: to,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });

  const pem = `${made.toString("pem")}\n`;
  const key = String(KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }));
  const signer = await Authority.read({ certificate: pem, key });
  return { name, key: keys.privateKey, pem, signer };
}

/** A certificate authority, with the files of the certificates that it has signed. */
export class TestAuthority implements Disposable {
  readonly directory: string;
  readonly #authority: Authority;

  private constructor(authority: Authority, directory: string) {
    this.#authority = authority;
    this.directory = directory;
    writeFileSync(this.ca, authority.pem.certificate);
  }

  static async create(
    directory = mkdtempSync(join(tmpdir(), "balsa-certs-")),
  ): Promise<TestAuthority> {
    mkdirSync(directory, { recursive: true });
    return new TestAuthority(await Authority.create("test", validFor(365)), directory);
  }

  get ca(): string {
    return join(this.directory, "ca.crt");
  }

  /** Writes a certificate and its key for `name`, such as `balsa:node:n1`. */
  async files(name: string, { hosts = ["localhost", "127.0.0.1"], validity = validFor(1) } = {}) {
    const subject: Subject = { name, hosts: name.includes(":node:") ? hosts : [] };
    const { certificate, key } = await this.#authority.issue(subject, validity);
    const path = join(this.directory, name.slice(name.lastIndexOf(":") + 1));
    writeFileSync(`${path}.crt`, certificate);
    writeFileSync(`${path}.key`, key);
    return { ca: this.ca, cert: `${path}.crt`, key: `${path}.key` } satisfies TlsFiles;
  }

  async load(name: string): Promise<TlsCredentials> {
    return TlsCredentials.load(await this.files(name));
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
