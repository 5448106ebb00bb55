import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { systemClock } from "../../src/common/system-platform.ts";
import { type AccessRules, parseAccess } from "../../src/node/config/access-file.ts";
import { type Right, RIGHT_FORMS, RIGHTS } from "../../src/common/rights.ts";
import {
  AccessControl,
  type AdminAction,
  hashOfToken,
  REQUIRED_RIGHTS,
} from "../../src/service/access.ts";
import { startService } from "../../src/service/server.ts";
import { NodeConnections } from "../../src/wire/grpc/calls.ts";
import { callStream, callUnary } from "../../src/wire/grpc/grpc-channel.ts";
import type { GuardedCall } from "../../src/wire/grpc/grpc-port.ts";
import { loadProto } from "../../src/service/proto-files.ts";
import { ADMIN_PROTO, adminService, LOG_PROTO, logService } from "../../src/wire/protos.ts";
import type { Caller } from "../../src/wire/tls/tls-server.ts";
import { FakeNode } from "../support/fake-node.ts";
import { until } from "../support/until.ts";

const NO_RULES: AccessRules = {
  clients: new Map(),
  tokens: [],
  anonymous: [],
  revoked: new Set(),
};

/** Creates a token whose text is its name. */
function token(name: string, rights: readonly Right[], expiresMs = Number.POSITIVE_INFINITY) {
  return { name, hash: hashOfToken(name), rights, expiresMs };
}

function accessWith(
  rules: Partial<AccessRules> | undefined,
  log: AdminAction[] = [],
): AccessControl {
  return new AccessControl(rules && { ...NO_RULES, ...rules }, {
    clock: systemClock,
    log: (action) => log.push(action),
  });
}

/** Builds what the port knows of a call before it reads a message. */
function callOf(
  path: string,
  { caller, address = "127.0.0.1", bearer }: { caller?: Caller; address?: string; bearer?: string },
): GuardedCall {
  const headers = bearer === undefined ? {} : { authorization: `Bearer ${bearer}` };
  const connection = { caller, address, remote: `${address}:5` } as GuardedCall["connection"];
  return { path, headers, connection };
}

const client = (name: string): Caller => ({ name: { kind: "client", name }, fault: "" });
const READ = "/balsa.log.v1.Log/Read";
const TRIM = "/balsa.admin.v1.Admin/Trim";

/** The calls in the public schema files, as a client finds them. */
const paths = [LOG_PROTO, ADMIN_PROTO].flatMap((file) =>
  Object.entries(loadProto(file)).flatMap(([, service]) =>
    "format" in service ? [] : Object.values(service).map(({ path }) => path),
  ),
);
const namedPaths = paths.filter((path) => path.includes(".NamedLog"));

const EXPECTED: Readonly<Record<string, readonly string[]>> = {
  any: ["Status", "Members", "ResolveLog", "ListLogs"],
  append: [
    "Append",
    "AppendStream",
    "CheckRepeat",
    "DelayLimit",
    "FindAppends",
    "OpenName",
    "RelayKafka",
    "StoreProgress",
  ],
  read: ["JoinGroup", "SeekGroup", "Work"],
  inspect: [
    ..."Read ReadStream Tail Get GetStream Offsets Locate Entry Watch Trace Names".split(" "),
    ..."GetSettings Segments Snapshots Diagnostics Queues".split(" "),
  ],
  admin: [
    ..."ChangeSettings Trim TriggerSnapshot Roll Upgrade CreateLog DeleteLog".split(" "),
    ..."AddPartitions ReceiveLog WriteFile PublishLog".split(" "),
    ..."ChangeMember TransferLeadership PreferLeaders ReadFile ForgetName".split(" "),
    ..."RetryJobs DropJobs ChangeQueue DeleteQueue".split(" "),
  ],
};

/** Whether a right of this kind allows the calls that need `need`. */
function allowsKind(kind: string, need: string | undefined): boolean {
  return need === "any" || need === kind || (need === "inspect" && kind === "read");
}

const NEED_TEXTS: Readonly<Record<string, string>> = {
  any: "a right",
  inspect: "the right read or inspect",
};

const subsets: readonly (readonly Right[])[] = RIGHTS.reduce<Right[][]>(
  (sets, right) => [...sets, ...sets.map((set) => [...set, right])],
  [[]],
);

describe("every call", () => {
  it("has a row in the table of rights", () => {
    expect(paths.length).toBeGreaterThan(20);
    expect([...REQUIRED_RIGHTS.keys()].toSorted()).toEqual(paths.toSorted());
  });

  it.each(paths.filter((path) => !namedPaths.includes(path)))(
    "%s is allowed with its right, and with no other",
    (path) => {
      const name = path.slice(path.lastIndexOf("/") + 1);
      const need = Object.keys(EXPECTED).find((right) => EXPECTED[right]?.includes(name));
      expect(need, "add the call to EXPECTED").toBeDefined();

      for (const rights of subsets) {
        const access = accessWith({
          clients: new Map([["alice", rights]]),
          tokens: [token("t", rights)],
        });
        const allowed = rights.some((right) => allowsKind(right, need));
        const asked = [callOf(path, { caller: client("alice") }), callOf(path, { bearer: "t" })];

        for (const call of asked) {
          const refusal = access.refusal(call);
          expect(refusal === undefined, `${name} with ${rights.join()}`).toBe(allowed);
          if (refusal === undefined) continue;
          expect(refusal.code).toBe("PERMISSION_DENIED");
          expect(refusal.message).toBe(
            `this call needs ${NEED_TEXTS[need ?? ""] ?? `the right ${need}`}`,
          );
        }
      }
    },
  );
});

describe("the certificate of a node", () => {
  it("may pass on a change of settings while the node is a member, but no trim", () => {
    const access = accessWith({});
    const raft = { configuration: { membership: { voters: ["n1"], learners: ["n2"] } } };
    access.node = { defaultLog: { status: () => ({ raft }) } } as never;
    const allows = (path: string, name: string, kind: "node" | "client" = "node") =>
      access.refusal(callOf(path, { caller: { name: { kind, name }, fault: "" } })) === undefined;
    const change = "/balsa.admin.v1.Admin/ChangeSettings";
    expect(["n1", "n2", "n3"].map((name) => allows(change, name))).toEqual([true, true, false]);
    expect([allows(TRIM, "n1"), allows(change, "n1", "client")]).toEqual([false, false]);
  });
});

describe("the certificate of a node that is not a member", () => {
  it("may ask only for the status and the members, as a node that joins must", () => {
    const access = accessWith(undefined);
    const raft = { configuration: { membership: { voters: ["n1"] } } };
    access.node = { defaultLog: { nodeId: "n1", status: () => ({ raft }) } } as never;
    const caller: Caller = { name: { kind: "node", name: "n3" }, fault: "" };

    const allowed = paths.filter((path) => access.refusal(callOf(path, { caller })) === undefined);

    expect(new Set(allowed.map((path) => path.split("/")[2]))).toEqual(
      new Set(["Status", "Members"]),
    );
  });
});

describe("the page of metrics", () => {
  it.each<[string, readonly Right[] | undefined, boolean]>([
    ["admin", undefined, true],
    ["monitor", undefined, true],
    ["billing", undefined, false],
    ["monitor", [], false],
    ["billing", ["metrics"], true],
    ["billing", ["inspect"], true],
    ["billing", ["read:*"], true],
    ["billing", ["inspect:orders", "append:*", "admin"], false],
  ])("for the client %s with the rights %j is allowed: %s", (name, rights, isAllowed) => {
    const access = accessWith(rights && { clients: new Map([[name, rights]]) });
    const refusal = access.refusalOfMetrics(callOf("", { caller: client(name) }));
    expect(refusal === undefined).toBe(isAllowed);
  });

  it("is allowed to the client monitor if the access file does not list it", () => {
    const access = accessWith({ clients: new Map([["billing", ["read"]]]) });

    expect(access.refusalOfMetrics(callOf("", { caller: client("monitor") }))).toBeUndefined();
    expect(access.refusalOfMetrics(callOf("", { caller: client("other") }))).toBeDefined();
  });

  it("is all that the right metrics allows, to a certificate, a token or anybody", () => {
    const rules = parseAccess("access.yaml", "clients: { alice: [metrics] }\nanonymous: [metrics]");
    const access = accessWith({ ...rules, tokens: [token("t", ["metrics"])] });
    const callers = [
      { caller: client("alice") },
      { caller: client("monitor") },
      { bearer: "t" },
      {},
    ];

    for (const caller of callers) {
      const call = callOf("", caller);
      expect(access.refusalOfMetrics(call)).toBeUndefined();
      expect(paths.filter((path) => access.refusal(callOf(path, caller)) === undefined)).toEqual(
        [],
      );
      expect(access.identify(call.connection, caller.bearer).rights).toEqual([]);
    }
  });
});

describe("a right to a named log", () => {
  const ID = "1-0123456789abcdef";
  const refusalOf = (path: string, rights: readonly Right[]) => {
    const access = accessWith({ anonymous: rights });
    access.node = { logById: () => ({ id: ID, name: "shop-orders" }) } as never;
    return access.refusal({ ...callOf(path, {}), headers: { "balsa-log-id": ID } });
  };

  it.each(namedPaths)("is needed for %s", (path) => {
    const name = path.slice(path.lastIndexOf("/") + 1);
    const need = Object.keys(EXPECTED).find((right) => EXPECTED[right]?.includes(name));
    for (const kind of RIGHTS) {
      const fits = allowsKind(kind, need);
      const allows = (right: Right) => refusalOf(path, [right]) === undefined;
      for (const logs of ["shop-orders", "shop-*", "*"]) {
        expect(allows(`${kind}:${logs}`)).toBe(fits);
      }
      for (const logs of ["shop", "shop-orders2", "bills*", "default"]) {
        expect(allows(`${kind}:${logs}`)).toBe(false);
      }
      expect(allows(kind)).toBe(fits && kind === "admin");
    }
  });

  it("gives no right to the default log or the cluster", () => {
    const rights = ["read:shop-*", "admin:shop-*"] as const;
    for (const path of [READ, TRIM]) expect(refusalOf(path, rights)).toBeDefined();
    expect(refusalOf("/balsa.admin.v1.Admin/ChangeMember", ["admin:*"])).toBeDefined();
  });

  it("is needed to learn the name behind an id", () => {
    const path = "/balsa.log.v1.NamedLog/Append";
    expect(refusalOf(path, ["read:shop-*"])?.message).toContain("shop-orders");
    const { message, hint } = refusalOf(path, ["append"]) as LogError;
    expect(`${message} ${hint}`).not.toContain("shop");
  });
});

describe("a caller", () => {
  const reasonFor = (access: AccessControl, call: GuardedCall) =>
    access.refusal(call)?.message ?? "allowed";

  it("may do everything where there is neither TLS nor a file", () => {
    expect(reasonFor(accessWith(undefined), callOf(TRIM, {}))).toBe("allowed");
  });

  it("needs the certificate admin where there is TLS and no file", () => {
    const access = accessWith(undefined);
    expect(reasonFor(access, callOf(TRIM, { caller: client("admin") }))).toBe("allowed");
    for (const path of paths) {
      for (const name of ["billing", "monitor"]) {
        expect(reasonFor(access, callOf(path, { caller: client(name) }))).toContain('only "admin"');
      }
    }

    const caller: Caller = { name: undefined, fault: "it has no certificate" };
    expect(reasonFor(access, callOf(TRIM, { caller }))).toBe(
      "this call needs the right admin, and the caller has none: it has no certificate",
    );
  });

  it("may read if it is a node, but not append or administer", () => {
    const access = accessWith({ clients: new Map([["n1", RIGHTS]]) });
    const caller: Caller = { name: { kind: "node", name: "n1" }, fault: "" };
    expect(reasonFor(access, callOf(READ, { caller }))).toBe("allowed");
    expect(reasonFor(access, callOf(TRIM, { caller }))).toBe("this call needs the right admin");
  });

  it("has the rights of anonymous if it has no certificate and no token", () => {
    const access = accessWith({ anonymous: ["read"] });
    expect(reasonFor(access, callOf(READ, {}))).toBe("allowed");
    expect(reasonFor(access, callOf(TRIM, {}))).toBe("this call needs the right admin");
  });

  it("gets the same refusal for a wrong token as for an expired one", () => {
    const access = accessWith({ tokens: [token("old", ["read"], 5)], anonymous: ["read"] });
    const refused =
      "this call needs the right read or inspect, and the caller has none: the token is not valid";
    expect(reasonFor(access, callOf(READ, { bearer: "old" }))).toBe(refused);
    expect(reasonFor(access, callOf(READ, { bearer: "wrong" }))).toBe(refused);
  });

  it("may send a token over TLS or from this machine, and not in plain text from elsewhere", () => {
    const access = accessWith({ tokens: [token("ci", ["read"])] });
    const ask = (call: Parameters<typeof callOf>[1]) =>
      reasonFor(access, callOf(READ, { bearer: "ci", ...call }));
    const caller: Caller = { name: undefined, fault: "it has no certificate" };
    expect(ask({ address: "10.0.0.1", caller })).toBe("allowed");
    expect(ask({ address: "::ffff:127.0.0.1" })).toBe("allowed");
    expect(ask({ address: "10.0.0.1" })).toMatch(/a token is accepted only over TLS$/);
  });
});

describe("the stream of a worker, a member or a relay", () => {
  it.each(["Work", "JoinGroup", "RelayKafka"])("is outdated once its rights change: %s", (name) => {
    const access = accessWith({ tokens: [token("t", ["read", "read:orders"])] });
    const calls = [`/balsa.log.v1.Log/${name}`, READ].map((path) => callOf(path, { bearer: "t" }));
    for (const call of calls) access.begins(call);
    expect(calls.map((call) => access.isOutdated(call))).toEqual([false, false]);
    access.rules = { ...NO_RULES, tokens: [token("t", ["read"])] };
    expect(calls.map((call) => access.isOutdated(call))).toEqual([true, false]);
  });
});

describe("the access file", () => {
  const fault = (text: string) => {
    try {
      return parseAccess("access.yaml", text).clients.size;
    } catch (thrown) {
      return thrown instanceof LogError ? thrown.message : thrown;
    }
  };

  it("is parsed as strings, so that no serial number is altered", () => {
    const { revoked, tokens, clients } = parseAccess(
      "access.yaml",
      [
        "clients:",
        "  alice: [read, append]",
        "tokens:",
        `  ci: { sha256: ${"0".repeat(64)}, rights: [append], expires: 2027-01-31 }`,
        "revoked: [12345678901234567890, 1E10, 'ab:0c']",
      ].join("\n"),
    );
    expect([...revoked]).toEqual(["12345678901234567890", "1E10", "AB0C"]);
    expect(clients.get("alice")).toEqual(["read", "append"]);
    expect(tokens[0]).toMatchObject({ name: "ci", expiresMs: Date.UTC(2027, 0, 31) });
  });

  // Other programs print a serial number with a leading zero byte, or without a leading zero digit.
  it.each(["0A:BC", "00:0a:bc", "abc"])("revokes the certificate 0ABC as %s", (serial) => {
    const { revoked } = parseAccess("access.yaml", `revoked: [${serial}]`);
    expect([...revoked]).toEqual(["0ABC"]);
  });

  it("revokes the certificates of every line that begins with revoked", () => {
    const text = "revoked:\nrevoked: [leaf:1A]\nclients:\nrevoked:\n  - 1B\nrevoked: [1C, 1B]";
    expect([...parseAccess("access.yaml", text).revoked]).toEqual(["leaf:1A", "1B", "1C"]);
  });

  it.each([
    ["", 0],
    ["clients:\n", 0],
    ["clients:\n  alice: [read]\n  bob:\nanonymous:\nrevoked:\n#  - 8C36\n", 2],
    ["clients:\n  alice: &all [read]\n  bob: *all", 2],
    [
      `tokens:\n  ci:\n    sha256: ${"a".repeat(64)}\n    rights: []\n    expires:`,
      "access.yaml:5: tokens.expires: is not a date such as 2027-01-31",
    ],
    ["clients:\n  alice: [read]\nanonymous:\nclients:\nclients:\n  bob: [read]", 2],
    ["anonymous: [read]\nanonymous: []", "access.yaml:2: the key of line 1 is there twice"],
    [
      "clients:\n  bob: [admin]\nclients:\n  bob: [read]",
      "access.yaml:4: the key of line 2 is there twice",
    ],
    [`tokens:\n  ci: { sha256: ${"a".repeat(64)} }`, "access.yaml:2: tokens.rights: is missing"],
    ["clients:\n  alice: [reed]", `access.yaml:2: clients: ${RIGHT_FORMS}`],
    ["clients:\n  alice: [metrics:orders]", `access.yaml:2: clients: ${RIGHT_FORMS}`],
    ["clients:\n  alice: read", "access.yaml:2: clients: is not a list such as [read, append]"],
    ["clients: {}\ntokenz: {}", 'access.yaml:2: unknown key, did you mean "tokens"?'],
    ["tokens:\n  ci:\n    rights: [read]", "access.yaml:2: tokens.sha256: is missing"],
  ])("%j gives %j", (text, expected) => expect(fault(text)).toBe(expected));
});

describe("the clients' port", () => {
  const serve = async (access: AccessControl) => {
    const node = new FakeNode("n1");
    const listen = "127.0.0.1:0";
    return startService({ node, listen, version: "test", access });
  };
  const signal = AbortSignal.timeout(60_000);

  it("refuses a call before reading its message, and logs what operators do", async () => {
    const log: AdminAction[] = [];
    const tokens = [token("ops", ["admin"]), token("ci", ["append"])];
    const service = await serve(accessWith({ tokens }, log));
    const method = { ...adminService().Trim, requestSerialize: () => Buffer.from("garbage") };

    const trimAs = async (name: string) => {
      const connections = new NodeConnections({ token: () => name });
      const answer = callUnary(
        connections.get(service.address),
        method,
        { beforeOffset: 0 },
        signal,
      );
      const { code } = await answer.then(
        () => ({ code: "OK" }),
        (thrown: LogError) => thrown,
      );
      connections.close();
      return code;
    };

    expect(await trimAs("ops")).toBe("INVALID_ARGUMENT");
    for (const name of ["ci", "nobody"]) expect(await trimAs(name)).toBe("PERMISSION_DENIED");
    await until(() => log.length === 3);
    expect(log.map(({ identity, call, result }) => [identity, call, result])).toEqual([
      ["token ops", "Trim", "INVALID_ARGUMENT"],
      ["token ci", "Trim", "PERMISSION_DENIED"],
      ["unknown token", "Trim", "PERMISSION_DENIED"],
    ]);
    expect(log[0]?.address).toMatch(/^127\.0\.0\.1:\d+$/);

    // Repeated refusals on one connection must not fill the log.
    const connections = new NodeConnections({ token: () => "ci" });
    const trim = () =>
      callUnary(connections.get(service.address), method, { beforeOffset: 0 }, signal);
    for (let count = 0; count < 3; count++) {
      await expect(trim()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    }
    expect(await trimAs("ops")).toBe("INVALID_ARGUMENT");
    await until(() => log.at(-1)?.identity === "token ops");
    expect(log.map(({ identity }) => identity).slice(3)).toEqual(["token ci", "token ops"]);

    connections.close();
    await service.close();
  });

  it("ends a stream whose caller loses the right", async () => {
    const access = accessWith({ tokens: [token("t", ["read"])] });
    const service = await serve(access);
    const connections = new NodeConnections({ token: () => "t" });
    const watched = callStream(
      connections.get(service.address),
      logService().Watch,
      { afterSeq: 0 },
      signal,
    );
    await watched.next();

    service.port.endRefused();
    expect(service.port.calls.open).toBe(1);

    access.rules = { ...NO_RULES, tokens: [token("t", ["append"])] };
    service.port.endRefused();
    const ended = (async () => {
      for await (const status of watched) expect(status.nodeId).toBe("n1");
    })();
    await expect(ended).rejects.toMatchObject({ code: "PERMISSION_DENIED" });

    connections.close();
    await service.close();
  });
});
