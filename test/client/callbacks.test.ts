import { describe, expect, it, vi } from "vitest";
import { within } from "../../src/common/scope.ts";
import { connect } from "../../src/index.ts";
import { ClientConnections } from "../../src/wire/grpc/client-connections.ts";
import { startFakeCluster } from "../support/fake-cluster.ts";
import { LONG_RETRY, turns } from "../support/until.ts";

/** Returns the process warnings during `action`, and fails on an unhandled rejection. */
async function survive(action: () => Promise<unknown>): Promise<string[]> {
  using emit = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const unhandled: unknown[] = [];
  const note = (reason: unknown) => unhandled.push(reason);
  process.on("unhandledRejection", note);
  try {
    await action();
    await turns(2);
  } finally {
    process.off("unhandledRejection", note);
  }
  expect(unhandled).toEqual([]);
  return emit.mock.calls.map(([text]) => `${text}`);
}

const throwing = (message: string) => (): never => {
  throw new Error(message);
};
/** An async callback typed as a plain function, because JavaScript callers can pass one. */
const rejecting = (message: string) => (() => Promise.reject(new Error(message))) as () => never;

describe("A callback that fails", () => {
  it("becomes a warning if it is a leader listener, and disturbs no append", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses, retry: false });
    const later = vi.fn<() => void>();
    client.on("leader", throwing("at once")).on("leader", rejecting("later")).on("leader", later);
    expect(await survive(() => client.producer().append("a"))).toEqual([
      expect.stringContaining("on() has a listener that failed: at once"),
      expect.stringContaining("on() has a listener that failed: later"),
    ]);
    expect(later).toHaveBeenCalledOnce();
  });

  it.each(["tail", "group"])("ends the loop of a %s if it is an async onSkipped", async (kind) => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    for (const value of ["a", "b"]) await client.producer().append(value);
    for (const node of cluster.nodes) node.logStartOffset = 1;
    const onSkipped = rejecting("no pager");
    const options = { from: { offset: 0 }, onTrimmed: "skip-to-start", onSkipped } as const;
    const records =
      kind === "tail"
        ? client.tail(options)
        : client.group("billing", { ...options, autoCommit: true });
    await survive(() => expect(records[Symbol.asyncIterator]().next()).rejects.toThrow("no pager"));
  });

  it("fails the call if it is an async token function", async () => {
    await using cluster = await startFakeCluster(1);
    const options = { endpoints: cluster.addresses, token: rejecting("no vault") };
    await survive(() => expect(connect(options)).rejects.toThrow('"token" returned a promise'));
  });

  it("is refused as a listener of any other event than the leader", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses });
    expect(() => client.on("error" as never, () => {})).toThrow('there is no event "error"');
  });

  it("does not use up the client's streams if it is the token function", async () => {
    await using cluster = await startFakeCluster(1);
    const connections = new ClientConnections({ token: throwing("no vault") });
    const channel = connections.channel(cluster.addressOf("n1"));
    const listener = { message: () => {}, end: () => {} };
    for (let attempt = 0; attempt < 3100; attempt++) {
      expect(() => channel.duplex("GetStream", listener, false)).toThrow("no vault");
    }
    connections.close();
  });
});

describe("A promise that the program never asked for", () => {
  it("does not end the process when a logger reads lastSequence", async () => {
    await using cluster = await startFakeCluster(1);
    await using client = await connect({ endpoints: cluster.addresses, retry: LONG_RETRY });
    const producer = client.producer();
    await survive(async () => Reflect.has(producer.lastSequence, "then"));
    await expect(producer.lastSequence).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("does not end the process when the wait for it was aborted before it began", async () => {
    const wait = () => within(AbortSignal.abort(), Promise.reject(new Error("too late")));
    await survive(() => expect(wait()).rejects.toMatchObject({ code: "ABORTED" }));
  });
});
