import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { errorAbout, messageAbout } from "../../src/common/log-hints.ts";
import { createTestCluster } from "../../src/testing/index.ts";

describe("a message about a named log", () => {
  it.each([
    ["it failed", "log a.b: it failed"],
    ["log a.b: it failed", "log a.b: it failed"],
    ["the log a.b is full", "the log a.b is full"],
    ["the log a.b2 or the log axb", "log a.b: the log a.b2 or the log axb"],
    ["run `balsa status`", "log a.b: run `balsa status --log a.b`"],
    ["run `balsa status --log a.b`", "log a.b: run `balsa status --log a.b`"],
  ])("names the log once: %s", (message, named) => {
    expect(messageAbout("a.b", message)).toBe(named);
  });

  it("names a partition once, and its topic in a change of settings", () => {
    expect(messageAbout("-t@2", "log -t@2: `balsa status`, `balsa config set a=b`")).toBe(
      "log -t@2: `balsa status --log=-t@2`, `balsa config set a=b --log=-t`",
    );
  });

  it.each([
    ["t@0", "it is full", "log t@0: it is full"],
    ["t", "log t@2: it is full", "log t@2: it is full"],
    ["t@0", "log t: the setting is invalid", "log t: the setting is invalid"],
    ["t@1", "log t@0: it is full", "log t@1: log t@0: it is full"],
  ])("tells the partition %s from its topic in: %s", (log, message, named) => {
    expect(messageAbout(log, message)).toBe(named);
  });

  it("keeps the details of its error", () => {
    const details = { outcome: "unknown", actualOffset: null, term: 3, retryAfterMs: 7 } as const;
    const error = new LogError("TIMEOUT", "it failed", details);
    expect(errorAbout("orders", error)).toMatchObject({ ...details, code: "TIMEOUT" });
    expect(errorAbout("default", error)).toBe(error);
  });

  it("reaches a program for a refused append, a timeout and a read by key", async () => {
    await using cluster = await createTestCluster(3, { seed: 1 });
    const log = await (await cluster.connect()).logs.create("orders");
    const ofOrders = { message: expect.stringContaining("log orders: ") };
    const append = log.producer().append({ value: "a" }, { expect: { nextOffset: 5 } });
    await expect(append).rejects.toMatchObject({ ...ofOrders, code: "EXPECTATION_FAILED" });
    await expect(log.view().get("key")).rejects.toMatchObject({
      ...ofOrders,
      hint: expect.stringMatching(/compact --log orders` .* deletes all records of a key/),
    });
    for (const node of cluster.nodes) cluster.kill(node);
    await expect(log.offsets({ timeoutMs: 100 })).rejects.toMatchObject(ofOrders);
  });
});
