import fs from "node:fs";
import { afterEach, describe, expect, it, vi } from "vitest";
import { Addresses } from "../../src/testcontainers/addresses.ts";
import { BalsaContainer } from "../../src/testcontainers/index.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

describe("BalsaContainer", () => {
  it.each<readonly [string, (balsa: BalsaContainer) => unknown]>([
    ["the image is", () => new BalsaContainer({ nodes: 3 } as never)],
    ["the image is 3", () => new BalsaContainer(3 as never)],
    ["is not built here", () => new BalsaContainer("balsa").withBaseImage("node")],
    ['a cluster of "3" nodes', (balsa) => balsa.withNodes("3" as never)],
    ["chooses listen.client itself", (balsa) => balsa.withConfig({ "listen.client": ":1" })],
    ["has no TLS", (balsa) => balsa.withConfig({ "tls.ca": "ca.crt" })],
    ["the network is not started", (balsa) => balsa.withNetwork(Promise.resolve() as never)],
    ["cannot be reused", (balsa) => balsa.withReuse()],
  ])("refuses a mistake at once: %s", (message, mistake) => {
    expect(() => mistake(new BalsaContainer())).toThrow(message);
  });

  it("says that no engine answers", async () => {
    // Testcontainers then finds neither a socket nor a file of settings.
    vi.spyOn(fs, "existsSync").mockReturnValue(false);
    vi.stubEnv("DOCKER_HOST", undefined);
    await expect(new BalsaContainer().start()).rejects.toMatchObject({
      code: "UNAVAILABLE",
      message: expect.stringContaining("no container engine answers") as string,
    });
  });

  it.each([
    ["localhost", "127.0.0.1", "n1=n1.c.testcontainers.localhost:1"],
    ["172.17.0.1", "172.17.0.1", "n1=172.17.0.1:1"],
  ])("publishes the ports of an engine at %s only on %s", (engine, published, advertised) => {
    const addresses = new Addresses("c", engine, [1, 2, 3]);
    expect(addresses.publishedOn).toBe(published);
    expect(addresses.environment("n1", false)["BALSA_CLIENTS"]).toBe(advertised);
  });
});
