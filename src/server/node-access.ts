import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";
import { LogError, withoutHint } from "../common/errors.ts";
import { systemClock, systemScheduler } from "../common/system-ports.ts";
import { isPipe } from "../common/system-text-file.ts";
import type { AccessRules } from "../runtime/config/access-file.ts";
import type { NodeConfig } from "../runtime/config/config.ts";
import type { NodeMetrics } from "../runtime/metrics/metrics.ts";
import { type Problem, problemsOf } from "../runtime/problems.ts";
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
  /** The version of the files at the last check, and when they were last read without a problem. */
  #version = "";
  #versionInForce = "";
  #warnedMs = Number.NEGATIVE_INFINITY;

  private constructor(config: NodeConfig, logger: NodeLogger, tls: TlsCredentials | undefined) {
    this.#config = config;
    this.#logger = logger;
    this.warn = limitedWarnings(logger, WARNINGS_PER_MINUTE);
    this.tls = tls;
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
    return made;
  }

  addMetrics(metrics: NodeMetrics): void {
    metrics.gauge(
      "balsa_certificate_expiry_seconds",
      "Seconds until this node's certificate expires, and until the newest authority does.",
      () => this.#expiries().map(({ of, inMs }) => ({ labels: { of }, value: inMs / 1000 })),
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
    renewConnections: () => Promise<void>,
  ): () => void {
    let reading = false;
    const check = () => {
      cancel = systemScheduler.after(REFRESH_MS, check);
      this.tls?.endInvalid();
      for (const port of ports) port.endRefused();
      this.#warnOfExpiry();
      // A disk that hangs must not keep expired certificates alive.
      if (reading) return;
      reading = true;
      void this.#readFiles(renewConnections).finally(() => (reading = false));
    };
    let cancel = systemScheduler.after(REFRESH_MS, check);
    return () => cancel();
  }

  /** Reloads the files if they have changed. It never rejects. */
  async #readFiles(renewConnections: () => Promise<void>): Promise<void> {
    // While a file is being written it may be empty, which would take all rights away, and files
    // that are being replaced do not fit together. So they must be the same at two checks.
    const before = this.#version;
    this.#version = await this.#versionOfFiles();
    if (this.#version !== before || this.#version === this.#versionInForce) return;
    const [certificateFiles, accessFile] = await Promise.all([
      problemOf(async () => {
        if (!(await this.tls?.refresh())) return;
        this.#logger.say("uses the new certificate files");
        await renewConnections();
      }),
      problemOf(() => this.#readRules()),
    ]);
    const problems = problemsOf({ certificateFiles, accessFile });
    for (const { what } of problems)
      if (!this.problems.some((known) => known.what === what)) this.#logger.warn(what);
    this.problems = problems;
    if (problems.length === 0) this.#versionInForce = this.#version;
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

  async #readRules(): Promise<void> {
    const { accessFile } = this.#config;
    if (accessFile === undefined) return;
    // A pipe that is read again looks like an empty file, which revokes nothing and allows nothing.
    if (this.access.rules !== undefined && (await isPipe(accessFile))) return;
    // The parser's schema library is loaded only if the node has an access file.
    const { readAccessFile } = await import("../runtime/config/access-file.ts");
    const rules = await readAccessFile(accessFile);
    // The file may have changed while it was read. A later check then reads it again.
    if (this.access.rules !== undefined && (await this.#versionOfFiles()) !== this.#version) return;
    this.access.rules = rules;
    if (this.tls !== undefined) this.tls.revoked = rules.revoked;
  }

  #expiries(): readonly { readonly of: string; readonly file: string; readonly inMs: number }[] {
    const { tls } = this;
    if (tls?.certificate === undefined) return [];
    const nowMs = systemClock.wallMs();
    const authorityMs = Math.max(...tls.authorities.map(expiryOf));
    return [
      { of: "node", file: tls.files.cert ?? "", inMs: expiryOf(tls.certificate) - nowMs },
      { of: "authority", file: tls.files.ca, inMs: authorityMs - nowMs },
    ];
  }

  /** Warns of certificates that expire soon, at most once a day. */
  #warnOfExpiry(): void {
    const nowMs = systemClock.wallMs();
    if (nowMs - this.#warnedMs < DAY_MS) return;
    this.#warnedMs = nowMs;
    for (const { file, inMs, of } of this.#expiries()) {
      const fix =
        of === "node" ? "`balsa certs renew`" : "`balsa certs renew --help` has the steps";
      if (inMs < WARN_DAYS * DAY_MS)
        this.#logger.warn(`${file} expires on ${dayOf(nowMs + inMs)}: ${fix}`);
    }
  }
}

async function problemOf(read: () => Promise<void>): Promise<string | undefined> {
  try {
    await read();
    return undefined;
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
