import { createHash, timingSafeEqual } from "node:crypto";
import { isThisMachine } from "../common/address.ts";
import { LogError } from "../common/errors.ts";
import type { Clock } from "../common/ports.ts";
import type { AccessRules } from "../runtime/config/access-file.ts";
import { type Right, RIGHTS } from "../runtime/config/keys.ts";
import type { GuardedCall, PortGuard } from "../wire/grpc-port.ts";
import type { Connection } from "../wire/connections.ts";
import type { AdminService } from "../wire/admin-messages.ts";
import type { LogService } from "../wire/log-messages.ts";

/** What access files hold of a token. */
export function hashOfToken(token: string): Buffer {
  return createHash("sha256").update(token).digest();
}

/** `any`: everybody who has a right. */
type Need = Right | "any";

/** What a call of the log needs. Every client asks who leads, and so do other nodes. */
const LOG_CALLS: Readonly<Record<keyof LogService, Need>> = {
  Append: "append",
  AppendStream: "append",
  FindAppends: "append",
  OpenName: "append",
  JoinGroup: "read",
  Names: "read",
  SeekGroup: "read",
  ForgetName: "admin",
  Read: "read",
  Tail: "read",
  Get: "read",
  Offsets: "read",
  Locate: "read",
  Entry: "read",
  Status: "any",
  Watch: "read",
  Trace: "read",
};

/**
 * What a call of an operator needs. Every client asks for the members. `ReadFile` also gives away
 * what was trimmed.
 */
const ADMIN_CALLS: Readonly<Record<keyof AdminService, Need>> = {
  GetSettings: "read",
  ChangeSettings: "admin",
  Trim: "admin",
  TriggerSnapshot: "admin",
  Roll: "admin",
  Upgrade: "admin",
  Members: "any",
  ChangeMember: "admin",
  TransferLeadership: "admin",
  PreferLeaders: "admin",
  Segments: "read",
  Snapshots: "read",
  ReadFile: "admin",
  Diagnostics: "read",
};

/** By path. Health and reflection are not in it: they need any right. */
export const NEEDS: ReadonlyMap<string, Need> = new Map([
  ...Object.entries(LOG_CALLS).map(([name, need]) => [`/balsa.log.v1.Log/${name}`, need] as const),
  ...Object.entries(ADMIN_CALLS).map(
    ([name, need]) => [`/balsa.admin.v1.Admin/${name}`, need] as const,
  ),
]);

/** A backup reads thousands of pieces of files: the first of a connection is logged. */
const LOGGED_ONCE = "/balsa.admin.v1.Admin/ReadFile";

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
  readonly #options: AccessOptions;
  /** What was logged of a connection, and is logged once. */
  readonly #logged = new WeakMap<Connection, Set<string>>();

  constructor(rules: AccessRules | undefined, options: AccessOptions) {
    this.rules = rules;
    this.#options = options;
  }

  refusal(call: GuardedCall): LogError | undefined {
    const { rights, fault } = this.#identify(call);
    const need = NEEDS.get(call.path) ?? "any";
    if (need === "any" ? rights.length > 0 : rights.includes(need)) return undefined;
    const missing = `this call needs ${need === "any" ? "a right" : `the right ${need}`}`;
    const message = fault === undefined ? missing : `${missing}, and the caller has none: ${fault}`;
    return new LogError("PERMISSION_DENIED", message);
  }

  ended(call: GuardedCall, result: string): void {
    const { path, connection } = call;
    if (NEEDS.get(path) !== "admin") return;
    const { identity } = this.#identify(call);
    const name = path.slice(path.lastIndexOf("/") + 1);
    // Nor may a stranger fill the log.
    if (path === LOGGED_ONCE || result === "PERMISSION_DENIED") {
      const logged = this.#logged.get(connection) ?? new Set();
      if (logged.has(`${name} ${result}`)) return;
      this.#logged.set(connection, logged.add(`${name} ${result}`));
    }
    this.#options.log({ identity, address: connection.remote, call: name, result });
  }

  #identify({ headers, connection }: GuardedCall): Identified {
    const { authorization } = headers;
    const { rules } = this;
    const { caller } = connection;
    if (rules === undefined && caller === undefined) return { identity: "anybody", rights: RIGHTS };
    if (authorization !== undefined) return this.#holder(authorization, connection);
    const { name, fault } = caller ?? {};
    if (name?.kind === "node") return { identity: `balsa:node:${name.name}`, rights: ["read"] };
    if (name !== undefined) {
      const rights = rules === undefined ? RIGHTS : (rules.clients.get(name.name) ?? []);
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
