import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { validFor } from "../../../src/cli/authority.ts";
import { type LogError, withoutHint } from "../../../src/common/errors.ts";
import { systemClock } from "../../../src/common/system-platform.ts";
import { TlsCredentials } from "../../../src/wire/tls/tls.ts";
import { certificateName, expiryOf } from "../../../src/wire/tls/certificates.ts";
import { type Caller, TlsServer } from "../../../src/wire/tls/tls-server.ts";
import { type ExpectedServer, secure } from "../../../src/wire/tls/tls-client.ts";
import { chainAuthority, expired, TestAuthority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";

let authority: TestAuthority;
let stranger: TestAuthority;
const closing: Server[] = [];

beforeEach(async () => {
  authority = await TestAuthority.create();
  stranger = await TestAuthority.create();
});

afterEach(() => {
  for (const server of closing.splice(0)) server.close();
  authority[Symbol.dispose]();
  stranger[Symbol.dispose]();
});

describe("the name in a certificate", () => {
  it.each([
    ["URI:balsa:node:n1", "node n1"],
    ["DNS:localhost, URI:balsa:client:alice, IP Address:127.0.0.1", "client alice"],
    ["URI:balsa:admin:alice", "none"],
    ["URI:balsa:node:n1, URI:balsa:client:alice", "none"],
    ["DNS:balsa:node:n1", "none"],
    ["URI:balsa:node:n1/x", "none"],
    // Node quotes a value with a comma, which could otherwise look like two.
    ['DNS:"x, URI:balsa:node:n1, y"', "none"],
    ['DNS:"x\\", URI:balsa:node:n1, y"', "none"],
    ["", "none"],
  ])("is read from %s as %s", (names, expected) => {
    const found = certificateName(names);
    expect(found === undefined ? "none" : `${found.kind} ${found.name}`).toBe(expected);
  });
});

describe("certificate files", () => {
  const failure = async (files: Parameters<typeof TlsCredentials.load>[0], owner?: string) => {
    const error = await TlsCredentials.load(files, owner).catch((thrown: unknown) => thrown);
    return withoutHint(error as LogError).replaceAll(`${authority.directory}/`, "");
  };

  it("are refused in one line that names the file", async () => {
    const n1 = await authority.files("balsa:node:n1");
    const n2 = await authority.files("balsa:node:n2");
    const foreign = await stranger.files("balsa:node:n3");
    const old = await authority.files("balsa:node:old", { validity: expired() });
    const missing = `${authority.directory}/nothing.crt`;
    expect(await failure({ ...n1, cert: missing })).toBe("nothing.crt: there is no such file");
    expect(await failure({ ...n1, key: n2.key })).toBe("n2.key does not belong to n1.crt");
    expect(await failure({ ...n1, cert: n1.key })).toBe(
      "n1.key: has no valid certificate in PEM format",
    );
    expect(await failure({ ...n1, key: n1.cert })).toMatch(/^n1.crt: is not a private key/);
    expect(await failure({ ...foreign, ca: n1.ca })).toMatch(/no authority in ca.crt has signed/);
    expect(await failure(old)).toMatch(/^old.crt: its certificate expired on \d{4}-\d\d-\d\d$/);
    expect(await failure(n2, "balsa:node:n1")).toBe(
      "n2.crt: is for balsa:node:n2, not for balsa:node:n1",
    );
  });

  it("stay in use while new ones do not fit together", async () => {
    const files = await authority.files("balsa:node:n1");
    const credentials = await TlsCredentials.load(files);
    const [before, key] = [credentials.certificate?.serialNumber, readFileSync(files.key)];
    expect(await credentials.refresh()).toBe(false);
    await authority.files("balsa:node:n1");
    const newKey = readFileSync(files.key);
    writeFileSync(files.key, key);
    await expect(credentials.refresh()).rejects.toThrow("does not belong");
    expect(credentials.certificate?.serialNumber).toBe(before);
    writeFileSync(files.key, newKey);
    expect(await credentials.refresh()).toBe(true);
    expect(credentials.certificate?.serialNumber).not.toBe(before);
  });
});

/** A port that says to each client how it is called there. */
async function serve(credentials: TlsCredentials, timeoutMs = 10_000) {
  const tls = new TlsServer({ credentials, protocol: "h2", timeoutMs });
  const callers: Caller[] = [];
  const sockets: TLSSocket[] = [];
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    tls.accept(socket, (secured, caller) => {
      callers.push(caller);
      sockets.push(secured);
      secured.write(caller.name?.name ?? caller.fault);
    });
  }).listen(0, "127.0.0.1");
  closing.push(server);
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { port, address: `127.0.0.1:${port}`, callers, sockets };
}

async function call(port: number, credentials: TlsCredentials, expected: ExpectedServer) {
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  return secure(socket, credentials, expected);
}

async function answer(socket: TLSSocket): Promise<string> {
  const [data] = (await once(socket, "data")) as [Buffer];
  return data.toString();
}

describe.each(["in each party's file", "in the file of authorities"])(
  "a chain whose intermediates are %s",
  (where) => {
    /** A connection of alice to n1. The upper intermediate expires before their certificates. */
    async function connected() {
      const root = await chainAuthority("root", validFor(9));
      const upper = await chainAuthority("upper", validFor(1), root);
      const lower = await chainAuthority("lower", validFor(9), upper);
      const between = lower.pem + upper.pem;
      const isShown = where.includes("party");
      writeFileSync(authority.ca, root.pem + (isShown ? "" : between));
      const load = async (name: string) => {
        const made = await lower.signer.issue({ name, hosts: ["127.0.0.1"] }, validFor(5));
        const path = `${authority.directory}/${name}`;
        writeFileSync(`${path}.crt`, made.certificate + (isShown ? between : ""));
        writeFileSync(`${path}.key`, made.key);
        return TlsCredentials.load({ ca: authority.ca, cert: `${path}.crt`, key: `${path}.key` });
      };
      const [n1, alice] = [await load("balsa:node:n1"), await load("balsa:client:alice")];
      const { port, address, sockets } = await serve(n1);
      const ask = async () => answer(await call(port, alice, { address, node: "n1" }));
      expect(await ask()).toBe("alice");
      const isEnded = () => {
        n1.endInvalid();
        return sockets[0]?.destroyed;
      };
      expect(isEnded()).toBe(false);
      onTestFinished(() => sockets.forEach((socket) => socket.destroy()));
      return { n1, alice, upper: new X509Certificate(upper.pem), ask, isEnded };
    }

    it("is accepted by both sides until the party's own certificate is revoked", async () => {
      const { n1, alice, ask, isEnded } = await connected();
      n1.revoked = new Set([alice.certificate?.serialNumber ?? ""]);
      expect([isEnded(), await ask()]).toEqual([true, "its certificate was revoked"]);
    });

    it("is refused by both sides once an intermediate is revoked", async () => {
      const { n1, alice, upper, ask, isEnded } = await connected();
      n1.revoked = new Set([upper.serialNumber]);
      expect(isEnded()).toBe(true);
      expect(await ask()).toContain("an intermediate authority that was revoked");
      alice.revoked = n1.revoked;
      await expect(ask()).rejects.toThrow("an intermediate authority that was revoked");
    });

    it("loses its connections when an intermediate expires", async () => {
      const { upper, isEnded } = await connected();
      const clock = vi.spyOn(systemClock, "wallMs").mockReturnValue(expiryOf(upper) + 1);
      onTestFinished(() => clock.mockRestore());
      expect(isEnded()).toBe(true);
    });

    it("loses its connections when the root is replaced", async () => {
      const { n1, isEnded } = await connected();
      const other = await stranger.files("balsa:node:n1");
      for (const part of ["ca", "cert", "key"] as const) {
        writeFileSync(n1.files[part] ?? "", readFileSync(other[part]));
      }
      await n1.refresh();
      expect(isEnded()).toBe(true);
    });
  },
);

describe("a TLS port", () => {
  it("identifies each client by its certificate, or gives the reason why it cannot", async () => {
    const { port, address } = await serve(await authority.load("balsa:node:n1"));
    const as = async (files: Parameters<typeof TlsCredentials.load>[0]) => {
      const socket = await call(port, await TlsCredentials.load(files), { address });
      const said = await answer(socket);
      socket.destroy();
      return said;
    };
    expect(await as(await authority.files("balsa:client:alice"))).toBe("alice");
    expect(await as({ ca: authority.ca })).toBe("it has no certificate");
    const foreign = await stranger.files("balsa:client:alice");
    const both = `${authority.directory}/both.crt`;
    writeFileSync(both, readFileSync(authority.ca, "utf8") + readFileSync(stranger.ca, "utf8"));
    expect(await as({ ...foreign, ca: both })).toBe("its certificate is from another authority");
  });

  it("ends a connection when the certificate of its client expires", async () => {
    const credentials = await authority.load("balsa:node:n1");
    const { port, address } = await serve(credentials);
    const alice = await authority.load("balsa:client:alice");
    const socket = await call(port, alice, { address });
    await answer(socket);
    credentials.endInvalid();
    expect(socket.destroyed).toBe(false);
    const expiryMs = expiryOf(alice.certificate ?? { validTo: "" });
    const clock = vi.spyOn(systemClock, "wallMs").mockReturnValue(expiryMs + 1);
    credentials.endInvalid();
    clock.mockRestore();
    await until(() => socket.destroyed);
  });

  it("refuses a certificate that has expired", async () => {
    const { port, callers } = await serve(await authority.load("balsa:node:n1"));
    const old = await authority.files("balsa:client:old", { validity: expired() });
    const [cert, key] = [readFileSync(old.cert), readFileSync(old.key)];
    const ca = readFileSync(authority.ca);
    const socket = connectTls({ port, host: "127.0.0.1", ca, cert, key, ALPNProtocols: ["h2"] });
    expect(await answer(socket)).toMatch(/^its certificate expired on/);
    expect(callers[0]?.name).toBeUndefined();
    socket.destroy();
  });

  it("ends connections whose certificate is revoked, or whose authority is gone", async () => {
    const files = await authority.files("balsa:node:n1");
    const credentials = await TlsCredentials.load(files);
    const { port, address } = await serve(credentials);
    const alice = await authority.load("balsa:client:alice");
    const bob = await authority.load("balsa:client:bob");
    const [first, second] = [
      await call(port, alice, { address }),
      await call(port, bob, { address }),
    ];
    await Promise.all([answer(first), answer(second)]);
    credentials.endInvalid();
    credentials.revoked = new Set([alice.certificate?.serialNumber ?? ""]);
    credentials.endInvalid();
    await until(() => first.destroyed);
    expect(second.destroyed).toBe(false);
    const again = await call(port, alice, { address });
    expect(await answer(again)).toBe("its certificate was revoked");

    const next = await stranger.files("balsa:node:n1");
    for (const name of ["ca", "cert", "key"] as const) {
      writeFileSync(files[name], readFileSync(next[name]));
    }
    expect(await credentials.refresh()).toBe(true);
    credentials.endInvalid();
    await until(() => second.destroyed);
  });

  // A client that paused in the midst of its handshake once stayed connected.
  it("refuses a certificate whose authority is removed during the handshake", async () => {
    const files = await authority.files("balsa:node:n1");
    const credentials = await TlsCredentials.load(files);
    const { port, callers } = await serve(credentials);

    const removed = Promise.withResolvers<void>();
    const hello = Promise.withResolvers<void>();
    const relay = createServer((client) => {
      const server = connect(port, "127.0.0.1");
      server.pipe(client);
      client.once("data", (first) => {
        server.write(first);
        client.pause();
        server.once("data", () => hello.resolve());
        void removed.promise.then(() => client.pipe(server));
      });
    }).listen(0, "127.0.0.1");
    closing.push(relay);
    await once(relay, "listening");
    const { port: relayPort } = relay.address() as AddressInfo;

    const alice = await authority.load("balsa:client:alice");
    const called = call(relayPort, alice, { address: `127.0.0.1:${relayPort}` });
    await hello.promise;

    const next = await stranger.files("balsa:node:n1");
    for (const name of ["ca", "cert", "key"] as const) {
      writeFileSync(files[name], readFileSync(next[name]));
    }
    expect(await credentials.refresh()).toBe(true);

    removed.resolve();
    const socket = await called;
    await until(() => callers.length === 1);

    expect(callers[0]).toEqual({
      name: undefined,
      fault: "its certificate is from an authority that is not trusted any more",
    });
    socket.destroy();
  });

  // With a resumed session OpenSSL skips the certificate, whatever has become of it.
  it("resumes no session", async () => {
    const { port, sockets } = await serve(await authority.load("balsa:node:n1"));
    const ca = readFileSync(authority.ca);
    const options = { port, host: "127.0.0.1", ca, ALPNProtocols: ["h2"] };
    const first = connectTls(options);
    let session: Buffer | undefined;
    first.on("session", (given) => (session = given));
    await answer(first);
    await until(() => session !== undefined);
    const second = connectTls({ ...options, ...(session && { session }) });
    await answer(second);
    expect(second.isSessionReused()).toBe(false);
    expect(sockets.map((socket) => socket.isSessionReused())).toEqual([false, false]);
    for (const socket of [first, second]) socket.destroy();
  });

  it("closes connections that do not use TLS, or that stop during the handshake", async () => {
    const { port, callers } = await serve(await authority.load("balsa:node:n1"), 50);
    const [noise, silent] = [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")];
    for (const socket of [noise, silent]) socket.on("error", () => undefined).resume();
    noise.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    // The beginning of a ClientHello.
    silent.write(Buffer.from([0x16, 3, 1, 2, 0, 1]));
    await Promise.all([once(noise, "close"), once(silent, "close")]);
    expect(callers).toEqual([]);
  });
});

describe("a TLS client", () => {
  const reason = (address: string, called: Promise<unknown>) =>
    called.then(
      () => "connected",
      (thrown: Error) => thrown.message.replace(`${address}: no TLS connection: `, ""),
    );

  it("accepts the expected node, and no other", async () => {
    const { port, address } = await serve(await authority.load("balsa:node:n1"));
    const n2 = await authority.load("balsa:node:n2");
    const as = (node: string | undefined) => reason(address, call(port, n2, { address, node }));
    expect(await as("n1")).toBe("connected");
    expect(await as(undefined)).toBe("connected");
    expect(await as("n3")).toBe("its certificate is for balsa:node:n1, not for balsa:node:n3");
  });

  it("says in words what is wrong with the server", async () => {
    const { port, address } = await serve(await authority.load("balsa:node:n1"));
    const other = await stranger.load("balsa:client:alice");
    expect(await reason(address, call(port, other, { address }))).toMatch(
      /^its certificate is from an authority that .*ca.crt does not have$/,
    );
    const alice = await authority.load("balsa:client:alice");
    const elsewhere = `10.9.8.7:${port}`;
    expect(await reason(elsewhere, call(port, alice, { address: elsewhere }))).toMatch(
      /^its certificate is for other names: .*127\.0\.0\.1/,
    );
    const plain = createServer((socket) => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"));
    closing.push(plain.listen(0, "127.0.0.1"));
    await once(plain, "listening");
    const { port: plainPort } = plain.address() as AddressInfo;
    const there = `127.0.0.1:${plainPort}`;
    expect(await reason(there, call(plainPort, alice, { address: there }))).toBe(
      "it does not use TLS",
    );
  });

  // The certificate of a client is good for clients only, whoever listens with it.
  it("does not accept a client in the place of a node", async () => {
    const { port, address } = await serve(await authority.load("balsa:client:alice"));
    const bob = await authority.load("balsa:client:bob");
    expect(await reason(address, call(port, bob, { address }))).toBe(
      "its certificate is for another purpose",
    );
  });
});
