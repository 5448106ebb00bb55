import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { balsa } from "./run-balsa.ts";

it("replaces an authority without a key only when asked, and says who is locked out", async () => {
  const dir = mkdtempSync(join(tmpdir(), "balsa-certs-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const certs = (...words: readonly string[]) => balsa(["certs", ...words, "--dir", dir]);
  await certs("create", "n1");
  const authority = readFileSync(join(dir, "ca.crt"), "utf8");
  rmSync(join(dir, "ca.key"));
  expect((await certs("create", "n2")).code).toBe(3);
  expect(readFileSync(join(dir, "ca.crt"), "utf8")).toBe(authority);
  await certs("renew", "--new-authority");
  expect((await certs("renew", "--only-authority")).stderr).toContain("`balsa certs renew n1 ");
  writeFileSync(join(dir, "n1.crt"), "garbage");
  expect((await certs("renew", "n1")).stderr).toContain("n1.crt: has no valid certificate");
});
