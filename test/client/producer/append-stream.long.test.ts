import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import {
  type AppendStream,
  LeaderLivenessCheck,
} from "../../../src/client/producer/append-stream.ts";
import type { ClientContext } from "../../../src/client/connection/calls.ts";
import { RetryBudget } from "../../../src/client/connection/retry-budget.ts";
import { systemClock, systemScheduler } from "../../../src/common/system-platform.ts";
import { type Client, codecs, connect, type Producer } from "../../../src/index.ts";
import { type FakeCluster, startFakeCluster } from "../../support/fake-cluster.ts";
import type { FakeNode } from "../../support/fake-node.ts";
import { until } from "../../support/until.ts";

let cluster: FakeCluster;
let client: Client;
let producer: Producer<string>;
let n1: FakeNode;
let n2: FakeNode;
/** How often n2 was asked for its status. */
let asked: number;

beforeEach(async () => {
  cluster = await startFakeCluster(3);
  n1 = cluster.node("n1");
  n2 = cluster.node("n2");
  client = await connect({ endpoints: cluster.addresses });
  producer = client.producer<string>({ codec: codecs.text, batchRecords: 1 });
  await producer.append({ value: "a" });
  asked = 0;
  const status = n2.status.bind(n2);
  n2.status = () => {
    asked++;
    return status();
  };
});

afterEach(async () => {
  for (const node of cluster.nodes) node.autoCommit = true;
  n1.commitAll();
  await client.close();
  await cluster[Symbol.asyncDispose]();
});

describe("A producer whose client has many unanswered batches", () => {
  async function appendInTurns(other: Producer<string>) {
    const acks = [];
    for (const value of ["x", "y", "z"]) {
      acks.push(other.append({ value }));
      await new Promise(setImmediate);
    }
    n1.autoCommit = true;
    n1.commitAll();
    return (await Promise.all(acks)).map(({ index }) => index);
  }

  it.each([
    [32, 2],
    [31, 3],
  ])("adds to %i of them three appends in %i batches", async (unanswered, batches) => {
    const other = client.producer<string>({ codec: codecs.text });
    await other.append({ value: "first" });
    n1.autoCommit = false;
    const waiting = Array.from({ length: unanswered }, () => producer.append({ value: "b" }));
    await until(() => n1.nextOffset === 2 + unanswered);
    expect(new Set(await appendInTurns(other)).size).toBe(batches);
    await Promise.all(waiting);
    n1.autoCommit = false;
    expect(new Set(await appendInTurns(other)).size).toBe(3);
  });
});

// The silent node answers pings and keeps its streams: only the other nodes know the new leader.
describe("An append whose leader is silent", () => {
  it("goes to the leader of a newer term, which the old leader does not know", async () => {
    n1.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1, 2);
    n2.lead(2);
    expect(await second).toMatchObject({ offset: 1, term: 2 });
  });

  it("is not written again when the newer leader has it", async () => {
    n1.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1);
    n2.lead(2);
    expect(await second).toMatchObject({ offset: 1, term: 1 });
    expect(await producer.append({ value: "c" })).toMatchObject({ offset: 2, term: 2 });
  });

  it("waits as long as no node leads a newer term", async () => {
    n1.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    // This is a former leader that does not yet know that it was replaced.
    n2.leaderId = "n2";
    await until(() => asked > 1);
    n1.commitAll();
    expect(await second).toMatchObject({ offset: 1, term: 1 });
    expect(n2.nextOffset).toBe(0);
  });
});

describe("LeaderLivenessCheck", () => {
  it("asks another node only after waiting half a second for an answer", async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    let asked = 0;

    const context = {
      endpoints: { addresses: ["here", "there"] },
      clock: systemClock,
      scheduler: systemScheduler,
      background: systemScheduler,
      retryBudget: new RetryBudget(systemClock, systemScheduler),
      binding: {
        channel(address: string) {
          expect(address).toBe("there");
          asked++;
          return new Promise(() => undefined);
        },
      },
      closing: new AbortController().signal,
    } as unknown as ClientContext;

    const stream = { address: "here", heardMs: 0, owesAnswer: false };
    using _ = new LeaderLivenessCheck(context, stream as unknown as AppendStream, 1);
    const pass = () => vi.advanceTimersByTimeAsync(250);

    for (let turn = 0; turn < 8; turn++) await pass();
    stream.owesAnswer = true;
    for (let turn = 0; turn < 8; turn++) {
      stream.heardMs = performance.now();
      await pass();
    }
    expect(asked).toBe(0);

    await pass();
    expect(asked).toBe(1);
  });
});
