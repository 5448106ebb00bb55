import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { SecureContextOptions, TLSSocket } from "node:tls";
import { invalid } from "../../common/errors.ts";
import { systemClock } from "../../common/system-ports.ts";
import { isPipe, readTextFile } from "../../common/system-text-file.ts";
import {
  chainOf,
  expired,
  expiredAmong,
  expiryOf,
  intermediatesOf,
  MAX_CHAIN,
  nameOf,
  wordsOf,
} from "./certificates.ts";

/** Paths of PEM files. They are read again for new connections, so they can be replaced. */
export interface TlsFiles {
  /** The authorities whose certificates are accepted. */
  readonly ca: string;
  /** The certificate of this process. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** The contents of the files when they were last read and found valid. */
interface Loaded {
  readonly texts: Texts;
  readonly options: SecureContextOptions;
  readonly authorities: readonly X509Certificate[];
  readonly certificate: X509Certificate | undefined;
}

/** A party whose certificate was accepted, for as long as its connection is open. */
interface Accepted {
  readonly certificate: X509Certificate;
  /** The certificates that the party presented above its own. */
  readonly between: readonly X509Certificate[];
  /** The authorities against which it was last checked. The handshake may have used older ones. */
  trustedBy: Loaded | undefined;
  /** The intermediate authorities between the certificate and `trustedBy`. */
  intermediates: readonly X509Certificate[];
}

/**
 * The certificate of this process, and the authorities that it trusts. An open connection ends when
 * the other party's certificate stops being acceptable.
 */
export class TlsCredentials {
  readonly files: TlsFiles;
  readonly #owner: string | undefined;
  /** The serial numbers of revoked certificates. */
  revoked: ReadonlySet<string> = new Set();
  #loaded: Loaded;
  readonly #open = new Map<Socket, Accepted>();

  private constructor(files: TlsFiles, owner: string | undefined, loaded: Loaded) {
    this.files = files;
    this.#owner = owner;
    this.#loaded = loaded;
  }

  /**
   * @param owner the name that this process's certificate must have, such as `balsa:node:n1`
   * @throws LogError INVALID_ARGUMENT naming the file and what is wrong with it
   */
  static async load(files: TlsFiles, owner?: string): Promise<TlsCredentials> {
    return new TlsCredentials(files, owner, loadedFrom(files, await readAll(files), owner));
  }

  /** The options for `node:tls`. This is a new object after each change of the files. */
  get options(): SecureContextOptions {
    return this.#loaded.options;
  }

  /** The certificate of this process. */
  get certificate(): X509Certificate | undefined {
    return this.#loaded.certificate;
  }

  get authorities(): readonly X509Certificate[] {
    return this.#loaded.authorities;
  }

  /**
   * Reads the files again; resolves with whether they changed.
   * @throws LogError as {@link load}; the earlier content stays in use
   */
  async refresh(): Promise<boolean> {
    const texts = await readAll(this.files, this.#loaded.texts);
    if (texts.every((text, at) => text === this.#loaded.texts[at])) return false;
    this.#loaded = loadedFrom(this.files, texts, this.#owner);
    return true;
  }

  /** Returns why a correctly signed certificate is refused, or undefined if it is acceptable. */
  #faultOf(accepted: Accepted): string | undefined {
    const { certificate, between } = accepted;
    if (expiryOf(certificate) < systemClock.wallMs()) return expired(certificate);
    if (this.revoked.has(certificate.serialNumber)) return "its certificate was revoked";
    if (accepted.trustedBy !== this.#loaded) {
      const found = intermediatesOf(certificate, this.#loaded.authorities, between);
      if (found === undefined)
        return "its certificate is from an authority that is not trusted any more";
      accepted.trustedBy = this.#loaded;
      accepted.intermediates = found;
    }
    if (accepted.intermediates.some(({ serialNumber }) => this.revoked.has(serialNumber)))
      return "its certificate is from an intermediate authority that was revoked";
    return expiredAmong(accepted.intermediates);
  }

  /** Ends connections whose certificates have expired, were revoked, or lost their authority. */
  endInvalid(): void {
    for (const [socket, accepted] of this.#open)
      if (this.#faultOf(accepted) !== undefined) socket.destroy();
  }

  /**
   * Checks and remembers the other party's certificate. Returns it, or the reason for refusing it.
   */
  judge(socket: TLSSocket): X509Certificate | string {
    const [certificate, ...between] = chainOf(socket);
    if (certificate === undefined) return "it has no certificate";
    if (!socket.authorized) return wordsOf(String(socket.authorizationError), certificate);
    const accepted = { certificate, between, trustedBy: undefined, intermediates: [] };
    const fault = this.#faultOf(accepted);
    if (fault !== undefined) return fault;
    this.#open.set(socket, accepted);
    socket.once("close", () => this.#open.delete(socket));
    return certificate;
  }
}

type Texts = readonly (string | undefined)[];

/** Reads the files. A pipe cannot be read twice, so it keeps its `earlier` content. */
function readAll({ ca, cert, key }: TlsFiles, earlier?: Texts): Promise<Texts> {
  return Promise.all(
    [ca, cert, key].map(async (path, at) => {
      if (!path) return undefined;
      if (earlier !== undefined && (await isPipe(path))) return earlier[at];
      return readTextFile(path, { hint: MAKE });
    }),
  );
}

const MAKE = "`balsa certs create` makes certificates";
const RENEW = "`balsa certs renew` makes a new one";

/** Checks all that can be checked without the other party. @throws LogError INVALID_ARGUMENT */
function loadedFrom(files: TlsFiles, texts: Texts, owner: string | undefined): Loaded {
  const [ca = "", cert, key] = texts;
  const authorities = certificatesIn(files.ca, ca);
  if (files.cert === undefined || files.key === undefined)
    return { texts, options: { ca }, authorities, certificate: undefined };
  const [certificate, ...between] = certificatesIn(files.cert, cert ?? "");
  if (certificate === undefined) throw invalid(`${files.cert}: is empty`, MAKE);
  if (!certificate.checkPrivateKey(privateKeyIn(files.key, key ?? "")))
    throw invalid(`${files.key} does not belong to ${files.cert}`, "replace both files together");
  if (expiryOf(certificate) < systemClock.wallMs())
    throw invalid(`${files.cert}: ${expired(certificate)}`, RENEW);
  const intermediates = intermediatesOf(certificate, authorities, between.slice(0, MAX_CHAIN));
  if (intermediates === undefined)
    throw invalid(
      `${files.cert}: no authority in ${files.ca} has signed it`,
      `${MAKE}; intermediate certificates belong in ${files.cert}, after the first one`,
    );
  const fault = expiredAmong(intermediates);
  if (fault !== undefined)
    throw invalid(`${files.cert}: ${fault}`, "get a new chain from its issuer");
  const name = nameOf(certificate.subjectAltName);
  if (owner !== undefined && name !== owner)
    throw invalid(`${files.cert}: is for ${name}, not for ${owner}`, "is it another node's file?");
  return { texts, options: { ca, cert, key }, authorities, certificate };
}

function certificatesIn(path: string, text: string): readonly X509Certificate[] {
  const found = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  try {
    if (found.length > 0) return found.map((pem) => new X509Certificate(pem));
  } catch {
    // The error is thrown below.
  }
  throw invalid(`${path}: has no valid certificate in PEM format`, MAKE);
}

function privateKeyIn(path: string, text: string) {
  try {
    return createPrivateKey(text);
  } catch {
    throw invalid(`${path}: is not a private key in PEM format without a password`, MAKE);
  }
}
