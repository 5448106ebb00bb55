import { createPrivateKey, constants, X509Certificate } from "node:crypto";
import { isIP, type Socket } from "node:net";
import {
  checkServerIdentity,
  connect,
  createServer,
  type DetailedPeerCertificate,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
} from "node:tls";
import { hostOf } from "../common/address.ts";
import { LogError, NO_TLS } from "../common/errors.ts";
import { systemClock } from "../common/system-ports.ts";
import { isPipe, readTextFile } from "../common/system-text-file.ts";

/** Paths of PEM files. They are read again for new connections, so they can be replaced. */
export interface TlsFiles {
  /** The authorities whose certificates are accepted. */
  readonly ca: string;
  /** The own certificate. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/** Whom a certificate is for: `balsa:node:n1` or `balsa:client:alice` among its names. */
export interface CertificateName {
  readonly kind: "node" | "client";
  readonly name: string;
}

/** One entry of the names as Node lists them: it quotes a value that has a comma or a quote. */
const ALTERNATIVE_NAME = /([^:]+):("(?:[^"\\]|\\.)*"|[^",]*)(?:, |$)/gy;
const BALSA_NAME = /^balsa:(node|client):([A-Za-z0-9][A-Za-z0-9._-]{0,63})$/;

/** The name in `subjectAltName`; undefined when there is none, or more than one. */
export function certificateName(subjectAltName = ""): CertificateName | undefined {
  const found = [...subjectAltName.matchAll(ALTERNATIVE_NAME)].flatMap(([, type, value = ""]) => {
    const [, kind, name] = (type === "URI" && BALSA_NAME.exec(value)) || [];
    return name === undefined ? [] : [{ kind: kind as CertificateName["kind"], name }];
  });
  return found.length === 1 ? found[0] : undefined;
}

/** `balsa:node:n1`, for a message. */
function nameOf(subjectAltName: string | undefined): string {
  const found = certificateName(subjectAltName);
  return found === undefined ? "no node or client" : `balsa:${found.kind}:${found.name}`;
}

export function expiryOf({ validTo }: { readonly validTo: string }): number {
  return Date.parse(validTo);
}

/** What the files contained when they were last read and found in order. */
interface Loaded {
  readonly texts: Texts;
  readonly options: SecureContextOptions;
  readonly authorities: readonly X509Certificate[];
  readonly certificate: X509Certificate | undefined;
}

/** A party whose certificate was accepted, for as long as its connection is open. */
interface Accepted {
  readonly certificate: X509Certificate;
  /** The certificates that it showed above its own. */
  readonly between: readonly X509Certificate[];
  /** With which authorities it was last compared; the handshake may have used older ones. */
  trustedBy: Loaded | undefined;
  /** The intermediate authorities through which these trust it. */
  intermediates: readonly X509Certificate[];
}

/**
 * The certificate of this process, and the authorities that it trusts. Connections that are open
 * end when the other party's certificate is accepted no more.
 */
export class TlsCredentials {
  readonly files: TlsFiles;
  readonly #owner: string | undefined;
  /** Serial numbers of certificates that count no more. */
  revoked: ReadonlySet<string> = new Set();
  #loaded: Loaded;
  readonly #open = new Map<Socket, Accepted>();

  private constructor(files: TlsFiles, owner: string | undefined, loaded: Loaded) {
    this.files = files;
    this.#owner = owner;
    this.#loaded = loaded;
  }

  /**
   * `owner`: the name that the own certificate must have, such as `balsa:node:n1`.
   * @throws LogError INVALID_ARGUMENT naming the file and what is wrong with it
   */
  static async load(files: TlsFiles, owner?: string): Promise<TlsCredentials> {
    return new TlsCredentials(files, owner, loadedFrom(files, await readAll(files), owner));
  }

  /** For `node:tls`; another object after each change. */
  get options(): SecureContextOptions {
    return this.#loaded.options;
  }

  /** The own certificate. */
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

  /** Why a certificate that was signed correctly counts for nothing; undefined: it counts. */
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

  /** Notes the other party of a new connection. Returns its certificate, or why that is refused. */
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

/** The most certificates of one party that count, its own included. */
const MAX_CHAIN = 10;

/**
 * The certificate of the other party and those above it, as far as they are known. It is read
 * without `getPeerX509Certificate()`, which on Node 20 and 22 takes the chain off the socket.
 */
function chainOf(socket: TLSSocket): readonly X509Certificate[] {
  const found: X509Certificate[] = [];
  // It is empty without a certificate, and null once the socket is closed.
  let next: Partial<DetailedPeerCertificate> | null | undefined = socket.getPeerCertificate(true);
  while (next?.raw !== undefined && found.length < MAX_CHAIN) {
    found.push(new X509Certificate(next.raw));
    // A root is its own issuer.
    next = next.issuerCertificate === next ? undefined : next.issuerCertificate;
  }
  return found;
}

type Texts = readonly (string | undefined)[];

/** A pipe keeps its `earlier` content. */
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

function wrong(message: string, hint: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}

/** Checks all that can be checked without the other party. @throws LogError INVALID_ARGUMENT */
function loadedFrom(files: TlsFiles, texts: Texts, owner: string | undefined): Loaded {
  const [ca = "", cert, key] = texts;
  const authorities = certificatesIn(files.ca, ca);
  if (files.cert === undefined || files.key === undefined)
    return { texts, options: { ca }, authorities, certificate: undefined };
  const [certificate, ...between] = certificatesIn(files.cert, cert ?? "");
  if (certificate === undefined) throw wrong(`${files.cert}: is empty`, MAKE);
  if (!certificate.checkPrivateKey(privateKeyIn(files.key, key ?? "")))
    throw wrong(`${files.key} does not belong to ${files.cert}`, "replace both files together");
  if (expiryOf(certificate) < systemClock.wallMs())
    throw wrong(`${files.cert}: ${expired(certificate)}`, RENEW);
  const intermediates = intermediatesOf(certificate, authorities, between.slice(0, MAX_CHAIN));
  if (intermediates === undefined)
    throw wrong(
      `${files.cert}: no authority in ${files.ca} has signed it`,
      `${MAKE}; intermediate certificates belong into ${files.cert}, after the own one`,
    );
  const fault = expiredAmong(intermediates);
  if (fault !== undefined)
    throw wrong(`${files.cert}: ${fault}`, "get a new chain from its issuer");
  const name = nameOf(certificate.subjectAltName);
  if (owner !== undefined && name !== owner)
    throw wrong(`${files.cert}: is for ${name}, not for ${owner}`, "is it another node's file?");
  return { texts, options: { ca, cert, key }, authorities, certificate };
}

function certificatesIn(path: string, text: string): readonly X509Certificate[] {
  const found = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  try {
    if (found.length > 0) return found.map((pem) => new X509Certificate(pem));
  } catch {
    // The next line says it.
  }
  throw wrong(`${path}: has no valid certificate in PEM format`, MAKE);
}

function privateKeyIn(path: string, text: string) {
  try {
    return createPrivateKey(text);
  } catch {
    throw wrong(`${path}: is no private key in PEM format without a password`, MAKE);
  }
}

/**
 * The intermediate authorities on a path of signatures from the certificate to one of
 * `authorities`; undefined if there is no such path. Like OpenSSL, it tries `authorities` before
 * what the party `showed`, and newer certificates before older ones.
 */
function intermediatesOf(
  certificate: X509Certificate,
  authorities: readonly X509Certificate[],
  showed: readonly X509Certificate[],
): readonly X509Certificate[] | undefined {
  const newestFirst = (a: X509Certificate, b: X509Certificate) => expiryOf(b) - expiryOf(a);
  const untried = new Set([...authorities.toSorted(newestFirst), ...showed.filter(({ ca }) => ca)]);
  const above = (one: X509Certificate): readonly X509Certificate[] | undefined => {
    for (const issuer of untried) {
      if (!one.checkIssued(issuer) || !one.verify(issuer.publicKey)) continue;
      untried.delete(issuer);
      const isTrusted = authorities.includes(issuer);
      if (isTrusted && issuer.checkIssued(issuer)) return [];
      const rest = above(issuer) ?? (isTrusted ? [] : undefined);
      if (rest !== undefined) return [issuer, ...rest];
    }
    return undefined;
  };
  return above(certificate);
}

function expiredAmong(intermediates: readonly X509Certificate[]): string | undefined {
  const found = intermediates.find((one) => expiryOf(one) < systemClock.wallMs());
  return found && `its intermediate authority expired on ${dayOf(expiryOf(found))}`;
}

function expired({ validTo }: { readonly validTo: string }): string {
  return `its certificate expired on ${dayOf(Date.parse(validTo))}`;
}

/** `2027-01-31`. */
export function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 10);
}

/** OpenSSL's verdict on a certificate, in words. */
function wordsOf(code: string, certificate: { readonly validTo: string } | undefined): string {
  switch (code) {
    case "CERT_HAS_EXPIRED":
      if (certificate === undefined) return "its certificate has expired";
      if (expiryOf(certificate) < systemClock.wallMs()) return expired(certificate);
      return "an authority above its certificate has expired";
    case "CERT_NOT_YET_VALID":
      return "its certificate is not valid yet: are the clocks right?";
    case "INVALID_PURPOSE":
      return "its certificate is for another purpose";
    default:
      return "its certificate is from another authority";
  }
}

/** Who is at the other end of a connection with TLS. */
export interface Caller {
  /** The name in its certificate, if that is valid. */
  readonly name: CertificateName | undefined;
  /** Why it has no name. */
  readonly fault: string;
}

interface TlsServerOptions {
  readonly credentials: TlsCredentials;
  /** The protocol that clients must offer. */
  readonly protocol: "h2" | "http/1.1";
  /** How long a handshake may take. */
  readonly timeoutMs: number;
}

/**
 * Opens TLS 1.3 on accepted sockets. A client may have a certificate. Sessions cannot be resumed:
 * every connection shows its certificate again.
 */
export class TlsServer {
  readonly #options: TlsServerOptions;
  readonly #waiting = new Map<string, (socket: TLSSocket, caller: Caller) => void>();
  #server: Server | undefined;
  #serverOptions: SecureContextOptions | undefined;

  constructor(options: TlsServerOptions) {
    this.#options = options;
  }

  /** Calls `serve` when the handshake is done; a socket without one is closed. */
  accept(socket: Socket, serve: (socket: TLSSocket, caller: Caller) => void): void {
    const key = endsOf(socket);
    this.#waiting.set(key, serve);
    socket.once("close", () => {
      if (this.#waiting.get(key) === serve) this.#waiting.delete(key);
    });
    this.#current().emit("connection", socket);
  }

  /** A server with the newest certificates. It never listens: it only does the handshakes. */
  #current(): Server {
    const { credentials, protocol, timeoutMs } = this.#options;
    const { options } = credentials;
    if (this.#server !== undefined && this.#serverOptions === options) return this.#server;
    this.#serverOptions = options;
    this.#server = createServer({
      ...options,
      minVersion: "TLSv1.3",
      ALPNProtocols: [protocol],
      // A browser asks its user only if it has one of this authority.
      requestCert: true,
      // Its certificate is judged below, so that the reason is known.
      rejectUnauthorized: false,
      handshakeTimeout: timeoutMs,
      secureOptions: constants.SSL_OP_NO_TICKET,
    });
    this.#server.on("secureConnection", (socket) => this.#secured(socket));
    // After a timeout the socket would stay open.
    this.#server.on("tlsClientError", (_reason, socket) => socket.destroy());
    return this.#server;
  }

  #secured(socket: TLSSocket): void {
    const { credentials, protocol } = this.#options;
    const serve = this.#waiting.get(endsOf(socket));
    const offered = socket.alpnProtocol === protocol || protocol === "http/1.1";
    if (serve === undefined || !offered) return void socket.destroy();
    socket.on("error", () => undefined);
    const judged = credentials.judge(socket);
    if (typeof judged === "string") return serve(socket, { name: undefined, fault: judged });
    const name = certificateName(judged.subjectAltName);
    serve(socket, { name, fault: "its certificate has no name such as balsa:client:alice" });
  }
}

/** Both addresses of a connection, which no other has at the same time. */
function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return [remoteAddress, remotePort, localAddress, localPort].join(" ");
}

/** Whom a server must be: a host, a node, or any node. */
export type ExpectedServer =
  | { readonly address: string }
  | { readonly address: string; readonly node: string | undefined };

/** Opens TLS on a connected socket. @throws Error with the address and the reason, in words */
export function secure(
  socket: Socket,
  credentials: TlsCredentials,
  expected: ExpectedServer,
): Promise<TLSSocket> {
  const { address } = expected;
  const host = hostOf(address);
  return new Promise((resolve, reject) => {
    const fail = (reason: string | undefined) => {
      secured.destroy();
      const why = reason === undefined ? " closed the connection" : `: ${NO_TLS}: ${reason}`;
      reject(new Error(`${address}${why}`));
    };
    const secured = connect({
      ...credentials.options,
      socket,
      host,
      servername: isIP(host) > 0 ? "" : host,
      ALPNProtocols: ["h2"],
      minVersion: "TLSv1.3",
      checkServerIdentity: (name, certificate) => {
        if (!("node" in expected)) return checkServerIdentity(name, certificate);
        const found = certificateName(certificate.subjectaltname);
        const { node } = expected;
        if (found?.kind === "node" && (node ?? found.name) === found.name) return undefined;
        const named = nameOf(certificate.subjectaltname);
        const wanted = node === undefined ? "a node" : `balsa:node:${node}`;
        return new Error(`its certificate is for ${named}, not for ${wanted}`);
      },
    });
    secured.once("secureConnect", () => {
      const judged = credentials.judge(secured);
      if (typeof judged === "string") fail(judged);
      else resolve(secured);
    });
    secured.on("error", (error: NodeJS.ErrnoException) =>
      fail(handshakeFault(error, credentials.files.ca)),
    );
    secured.once("close", () => fail(undefined));
  });
}

/** The reason in words; undefined when the server only closed the connection. */
function handshakeFault(
  { code = "", message }: NodeJS.ErrnoException,
  ca: string,
): string | undefined {
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return message.replace(/^.*altnames: /, "its certificate is for other names: ");
  if (/^ERR_SSL_(WRONG_VERSION|PACKET|HTTP)/.test(code)) return "it does not use TLS";
  if (code === "ECONNRESET") return undefined;
  if (code.includes("NO_APPLICATION_PROTOCOL")) return "it speaks no gRPC: is this the right port?";
  if (code.includes("ALERT")) return "it refuses this certificate";
  if (/ISSUER|SELF_SIGNED|VERIFY_LEAF/.test(code))
    return `its certificate is from an authority that ${ca} does not have`;
  return code.startsWith("CERT_") || code === "INVALID_PURPOSE"
    ? wordsOf(code, undefined)
    : message;
}
