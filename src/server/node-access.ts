import { createHash, type X509Certificate } from "node:crypto";
import { stat } from "node:fs/promises";
import type { SecureContextOptions } from "node:tls";
import { LogError, withoutHint } from "../common/errors.ts";
import { backgroundScheduler, systemClock } from "../common/system-platform.ts";
import { isPipe, readTextFile } from "../common/system-text-file.ts";
import type { AccessRules } from "../node/config/access-file.ts";
import type { NodeConfig } from "../node/config/config.ts";
import type { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import { type Problem, problemsOf } from "../common/problems.ts";
import { AccessControl } from "../service/access.ts";
import type { GrpcPort } from "../wire/grpc/grpc-port.ts";
import { TlsCredentials } from "../wire/tls/tls.ts";
import { dayOf, expiryOf } from "../wire/tls/certificates.ts";
import { limitedWarnings } from "./limited-warnings.ts";
import type { NodeLogger } from "./node-logger.ts";

/** How often the files and open calls are checked again. */
const REFRESH_MS = 1000;
const WARNINGS_PER_MINUTE = 10;
const DAY_MS = 86_400_000;
const WARN_DAYS = 30;
/** Files with a problem are read again after this many checks, because time alone may cure it. */
const RETRY_CHECKS = 5;

/** A certificate on the node's own chain. */
interface Expiry {
  readonly of: "node" | "intermediate" | "authority";
  readonly certificate: X509Certificate;
  /** How long before its end the warnings begin. */
  readonly warnMs: number;
}

/**
 * Holds a running node's certificates and its callers' rights, and reloads them when files change.
 */
export class NodeAccess {
  /** Logs why a connection between nodes failed. */
  readonly warn: (message: string) => void;
  readonly tls: TlsCredentials | undefined;
  readonly access: AccessControl;
  readonly #config: NodeConfig;
  readonly #logger: NodeLogger;
  /** What was wrong with the files when they were last read. */
  problems: readonly Problem[] = [];
  /** The latest content of the access file that had no mistake. */
  #validRules: AccessRules | undefined;
  /** The version of the files at the last check, and when they were last read. */
  #version = "";
  #versionRead = "";
  /** The certificates with which this node last connected to the others. */
  #connectedWith: SecureContextOptions | undefined;
  #hadPeers = false;
  #checksUntilRetry = Number.POSITIVE_INFINITY;
  #warnedSerial: string | undefined;
  #warnedMs = Number.NEGATIVE_INFINITY;

  private constructor(config: NodeConfig, logger: NodeLogger, tls: TlsCredentials | undefined) {
    this.#config = config;
    this.#logger = logger;
    this.warn = limitedWarnings(logger, WARNINGS_PER_MINUTE);
    this.tls = tls;
    this.#connectedWith = tls?.options;
    this.access = new AccessControl(undefined, {
      clock: systemClock,
      log: (action) => {
        const { identity, address, call, logId, result } = action;
        const what = logId === undefined ? call : `${call} in log ${logId}`;
        logger.say(`${identity} at ${address}: ${what}, ${result}`, action);
      },
    });
  }

  /** @throws LogError INVALID_ARGUMENT naming the file and the mistake in it */
  static async open(config: NodeConfig, logger: NodeLogger): Promise<NodeAccess> {
    const owner = `balsa:node:${config.node.nodeId}`;
    const tls = config.tls && (await TlsCredentials.load(config.tls, owner));
    const made = new NodeAccess(config, logger, tls);
    await made.#readRules();
    made.#warnOfExpiry();
    made.#warnOfRevokedIssuer();
    return made;
  }

  addMetrics(metrics: NodeMetrics): void {
    metrics.gauge(
      "balsa_certificate_expiry_seconds",
      "Seconds until this node's certificate expires, and until the authorities above it do.",
      () =>
        this.#expiries().map(({ of, certificate }) => ({
          labels: { of },
          value: (expiryOf(certificate) - systemClock.wallMs()) / 1000,
        })),
    );

    metrics.gauge(
      "balsa_certificate_warning_seconds",
      "How long before that expiry the warnings begin.",
      () => this.#expiries().map(({ of, warnMs }) => ({ labels: { of }, value: warnMs / 1000 })),
    );

    metrics.gauge(
      "balsa_file_hash",
      "Hash of the access rules and of the authorities in force, or 0; equal on all nodes.",
      () => {
        const { rules } = this.access;
        const authorities = this.tls?.authorities.map(({ fingerprint256 }) => fingerprint256);
        return [
          { labels: { file: "access" }, value: hashOf(rules && linesOf(rules)) },
          { labels: { file: "authorities" }, value: hashOf(authorities) },
        ];
      },
    );
  }

  /**
   * Watches the files, and ends the calls and connections that they do not allow any more. After a
   * change, `renewConnections` reconnects to the other nodes. A connection keeps the certificates
   * of its handshake, so all old ones would otherwise end at once when their authority is removed.
   */
  watch(
    ports: readonly Pick<GrpcPort, "endRefused">[],
    transport: { renewConnections(): Promise<void> } | undefined,
    node: { readonly hasPeers: boolean },
  ): () => void {
    const renewConnections = async () => transport?.renewConnections();

    let reading = false;
    const check = () => {
      cancel = backgroundScheduler.after(REFRESH_MS, check);
      this.tls?.endInvalid();
      for (const port of ports) port.endRefused();
      this.#warnOfExpiry();

      // A disk that hangs must not keep expired certificates alive.
      if (reading) return;
      reading = true;
      void this.#readFiles(renewConnections, node.hasPeers).finally(() => (reading = false));
    };

    let cancel = backgroundScheduler.after(REFRESH_MS, check);
    return () => cancel();
  }

  /** Reloads the files if they have changed. It never rejects. */
  async #readFiles(renewConnections: () => Promise<void>, hasPeers: boolean): Promise<void> {
    // While a file is being written it may be empty, which would take all rights away, and files
    // that are being replaced do not fit together. So they must be the same at two checks.
    const before = this.#version;
    this.#version = await this.#versionOfFiles();
    if (this.#version !== before) return;
    const isKnown = this.#version === this.#versionRead && hasPeers === this.#hadPeers;
    if (isKnown && --this.#checksUntilRetry > 0) return;

    if (this.tls !== undefined) this.tls.roles = hasPeers ? ["server", "client"] : ["server"];
    const [refused, accessFile] = await Promise.all([
      problemOf(async () => {
        await this.tls?.refresh();
        // A call to another node may have loaded the new files first.
        if (this.tls?.options === this.#connectedWith) return undefined;
        this.#connectedWith = this.tls?.options;
        this.#logger.say("uses the new certificate files");
        await renewConnections();
        return undefined;
      }),
      problemOf(() => this.#readRules()),
    ]);

    // A kept connection must not make one more request with a certificate that is now refused.
    this.tls?.endInvalid();

    // Other nodes check the files as this one does. The clients of a single node may not.
    const certificateFiles = refused ?? (hasPeers ? await this.tls?.fault() : undefined);
    const problems = problemsOf({ certificateFiles, accessFile });
    for (const { what } of problems) {
      if (!this.problems.some((known) => known.what === what)) this.#logger.warn(what);
    }

    this.problems = problems;
    this.#versionRead = this.#version;
    this.#hadPeers = hasPeers;
    this.#checksUntilRetry = problems.length > 0 ? RETRY_CHECKS : Number.POSITIVE_INFINITY;
    this.#warnOfRevokedIssuer();
  }

  /** Returns a text that changes whenever a file, its owner or its permissions change. */
  async #versionOfFiles(): Promise<string> {
    const { tls, accessFile } = this.#config;
    const paths = [tls?.ca, tls?.cert, tls?.key, accessFile].filter((path) => path !== undefined);
    const found = paths.map(async (path) => {
      const stats = await stat(path, { bigint: true }).catch(() => undefined);
      return `${stats?.ino} ${stats?.size} ${stats?.ctimeNs}`;
    });
    return (await Promise.all(found)).join();
  }

  /**
   * Resolves with the problem if the file has a mistake, and still withdraws what it can.
   * @throws LogError INVALID_ARGUMENT if the rules stay as they are
   */
  async #readRules(): Promise<string | undefined> {
    const { accessFile } = this.#config;
    const valid = this.#validRules;
    if (accessFile === undefined) return undefined;
    // A pipe that is read again looks like an empty file, which revokes nothing and allows nothing.
    if (valid !== undefined && (await isPipe(accessFile))) return undefined;

    // The parser's schema library is loaded only if the node has an access file.
    const { parseAccess } = await import("../node/config/access-file.ts");
    const { withWithdrawals } = await import("../node/config/access-withdrawals.ts");
    const text = await readTextFile(accessFile);
    // The file may have changed while it was read. A later check then reads it again.
    if (valid !== undefined && (await this.#versionOfFiles()) !== this.#version) return undefined;

    try {
      this.#validRules = parseAccess(accessFile, text);
      this.#enforce(this.#validRules);
      return undefined;
    } catch (thrown) {
      const rules = valid && withWithdrawals(valid, text);
      if (rules === undefined) throw thrown;
      this.#enforce(rules);
      const mistake = withoutHint(LogError.from(thrown));
      return `${mistake}; until that is corrected, the file can only withdraw rights`;
    }
  }

  #enforce(rules: AccessRules): void {
    this.access.rules = rules;
    if (this.tls !== undefined) this.tls.revoked = rules.revoked;
  }

  /** Warns once that an intermediate above this node is revoked, which may be a mistake. */
  #warnOfRevokedIssuer(): void {
    const { tls } = this;
    const issuer = tls?.issuers?.intermediates.find((one) => tls.revoked.has(one.serialNumber));
    if (issuer !== undefined && issuer.serialNumber !== this.#warnedSerial) {
      this.#logger.warn(
        `revoked serial ${issuer.serialNumber} is that of ${subjectOf(issuer)} above this node, ` +
          "so all certificates below it are refused; to revoke only a client with that number, " +
          `write leaf:${issuer.serialNumber} in the access file`,
      );
    }
    this.#warnedSerial = issuer?.serialNumber;
  }

  #expiries(): readonly Expiry[] {
    const { certificate, issuers } = this.tls ?? {};
    if (certificate === undefined || issuers === undefined) return [];
    const warnMs = WARN_DAYS * DAY_MS;
    // Tools renew short-lived certificates by themselves, often when a third of the life is left.
    const lifeMs = expiryOf(certificate) - Date.parse(certificate.validFrom);
    const found: Expiry[] = [{ of: "node", certificate, warnMs: Math.min(warnMs, lifeMs / 4) }];
    const [first] = issuers.intermediates.toSorted((a, b) => expiryOf(a) - expiryOf(b));
    if (first !== undefined) found.push({ of: "intermediate", certificate: first, warnMs });
    const root = issuers.root ?? issuers.intermediates.at(-1);
    if (root !== undefined) found.push({ of: "authority", certificate: root, warnMs });
    return found;
  }

  /** Warns of certificates that expire soon, at most once a day. */
  #warnOfExpiry(): void {
    const nowMs = systemClock.wallMs();
    if (nowMs - this.#warnedMs < DAY_MS) return;

    const { ca, cert } = this.#config.tls ?? {};
    for (const { certificate, of, warnMs } of this.#expiries()) {
      if (expiryOf(certificate) - nowMs >= warnMs) continue;
      this.#warnedMs = nowMs;
      const [file, fix] = {
        node: [cert, "`balsa certs renew`"],
        intermediate: [
          `${subjectOf(certificate)} above ${cert}`,
          "get a new chain from its issuer",
        ],
        authority: [ca, "`balsa certs renew --help` has the steps"],
      }[of];
      this.#logger.warn(`${file} expires on ${dayOf(expiryOf(certificate))}: ${fix}`);
    }
  }
}

function subjectOf({ subject }: X509Certificate): string {
  return `the intermediate authority "${subject}"`.replaceAll("\n", ", ");
}

async function problemOf(read: () => Promise<string | undefined>): Promise<string | undefined> {
  try {
    return await read();
  } catch (thrown) {
    return `${withoutHint(LogError.from(thrown))}; the earlier content stays in force`;
  }
}

/**
 * Returns the rules in a form that does not depend on the comments and the layout of their file.
 */
function linesOf({ anonymous, clients, revoked, tokens }: AccessRules): readonly string[] {
  const line = (who: string, rights: readonly string[]) => `${who}: ${rights.toSorted().join()}`;
  return [
    line("anonymous", anonymous),
    line("revoked", [...revoked]),
    ...[...clients].map(([name, rights]) => line(`client ${name}`, rights)),
    ...tokens.map(({ expiresMs, hash, rights }) =>
      line(`token ${hash.toString("hex")} ${expiresMs}`, rights),
    ),
  ];
}

/**
 * Hashes the lines regardless of their order. The hash is short, because the metrics are public.
 */
function hashOf(lines: readonly string[] | undefined): number {
  if (lines === undefined) return 0;
  const text = [...new Set(lines)].sort().join("\n");
  return createHash("sha256").update(text).digest().readUInt32BE() + 1;
}
