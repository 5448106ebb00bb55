import { describe, expect, it } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { within } from "../../src/common/scope.ts";
import { createLog } from "../../src/service/logs.ts";

const LOG = { id: "1-9f2c4be01a7d3355", name: "orders" };

/** Calls a node that creates the log, loses the lead, and never opens the log. */
function create(list, token = "") {
  const node = {
    catalogue: { create: async () => LOG, list },
    defaultLog: { status: () => ({ raft: { role: "follower" } }), onChange: () => () => undefined },
    waitForLeader: (_id, signal) => within(signal, new Promise(() => undefined)),
  };
  const request = { name: LOG.name, settings: null, unlimited: [], token };
  return createLog({ node }, request, new AbortController().signal, {});
}

describe("the creation of a log that has no leader yet", () => {
  it("succeeds if somebody deletes the log meanwhile", async () => {
    expect(await create(async () => [])).toMatchObject({ id: LOG.id });
  });

  it("sends a caller with a token to the next leader", async () => {
    const retry = { code: "UNAVAILABLE", outcome: "unknown" };
    await expect(create(async () => [LOG], "9f2c4be01a7d3355")).rejects.toMatchObject(retry);
  });

  it("is not reported as failed if the node stops meanwhile", async () => {
    const stopped = () => Promise.reject(new LogError("UNAVAILABLE", "the node stops"));
    await expect(create(stopped)).rejects.toMatchObject({ outcome: "unknown" });
  });
});
