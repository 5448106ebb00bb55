import { describe, expect, it } from "vitest";
import { createNode } from "../../src/embedding/create-node.ts";
import { connect } from "../../src/index.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";

const refusal = (words: string) => ({
  code: "INVALID_ARGUMENT",
  message: expect.stringContaining(words),
  hint: expect.any(String),
});

describe("A program in plain JavaScript", () => {
  const endpoints = "127.0.0.1:1";

  it.each([
    [undefined, "the first argument of connect() is undefined"],
    [null, "the first argument of connect() is null"],
    [7101, "the first argument of connect() is 7101"],
    [[], "no endpoint was given"],
    [{ endpoints: 7101 }, "an endpoint is 7101"],
    [{ endpoints: [endpoints, undefined] }, "an endpoint is undefined"],
    [{ endpoints, tls: true }, "tls is a boolean"],
    [{ endpoints, tls: {} }, "tls has no ca"],
    [{ endpoints, token: Buffer.from("a") }, "the token is a"],
  ])("learns what is wrong with connect(%j)", async (given, words) => {
    await expect(connect(given as never)).rejects.toMatchObject(refusal(words));
  });

  it("learns which argument of a call is missing or of the wrong type", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses });
    const none = undefined as never;
    const calls = [
      [() => createNode(none), "the argument of createNode() is undefined"],
      [() => createNode({ stateMachine: none, config: {} as never }), "config is an Object"],
      [() => client.admin.changeSettings(none), "the change is undefined"],
      [() => client.admin.seekGroup("g", none), "the new position is undefined"],
      [() => client.group("g").seek(none), "the new position is undefined"],
      [() => client.offsets({ signal: new AbortController() as never }), "not an AbortSignal"],
    ] as const;
    for (const [call, words] of calls) await expect(call()).rejects.toMatchObject(refusal(words));
  });

  it("may give null for options, a signal, tls and token", async () => {
    await using cluster = await startFakeCluster(1);
    const none = null as never;
    const options = { endpoints: cluster.addresses, tls: none, token: none };
    await using client = await connect(options, none);
    await client.producer().append({ key: "k", value: "v" });
    expect(await client.offsets(none)).toEqual(await client.offsets({ signal: none }));
    expect(await client.view(none).entry("k", none)).toMatchObject({ offset: 0 });
    expect(await client.admin.members(none)).toEqual(await client.admin.members());
    expect([client.tail(none).lag, client.group("g", none).generation]).toEqual([0, 0]);
  });
});
