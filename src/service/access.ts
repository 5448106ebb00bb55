import { createHash, timingSafeEqual } from "node:crypto";
import { isLoopback, isThisMachine } from "../common/address.ts";
import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME, isLogId, isLogName, type LogId } from "../common/log-id.ts";
import { membersOf } from "../common/membership.ts";
import type { Clock } from "../common/platform.ts";
import type { AccessRules } from "../node/config/access-file.ts";
import {
  ALL_RIGHTS,
  grants,
  METRICS_RIGHT,
  MONITOR,
  needText,
  type Right,
} from "../common/rights.ts";
import { topicOf } from "../common/topics.ts";
import type { NodeApi } from "../node/node-api.ts";
import type { GuardedCall, PortGuard } from "../wire/grpc/grpc-port.ts";
import type { Connection } from "../wire/ports/connections.ts";
import type { CallName } from "../wire/call-network.ts";
import { LOG_ID_KEY, logIdIn, namedPath, scopeOf } from "../wire/log-routing.ts";
import { type Need, PLAIN_NEEDS } from "./call-rights.ts";
import { denied, RIGHTS_KEY } from "./logs.ts";

/** Returns the hash of a token, which access files store in place of the token. */
export function hashOfToken(token: string): Buffer {
  return createHash("sha256").update(token).digest();
}

/** The required rights by gRPC path for the calls on named logs. */
const NAMED_NEEDS: ReadonlyMap<string, Need> = new Map(
  [...PLAIN_NEEDS].flatMap(([path, need]) => {
    const twin = namedPath(path);
    return twin === undefined ? [] : [[twin, need] as const];
  }),
);

export const REQUIRED_RIGHTS: ReadonlyMap<string, Need> = new Map([...PLAIN_NEEDS, ...NAMED_NEEDS]);

/**
 * The calls that are logged only once per connection, because a backup or a restore makes them
 * thousands of times.
 */
const LOGGED_ONCE: ReadonlySet<string> = new Set(["ReadFile", "ReceiveLog", "WriteFile"]);

/** The only client that has rights at a node without an access file. */
const OWNER = "admin";

/** Any node may make these calls, because this node's log may not name a new member yet. */
const CALLS_OF_ANY_NODE: ReadonlySet<string> = new Set(["Status", "Members"]);

/** The calls that a follower makes at the leader for an append over HTTP. */
const RELAYED_CALLS = ["Append", "OpenName", "CheckRepeat", "StoreProgress"] as const;
export type RelayedCall = (typeof RELAYED_CALLS)[number];
/** The calls in which a member may name its caller. The last two are for Kafka's clients. */
const CALLS_FOR_OTHERS: ReadonlySet<string> = new Set([...RELAYED_CALLS, "RelayKafka", "Trim"]);

/**
 * The metadata with which a member names the caller of a relayed call: the name and the serial
 * number of a client's certificate, or `anybody`.
 */
const CALLER_KEY = "balsa-caller";
const CERTIFIED_CALLER = /^balsa:client:(\S+) (\S*)$/;

/** gRPC refuses other text as metadata, with an error that would show the credential. */
const PLAIN_METADATA = /^[!-~]([ -~]*[!-~])?$/;
/** The metadata that carries any other `authorization` to the leader, in base64. */
const ENCODED_AUTHORIZATION_KEY = "balsa-authorization";

function metadataWith(authorization: string): Record<string, string> {
  if (PLAIN_METADATA.test(authorization)) return { authorization };
  return { [ENCODED_AUTHORIZATION_KEY]: Buffer.from(authorization).toString("base64") };
}

function authorizationIn(headers: AnyCall["headers"]): string | undefined {
  const encoded = headers[ENCODED_AUTHORIZATION_KEY]?.toString();
  return headers.authorization ?? (encoded && Buffer.from(encoded, "base64").toString());
}

/** A call, or a request that has no path because it is not a call of the client port. */
type AnyCall = Omit<GuardedCall, "path"> & { readonly path?: string };

/** Returns the call that a caller with this token, or with none, would make on the client port. */
function callWithToken(path: string, connection: Connection, token?: string): GuardedCall {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return { path, connection, headers };
}

function nameOf({ path = "" }: AnyCall): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns whether the rights allow a call that is not addressed to a named log. */
function suffice(rights: readonly Right[], need: Need, call: string): boolean {
  if (need === "any") return rights.length > 0;
  if (scopeOf(call) === "cluster") return rights.includes(need);
  // The handler checks the rights for each name.
  if (scopeOf(call) === "byName") return rights.some((right) => right.startsWith(need));
  return grants(rights, need, DEFAULT_LOG_NAME);
}

function lacking(need: string, fault: string | undefined): LogError {
  const missing = `this call needs ${need}`;
  const message = fault === undefined ? missing : `${missing}, and the caller has none: ${fault}`;
  return new LogError("PERMISSION_DENIED", message);
}

/** The identity and the rights of a caller. */
interface Identified {
  readonly identity: string;
  readonly rights: readonly Right[];
  /** The reason why the caller has no rights, if the caller can correct it. */
  readonly fault?: string;
}

/** An administrative call, as it is written to the node's log output. */
export interface AdminAction {
  readonly identity: string;
  readonly address: string;
  readonly call: string;
  /** The id of the named log that the call concerns. */
  readonly logId?: string;
  /** The name of the log with `logId`, if this node has that log. */
  readonly log?: string;
  /** `OK`, or an error code. */
  readonly result: string;
}

interface AccessOptions {
  readonly clock: Clock;
  readonly log: (action: AdminAction) => void;
}

/**
 * Decides who may make which call on the client port. Without rules, only the certificate `admin`
 * may do everything, or every caller if the port has no TLS.
 */
export class AccessControl implements PortGuard {
  rules: AccessRules | undefined;
  /** The node, which maps log ids to names. It is set when the node's port opens. */
  node: Pick<NodeApi, "logById" | "defaultLog"> | undefined;
  /** The client as which this node's own program appends. Without rules, it has all rights. */
  ownClient: string | undefined;
  readonly #options: AccessOptions;
  /** For each connection, the calls that are logged only once and have already been logged. */
  readonly #logged = new WeakMap<Connection, Set<string>>();

  constructor(rules: AccessRules | undefined, options: AccessOptions) {
    this.rules = rules;
    this.#options = options;
  }

  /**
   * Returns the error with which the call is refused, or undefined if the call is allowed.
   * @param log the name of the log, for a call that gives a name instead of an id
   */
  refusal(call: GuardedCall, log = DEFAULT_LOG_NAME): LogError | undefined {
    if (this.#isAllowedToNode(call)) return undefined;
    const { rights, fault } = this.#identify(call);
    const named = NAMED_NEEDS.get(call.path);
    if (named !== undefined && rights.length > 0) return this.#refusalForLog(call, rights, named);

    const need = REQUIRED_RIGHTS.get(call.path) ?? "any";
    if (topicOf(log) !== DEFAULT_LOG_NAME && rights.length > 0) {
      return grants(rights, need, log) ? undefined : denied(need, log);
    }
    return suffice(rights, need, nameOf(call)) ? undefined : lacking(needText(need), fault);
  }

  /** Does what {@link refusal} does for `/metrics`, which has the same text as `Diagnostics`. */
  refusalOfMetrics(caller: AnyCall): LogError | undefined {
    const { rights, fault } = this.#lookUp(caller);
    const mayScrape = rights.includes(METRICS_RIGHT) || grants(rights, "inspect", DEFAULT_LOG_NAME);
    return mayScrape ? undefined : lacking("the right metrics, inspect or read", fault);
  }

  /** Whether the caller has any right, even if that allows no call. */
  knows(caller: AnyCall): boolean {
    return this.#lookUp(caller).rights.length > 0;
  }

  rightsOf(call: AnyCall): readonly Right[] {
    return this.#identify(call).rights;
  }

  identityOf(call: AnyCall): string {
    return this.#identify(call).identity;
  }

  /**
   * Returns the metadata with which the leader identifies this caller. The leader then looks up
   * the rights in its own rules.
   * @param leader the address to which the metadata is sent
   */
  credentialsOf({ connection, headers }: AnyCall, leader: string): Record<string, string> {
    const authorization = authorizationIn(headers);
    const { caller } = connection;
    // Without TLS, a token must not leave this machine, and nobody can tell a member.
    if (caller === undefined && (authorization === undefined || !isLoopback(leader))) return {};
    if (authorization !== undefined) return metadataWith(authorization);

    const { name, serial = "" } = caller ?? {};
    const isClient = name?.kind === "client";
    return { [CALLER_KEY]: isClient ? `balsa:client:${name.name} ${serial}` : "anybody" };
  }

  /** Identifies a caller that gives its token by other means than a header, as Kafka's do. */
  identify(connection: Connection, token: string | undefined): Identified {
    return this.#identify(callWithToken("", connection, token));
  }

  /** Does what {@link credentialsOf} does for such a caller. */
  credentialsFor(
    connection: Connection,
    token: string | undefined,
    leader: string,
  ): Record<string, string> {
    return this.credentialsOf(callWithToken("", connection, token), leader);
  }

  /** Logs that such a caller has done what `call` does on the client port. */
  administered(
    connection: Connection,
    token: string | undefined,
    call: CallName,
    result: string,
    log?: string,
  ): void {
    const path = [...PLAIN_NEEDS.keys()].find((one) => one.endsWith(`/${call}`)) ?? "";
    this.ended(callWithToken(path, connection, token), result, log);
  }

  begins(call: GuardedCall): void {
    call.headers[RIGHTS_KEY] = this.rightsOf(call).join(" ");
  }

  /**
   * These streams can last for days, and their handlers rely on the rights with which they began,
   * such as the right to a source. If the rights change, the caller opens another and goes on.
   */
  isOutdated(call: GuardedCall): boolean {
    const usesRights = ["JoinGroup", "RelayKafka", "Work"].includes(nameOf(call));
    return usesRights && call.headers[RIGHTS_KEY] !== this.rightsOf(call).join(" ");
  }

  /**
   * Writes a finished call to the node's output if the call needed the `admin` right.
   * @param log the name of the log, for a call that gives a name instead of an id
   */
  ended(call: GuardedCall, result: string, log?: string): void {
    const { path, connection } = call;
    if (REQUIRED_RIGHTS.get(path) !== "admin") return;

    const { identity } = this.#identify(call);
    const name = nameOf(call);
    // Denied calls are also logged only once, so that a caller without rights cannot flood the log.
    if (LOGGED_ONCE.has(name) || result === "PERMISSION_DENIED") {
      const logged = this.#logged.get(connection) ?? new Set();
      if (logged.has(`${name} ${result}`)) return;
      this.#logged.set(connection, logged.add(`${name} ${result}`));
    }

    const logId = call.headers[LOG_ID_KEY];
    const named =
      NAMED_NEEDS.has(path) && isLogId(logId) ? this.#withName(logId) : isLogName(log) && { log };
    this.#options.log({ identity, address: connection.remote, call: name, ...named, result });
  }

  /** A member may forward a Kafka client's change of settings, whose rights it has checked. */
  #isAllowedToNode(call: GuardedCall): boolean {
    const name = call.connection.caller?.name;
    if (name?.kind !== "node") return false;
    if (CALLS_OF_ANY_NODE.has(nameOf(call))) return true;
    return nameOf(call) === "ChangeSettings" && this.#members()?.includes(name.name) === true;
  }

  /** Undefined until the default log is recovered. The node serves no record before then. */
  #members(): readonly string[] | undefined {
    const membership = this.node?.defaultLog.status().raft?.configuration.membership;
    return membership && [...membersOf(membership)];
  }

  /** A node that was removed from the cluster still has its certificate. */
  #identifyNode(nodeId: string): Identified {
    const identity = `balsa:node:${nodeId}`;
    const isStranger =
      nodeId !== this.node?.defaultLog.nodeId && this.#members()?.includes(nodeId) === false;
    if (isStranger) return { identity, rights: [], fault: `${nodeId} is not a member` };
    return { identity, rights: ["read:*"] };
  }

  /** Returns the caller for whom a member makes this call, if it does so. */
  #relayedCaller(call: AnyCall, nodeId: string): Identified | undefined {
    const named = call.headers[CALLER_KEY]?.toString();
    if (named === undefined || !CALLS_FOR_OTHERS.has(nameOf(call))) return undefined;
    if (this.#members()?.includes(nodeId) !== true) return undefined;

    const [, client, serial = ""] = CERTIFIED_CALLER.exec(named) ?? [];
    const anybody = { identity: "anybody", rights: this.rules?.anonymous ?? [] };
    if (client === undefined) return anybody;

    const isRevoked = [serial, `leaf:${serial}`].some((one) => this.rules?.revoked.has(one));
    if (isRevoked) return { ...anybody, fault: "its certificate was revoked" };
    return this.#identifyClient(client);
  }

  #identifyClient(name: string): Identified {
    const identity = `balsa:client:${name}`;
    const unlisted: readonly Right[] = name === MONITOR ? [METRICS_RIGHT] : [];
    if (this.rules !== undefined) {
      return { identity, rights: this.rules.clients.get(name) ?? unlisted };
    }

    if (name === OWNER || name === this.ownClient) return { identity, rights: ALL_RIGHTS };
    return { identity, rights: unlisted, fault: `without access.file, only "${OWNER}" has rights` };
  }

  #withName(logId: LogId): Pick<AdminAction, "log" | "logId"> {
    try {
      return this.node === undefined ? { logId } : { log: this.node.logById(logId).name, logId };
    } catch {
      // The log is deleted or not yet open here.
      return { logId };
    }
  }

  #refusalForLog(call: GuardedCall, rights: readonly Right[], need: Need): LogError | undefined {
    // Only a right to all logs covers the empty name.
    if (grants(rights, need, "")) return undefined;
    const logId = logIdIn(call.headers[LOG_ID_KEY]);
    if (logId instanceof LogError) return logId;

    try {
      const name = this.node?.logById(logId).name ?? "";
      if (grants(rights, need, name)) return undefined;
      return denied(need, grants(rights, "any", name) ? name : undefined);
    } catch (thrown) {
      // The log is deleted or not yet open here. An unchecked call could still be running when it
      // opens.
      return LogError.from(thrown);
    }
  }

  /** Leaves out the right `metrics`, because any other right allows asking about the cluster. */
  #identify(call: AnyCall): Identified {
    const found = this.#lookUp(call);
    if (!found.rights.includes(METRICS_RIGHT)) return found;
    return { ...found, rights: found.rights.filter((right) => right !== METRICS_RIGHT) };
  }

  #lookUp(call: AnyCall): Identified {
    const { headers, connection } = call;
    const authorization = authorizationIn(headers);
    const { rules } = this;
    const { caller } = connection;
    if (rules === undefined && caller === undefined) {
      return { identity: "anybody", rights: ALL_RIGHTS };
    }
    if (authorization !== undefined) return this.#holder(authorization, connection);

    const { name, fault } = caller ?? {};
    if (name?.kind === "node") {
      return this.#relayedCaller(call, name.name) ?? this.#identifyNode(name.name);
    }
    if (name !== undefined) return this.#identifyClient(name.name);
    return { identity: "anybody", rights: rules?.anonymous ?? [], ...(fault && { fault }) };
  }

  /** Identifies the holder of a token. It compares all tokens, so that timing reveals nothing. */
  #holder(authorization: string, { caller, address }: Connection): Identified {
    const nobody = { identity: "unknown token", rights: [] };
    if (caller === undefined && !isThisMachine(address)) {
      return { ...nobody, fault: "a token is accepted only over TLS" };
    }
    const hash = hashOfToken(authorization.replace(/^Bearer +/i, ""));
    const found = (this.rules?.tokens ?? []).filter((token) => timingSafeEqual(token.hash, hash));
    const valid = found.find(({ expiresMs }) => expiresMs > this.#options.clock.wallMs());
    if (valid === undefined) return { ...nobody, fault: "the token is not valid" };
    return { identity: `token ${valid.name}`, rights: valid.rights };
  }
}
