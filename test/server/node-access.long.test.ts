// @module-tag macos
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { validFor } from "../../src/cli/authority.ts";
import { NodeMetrics } from "../../src/replica/observers/metrics/metrics.ts";
import { TestAuthority } from "../support/certificates.ts";
import { checkUntil, openAccess, watch } from "./watched-access.ts";

let authority: TestAuthority;
beforeEach(async () => (authority = await TestAuthority.create()));
afterEach(() => authority[Symbol.dispose]());

/** Opens n1 with a certificate of 200 days' life, of which `days` are left. */
async function open(days: number, accessFile?: string) {
  const { to } = validFor(days);
  const validity = { from: new Date(to.getTime() - 200 * 86_400_000), to };
  return openAccess(await authority.files("balsa:node:n1", { validity }), accessFile);
}

describe("a node's certificate", () => {
  it("has its expiry as a metric, and a warning in the last 30 days", async () => {
    const { access, warnings } = await open(29);
    expect(warnings.filter((warning) => warning.includes("n1.crt"))).toEqual([
      expect.stringMatching(/^\/n1.crt expires on \d{4}-\d\d-\d\d: `balsa certs renew`$/),
    ]);
    const metrics = new NodeMetrics();
    access.addMetrics(metrics);
    const [expiry] = metrics.collect();
    const ofNode = expiry?.samples.find(({ labels }) => labels["of"] === "node");
    expect(Math.ceil((ofNode?.value ?? 0) / 86_400)).toBe(29);
  });

  it("causes no warning before its last 30 days", async () => {
    const { warnings } = await open(31);
    expect(warnings.filter((warning) => warning.includes("n1.crt"))).toEqual([]);
  });
});

it("reports a key file that cannot be read again as a problem", async () => {
  const { access } = await open(90);
  const check = watch(access);
  writeFileSync(access.tls?.files.key ?? "", "half a key");
  await checkUntil("the problem", check, () => access.problems.length > 0);
  expect(access.problems).toMatchObject([{ kind: "certificateFiles" }]);
});

it("reconnects to the other nodes also if a call has loaded the new files first", async () => {
  const { access } = await open(90);
  const renewConnections = vi.fn<() => Promise<void>>(async () => {});
  const check = watch(access, { hasPeers: true }, { renewConnections });
  await authority.files("balsa:node:n1");
  expect(await access.tls?.refresh()).toBe(true);
  const { problems } = access;
  await checkUntil("the files are read", check, () => access.problems !== problems);
  expect(renewConnections).toHaveBeenCalledOnce();
});

it("has the same hash for access files that differ only in order and comments", async () => {
  const hashOf = async (text: string | undefined) => {
    const path = join(authority.directory, "hashed.yaml");
    writeFileSync(path, text ?? "");
    const metrics = new NodeMetrics();
    (await open(90, text && path)).access.addMetrics(metrics);
    return metrics.collect().find(({ name }) => name === "balsa_file_hash")?.samples[0]?.value;
  };
  const hash = await hashOf("clients: { alice: [read, append], bob: [read] }");
  expect(await hashOf("# n2\nclients: { bob: [read], alice: [append, read] }")).toBe(hash);
  expect(await hashOf("clients: { alice: [read], bob: [read, append] }")).not.toBe(hash);
  expect(await hashOf(undefined)).toBe(0);
});

describe("an access file with a mistake", () => {
  it("stops a node from starting, and is reported once by a running node", async () => {
    const path = join(authority.directory, "access.yaml");
    writeFileSync(path, "clients: { alice: [reed] }");
    await expect(open(90, path)).rejects.toThrow("a right is one of read, append, admin");
    writeFileSync(path, "clients: { alice: [read] }");
    const { access, warnings } = await open(90, path);
    const before = warnings.length;
    const check = watch(access);
    writeFileSync(path, "clients: { alice: [reed] }");
    await checkUntil("the warning", check, () => warnings.length > before);
    expect(warnings.at(-1)).toMatch(/access.yaml:1: .*, the file can only withdraw rights$/);
    expect(access.problems).toMatchObject([{ kind: "accessFile", severity: "critical" }]);
    writeFileSync(path, "clients: { bob: [append] }");
    await checkUntil("new rules", check, () => access.access.rules?.clients.has("bob"));
    await checkUntil("the end of the problem", check, () => access.problems.length === 0);
    expect(warnings.length).toBe(before + 1);
  });

  it("withdraws a token and revokes a certificate, also if the file is then lost", async () => {
    const path = join(authority.directory, "access.yaml");
    const token = `tokens: { ci: { sha256: ${"a".repeat(64)}, rights: [append] } }`;
    writeFileSync(path, `clients: { alice: [read] }\n${token}`);
    const { access } = await open(90, path);
    const check = watch(access);
    const expectWithdrawn = () => {
      expect(access.access.rules?.tokens).toEqual([]);
      expect(access.tls?.revoked).toEqual(new Set(["1A"]));
      expect(access.access.rules?.clients).toEqual(new Map([["alice", ["read"]]]));
    };

    writeFileSync(path, "clients: { alice: [read], bob: [read]\nrevoked: [1A]");
    await checkUntil("the problem", check, () => access.problems.length > 0);
    expectWithdrawn();

    rmSync(path);
    await checkUntil("the loss", check, () => access.problems[0]?.what.endsWith("stays in force"));
    expectWithdrawn();
  });
});

describe("an access file that is a pipe", () => {
  it("is read once, and the certificates are still watched", async () => {
    const path = join(authority.directory, "pipe");
    execFileSync("mkfifo", [path]);
    const [{ access }] = await Promise.all([open(90, path), writeFile(path, "revoked: [1A]")]);
    const check = watch(access);
    // The second renewal shows that the check after the first did not wait for the pipe.
    for (const renewal of ["first", "second"]) {
      const { cert } = await authority.files("balsa:node:n1");
      const pem = readFileSync(cert, "utf8");
      await checkUntil(`the ${renewal} renewal`, check, () => access.tls?.options.cert === pem);
    }
    expect(access.tls?.revoked).toEqual(new Set(["1A"]));
  });
});

describe("an access file that is being written", () => {
  // If a node read the file while it was empty, nobody would have any right, and a mistake in the
  // next version of the file would keep it that way.
  it("takes no rights away", async () => {
    const path = join(authority.directory, "access.yaml");
    const rules = (name: string) => `clients: { ${name}: [read] }`;
    writeFileSync(path, rules("alice"));
    const { access } = await open(90, path);
    const check = watch(access);
    const seen = new Set<string>();
    // Every check finds the file empty.
    for (let version = 0; version < 10; version++) {
      writeFileSync(path, "");
      check();
      await sleep(30);
      seen.add([...(access.access.rules?.clients.keys() ?? [])].join());
      writeFileSync(path, rules(`bob${version}`));
    }
    await checkUntil("the last version", check, () => access.access.rules?.clients.has("bob9"));
    expect([...seen]).toEqual(["alice"]);
  });
});
