import { createHash, timingSafeEqual } from "node:crypto";
import { isThisMachine } from "../common/address.ts";
import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG_NAME, isLogId } from "../common/log-id.ts";
import type { Clock } from "../common/ports.ts";
import type { AccessRules } from "../runtime/config/access-file.ts";
import {
  ALL_RIGHTS,
  grants,
  needText,
  type Right,
  type RightKind,
} from "../runtime/config/rights.ts";
import type { NodeApi } from "../runtime/node-api.ts";
import type { GuardedCall, PortGuard } from "../wire/grpc/grpc-port.ts";
import type { Connection } from "../wire/ports/connections.ts";
import type { AdminService } from "../wire/messages/admin-messages.ts";
import type { LogService } from "../wire/messages/log-messages.ts";
import { LOG_ID_KEY, logIdIn, namedPath } from "../wire/log-routing.ts";
import { denied, RIGHTS_KEY } from "./logs.ts";

/** What access files hold of a token. */
export function hashOfToken(token: string): Buffer {
  return createHash("sha256").update(token).digest();
}

/** `any`: everybody who has a right. */
type Need = RightKind | "any";

/** What a call of the log needs. Every client asks who leads, and so do other nodes. */
const LOG_CALLS: Readonly<Record<keyof LogService, Need>> = {
  Append: "append",
  AppendStream: "append",
  FindAppends: "append",
  OpenName: "append",
  JoinGroup: "read",
  Names: "inspect",
  SeekGroup: "read",
  ForgetName: "admin",
  Read: "inspect",
  Tail: "inspect",
  Get: "inspect",
  GetStream: "inspect",
  Offsets: "inspect",
  Locate: "inspect",
  Entry: "inspect",
  Status: "any",
  Watch: "inspect",
  Trace: "inspect",
  ResolveLog: "any",
  ListLogs: "any",
};

/**
 * What a call of an operator needs. Every client asks for the members. `ReadFile` also gives away
 * what was trimmed.
 */
const ADMIN_CALLS: Readonly<Record<keyof AdminService, Need>> = {
  GetSettings: "inspect",
  ChangeSettings: "admin",
  Trim: "admin",
  TriggerSnapshot: "admin",
  Roll: "admin",
  Upgrade: "admin",
  Members: "any",
  ChangeMember: "admin",
  TransferLeadership: "admin",
  PreferLeaders: "admin",
  Segments: "inspect",
  Snapshots: "inspect",
  ReadFile: "admin",
  Diagnostics: "inspect",
  CreateLog: "admin",
  DeleteLog: "admin",
};

/** By path. Health and reflection are not in it: they need any right. */
const PLAIN_NEEDS: ReadonlyMap<string, Need> = new Map([
  ...Object.entries(LOG_CALLS).map(([name, need]) => [`/balsa.log.v1.Log/${name}`, need] as const),
  ...Object.entries(ADMIN_CALLS).map(
    ([name, need]) => [`/balsa.admin.v1.Admin/${name}`, need] as const,
  ),
]);

/** The same for the calls of named logs. */
const NAMED_NEEDS: ReadonlyMap<string, Need> = new Map(
  [...PLAIN_NEEDS].flatMap(([path, need]) => {
    const twin = namedPath(path);
    return twin === undefined ? [] : [[twin, need] as const];
  }),
);

export const NEEDS: ReadonlyMap<string, Need> = new Map([...PLAIN_NEEDS, ...NAMED_NEEDS]);

/** These name logs in their messages, so their handlers decide about each name. */
const BY_NAME: ReadonlySet<string> = new Set(["ResolveLog", "ListLogs", "CreateLog", "DeleteLog"]);

/** Their handlers get the rights of the caller. A group may have another log as its source. */
const ASK_FOR_RIGHTS: ReadonlySet<string> = new Set([
  ...BY_NAME,
  "JoinGroup",
  "SeekGroup",
  "Names",
]);

/** No right to a log is enough for these. */
const OF_CLUSTER: ReadonlySet<string> = new Set(["Upgrade", "ChangeMember"]);

/** A backup reads thousands of pieces of files: the first of a connection is logged. */
const LOGGED_ONCE = "ReadFile";

function nameOf({ path }: GuardedCall): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Whether the rights let a call begin that is not for a named log. */
function suffice(rights: readonly Right[], need: Need, call: string): boolean {
  if (need === "any") return rights.length > 0;
  if (OF_CLUSTER.has(call)) return rights.includes(need);
  if (BY_NAME.has(call)) return rights.some((right) => right.startsWith(need));
  return grants(rights, need, DEFAULT_LOG_NAME);
}

/** Who calls, and what that caller may do. */
interface Identified {
  readonly identity: string;
  readonly rights: readonly Right[];
  /** Why there are no rights, where the caller can do something about it. */
  readonly fault?: string;
}

/** An operator's call, for the log. */
export interface AdminAction {
  readonly identity: string;
  readonly address: string;
  readonly call: string;
  /** Id of the named log that the call concerns. */
  readonly logId?: string;
  /** `OK`, or an error code. */
  readonly result: string;
}

interface AccessOptions {
  readonly clock: Clock;
  readonly log: (action: AdminAction) => void;
}

/**
 * Decides who may make which call on the clients' port. Without rules, everybody with a valid
 * certificate may do everything, and so may everybody on a port without TLS.
 */
export class AccessControl implements PortGuard {
  rules: AccessRules | undefined;
  /** Knows the names of the logs; set when its port opens. */
  node: Pick<NodeApi, "of"> | undefined;
  readonly #options: AccessOptions;
  /** What was logged of a connection, and is logged once. */
  readonly #logged = new WeakMap<Connection, Set<string>>();

  constructor(rules: AccessRules | undefined, options: AccessOptions) {
    this.rules = rules;
    this.#options = options;
  }

  /** @param log the name of the log, for a call that came with a name in place of an id */
  refusal(call: GuardedCall, log = DEFAULT_LOG_NAME): LogError | undefined {
    const { rights, fault } = this.#identify(call);
    const named = NAMED_NEEDS.get(call.path);
    if (named !== undefined && rights.length > 0) return this.#refusalForLog(call, rights, named);
    const need = NEEDS.get(call.path) ?? "any";
    if (log !== DEFAULT_LOG_NAME && rights.length > 0)
      return grants(rights, need, log) ? undefined : denied(need, log);
    if (suffice(rights, need, nameOf(call))) return undefined;
    const missing = `this call needs ${needText(need)}`;
    const message = fault === undefined ? missing : `${missing}, and the caller has none: ${fault}`;
    return new LogError("PERMISSION_DENIED", message);
  }

  rightsOf(call: GuardedCall): readonly Right[] {
    return this.#identify(call).rights;
  }

  begins(call: GuardedCall): void {
    if (ASK_FOR_RIGHTS.has(nameOf(call))) call.headers[RIGHTS_KEY] = this.rightsOf(call).join(" ");
  }

  ended(call: GuardedCall, result: string): void {
    const { path, connection } = call;
    if (NEEDS.get(path) !== "admin") return;
    const { identity } = this.#identify(call);
    const name = nameOf(call);
    // Nor may a stranger fill the log.
    if (name === LOGGED_ONCE || result === "PERMISSION_DENIED") {
      const logged = this.#logged.get(connection) ?? new Set();
      if (logged.has(`${name} ${result}`)) return;
      this.#logged.set(connection, logged.add(`${name} ${result}`));
    }
    const logId = call.headers[LOG_ID_KEY];
    const named = NAMED_NEEDS.has(path) && isLogId(logId) ? { logId } : {};
    this.#options.log({ identity, address: connection.remote, call: name, ...named, result });
  }

  #refusalForLog(call: GuardedCall, rights: readonly Right[], need: Need): LogError | undefined {
    // Only a right to all logs covers this name.
    if (grants(rights, need, "")) return undefined;
    const logId = logIdIn(call.headers[LOG_ID_KEY]);
    if (logId instanceof LogError) return logId;
    try {
      const name = this.node?.of(logId).name ?? "";
      if (grants(rights, need, name)) return undefined;
      return denied(need, grants(rights, "any", name) ? name : undefined);
    } catch (thrown) {
      // Deleted, or not open here yet: a call that began now could outlast that.
      return LogError.from(thrown);
    }
  }

  #identify({ headers, connection }: GuardedCall): Identified {
    const { authorization } = headers;
    const { rules } = this;
    const { caller } = connection;
    if (rules === undefined && caller === undefined)
      return { identity: "anybody", rights: ALL_RIGHTS };
    if (authorization !== undefined) return this.#holder(authorization, connection);
    const { name, fault } = caller ?? {};
    if (name?.kind === "node") return { identity: `balsa:node:${name.name}`, rights: ["read:*"] };
    if (name !== undefined) {
      const rights = rules === undefined ? ALL_RIGHTS : (rules.clients.get(name.name) ?? []);
      return { identity: `balsa:client:${name.name}`, rights };
    }
    return { identity: "anybody", rights: rules?.anonymous ?? [], ...(fault && { fault }) };
  }

  /** The holder of a token. All tokens are compared, so that the time says nothing. */
  #holder(authorization: string, { caller, address }: Connection): Identified {
    const nobody = { identity: "unknown token", rights: [] };
    if (caller === undefined && !isThisMachine(address))
      return { ...nobody, fault: "a token is accepted only over TLS" };
    const hash = hashOfToken(authorization.replace(/^Bearer +/i, ""));
    const found = (this.rules?.tokens ?? []).filter((token) => timingSafeEqual(token.hash, hash));
    const valid = found.find(({ expiresMs }) => expiresMs > this.#options.clock.wallMs());
    if (valid === undefined) return { ...nobody, fault: "the token is not valid" };
    return { identity: `token ${valid.name}`, rights: valid.rights };
  }
}
