import { describe, expect, it } from "vitest";
import { parseAccess } from "../../../src/node/config/access-file.ts";
import { withWithdrawals } from "../../../src/node/config/access-withdrawals.ts";

const CI = `  ci:\n    sha256: ${"a".repeat(64)}\n    rights: [append]\n    expires: 2030-01-31\n`;
const FILE = `clients:
  admin: [read:*, append:*, admin] # the operator
  ci: &worker [read:orders, append]
  twin: *worker
  shop:
    - read:shop-*
anonymous: [metrics]
revoked: [8C36]
tokens:
${CI}  "night job": {"sha256":"${"B".repeat(64)}","rights":["read"]}
`;
const VALID = parseAccess("access.yaml", FILE);

/** Returns the rules after an edit, next to a mistake that makes the file invalid YAML. */
const after = (from: string, to: string) => withWithdrawals(VALID, `${FILE.replace(from, to)}\t[`);

describe("An access file with a mistake", () => {
  it.each([
    ["a tab", "  shop:", "\tshop:"],
    ["an open bracket", "append:*, admin]", "append:*, admin"],
    ["an open quote", "[metrics]", '["metrics]'],
    ["a misspelled section", "tokens:", "tokns:"],
    ["a misspelled new right", "[append]", "[append, reed]"],
    ["a new right", "[append]", "[append, admin]"],
    ["a wider right", "read:shop-*", "read:*"],
    ["a space in a new right", "[read:orders,", "[read: bills, read:orders,"],
    ["a space in a new item", "    - read:shop", "    - admin: bills\n    - read:shop"],
    ["a space before a colon, which YAML allows", "  admin:", "  admin :"],
    ["an unknown key before a token's hash", "    sha256:", "    owner: ops\n    sha256:"],
    ["an unknown key before a token's rights", "    rights:", "    expiry: never\n    rights:"],
    ["a new client", "  twin:", "  eve: [admin]\n  twin:"],
    ["a later expiry", "2030", "2031"],
    ["a malformed expiry", "2030-01-31", "2020-1"],
    ["a deleted revocation", "8C36", ""],
  ])("changes no right because of %s", (_, from, to) => {
    expect(after(from, to)).toEqual(VALID);
  });

  it.each([
    ["is deleted", CI, ""],
    ["is commented out", CI, CI.replaceAll(/^ /gm, "#")],
    ["has lost its name", "  ci:\n", ""],
    ["has another name", "  ci:\n", "  cd:\n"],
    ["has another hash", "aaaa", "cccc"],
  ])("withdraws a token that %s", (_, from, to) => {
    expect(after(from, to)).toEqual({ ...VALID, tokens: VALID.tokens.slice(1) });
  });

  it("withdraws the rights that a caller's entry no longer has", () => {
    const rightsOf = (name: string, from: string, to: string) => after(from, to).clients.get(name);

    expect(rightsOf("ci", "  ci: &worker", "  other: &worker")).toEqual([]);
    expect(rightsOf("ci", "read:orders, append", "read:orders")).toEqual(["read:orders"]);
    expect(rightsOf("shop", "read:shop-*", "inspect:shop-1")).toEqual(["inspect:shop-1"]);
    expect(rightsOf("admin", "read:*, append:*, admin", "admin:*")).toEqual(["admin:*"]);
    expect(after("[metrics]", "[]").anonymous).toEqual([]);
    expect(after("[append]", "[]").tokens[0].rights).toEqual([]);
    expect(after("2030", "2020").tokens[0].expiresMs).toBe(Date.parse("2020-01-31"));
  });

  it("withdraws the right that the client monitor has without an entry", () => {
    expect(after("  twin:", "  monitor: []\n  twin:").clients.get("monitor")).toEqual([]);

    const listed = parseAccess("access.yaml", "clients: { monitor: [metrics, inspect] }");
    expect(withWithdrawals(listed, "clients: {").clients.get("monitor")).toEqual(["metrics"]);
  });

  it("revokes a certificate", () => {
    expect(after("8C36", "leaf: 2B, 3C").revoked).toEqual(new Set(["8C36", "leaf:2B", "3C"]));

    const { revoked } = after("tokens:", 'revoked: ["1f:0a", leaf:2B] # 3C\ntokens:');
    expect(revoked).toEqual(new Set(["8C36", "1F0A", "leaf:2B"]));
  });

  it("withdraws nothing if it has no section, as after > in place of >>", () => {
    expect(withWithdrawals(VALID, CI)).toBeUndefined();
  });
});
