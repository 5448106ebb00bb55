import { describe, expect, it } from "vitest";
import { proxyOf } from "../../src/wire/proxy-choice.ts";

const isDirect = (host: string, env: NodeJS.ProcessEnv) =>
  proxyOf(`${host}:7101`, { http_proxy: "http://proxy.test", ...env }) === undefined;

describe("The exceptions from a proxy", () => {
  it.each([
    ["*", "n1.corp.test", true],
    ["*", "10.1.2.3", true],
    ["corp.test", "corp.test", true],
    [".corp.test", "corp.test", true],
    ["a.test, CORP.test.", "n1.Corp.test", true],
    ["corp.test", "n1.corp.test.", true],
    ["a.test, 10.0.0.0/8", "10.1.2.3", true],
    ["10.1.2.3", "10.1.2.3", true],
    ["fd00::/8", "[fd00::1]", true],
    ["fd00:0::1", "[fd00::1]", true],
    ["", "n1.corp.test", false],
    ["corp.test", "corp.test.org", false],
    ["*.corp.test", "n1.corp.test", false],
    ["10.0.0.0/16", "10.1.2.3", false],
    ["10.0.0.0/33,10.0.0.0/x,/,::/0", "10.1.2.3", false],
  ])("are as in curl: %j for %s", (list, host, direct) => {
    expect(isDirect(host, { no_proxy: list })).toBe(direct);
    expect(isDirect(host, { NO_PROXY: list })).toBe(direct);
  });

  it("include the names of test containers", () => {
    expect(isDirect("n1.a.testcontainers.internal", {})).toBe(true);
    expect(isDirect("n1.a.testcontainers.localhost", {})).toBe(true);
    expect(isDirect("n1.localhost", {})).toBe(false);
  });

  it("come from the first variable that is set", () => {
    expect(isDirect("n1", { no_proxy: "n2", NO_PROXY: "n1" })).toBe(false);
    expect(isDirect("n1", { no_grpc_proxy: "n1", no_proxy: "n2" })).toBe(true);
  });

  it.each(["rp.test", "other.test,"])("include any ending, as for grpc-js: %j", (list) => {
    expect(isDirect("corp.test", { no_proxy: list })).toBe(true);
    expect(isDirect("corp.test", { NO_PROXY: list })).toBe(false);
  });
});

describe("The proxy", () => {
  it("has port 80 by default, and must have an http URL", () => {
    expect(proxyOf("n1:1", { https_proxy: "http://p" })?.address).toBe("p:80");
    for (const url of ["socks5://p:1", "p:3128", "?"]) {
      expect(proxyOf("n1:1", { http_proxy: url })).toBeUndefined();
    }
  });
});
