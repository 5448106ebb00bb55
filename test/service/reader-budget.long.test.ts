import { once } from "node:events";
import { connect, constants } from "node:http2";
import { describe, expect, it, onTestFinished } from "vitest";
import { NODE_LIMITS } from "../../src/common/node-limits.ts";
import { ReaderBudget, ReaderShare } from "../../src/service/reader-budget.ts";
import { startService } from "../../src/service/server.ts";
import type { CallLink } from "../../src/wire/call-network.ts";
import { logService } from "../../src/wire/protos.ts";
import { FakeNode } from "../support/fake-node.ts";
import { batchOf, observe, RawLogClient } from "../support/raw-log-client.ts";
import { until } from "../support/until.ts";

const MIB = 1 << 20;

const otherLink = (): CallLink => ({ isBlocked: () => false });

/** A budget of 8 MiB and two reads, whose time belongs to the test. */
class Readers {
  readonly evicted: ReaderShare[] = [];
  isBlocked = false;
  readonly link: CallLink = { isBlocked: () => this.isBlocked };
  readonly timers: (() => void)[] = [];
  readonly budget = new ReaderBudget(
    { readerBytes: 8 * MIB, reads: 2 },
    {
      after: (_delayMs, run) => {
        this.timers.push(run);
        return () => undefined;
      },
      defer: queueMicrotask,
    },
  );

  add(bytes = 0, link = this.link): ReaderShare {
    const share: ReaderShare = new ReaderShare(this.budget, () => this.evicted.push(share), link);
    share.queued(bytes);
    return share;
  }

  /** Adds readers that each hold 1 MiB. */
  fill(count: number): ReaderShare[] {
    return Array.from({ length: count }, () => this.add(MIB));
  }

  tick(times: number): void {
    for (let i = 0; i < times; i++) this.timers.shift()?.();
  }
}

describe("The budget of all readers", () => {
  it("makes messages smaller from a quarter on, and ends nobody while it has room", () => {
    const readers = new Readers();
    readers.fill(1);
    expect([readers.budget.allowed(MIB), readers.timers]).toEqual([MIB, []]);
    readers.fill(6);
    readers.tick(1000);
    expect([readers.budget.allowed(MIB), readers.evicted]).toEqual([64 << 10, []]);
  });

  it("lets a read wait until a healthy reader has taken its message", async () => {
    const readers = new Readers();
    const [first] = readers.fill(8);
    const turn = readers.budget.beginRead(readers.add());
    first?.sent(MIB);
    await expect(turn).resolves.toBeUndefined();
    expect(readers.evicted).toEqual([]);
  });

  it("ends stalled readers to make room, but is patient with the older half", async () => {
    const readers = new Readers();
    const stalled = readers.fill(8);
    const turn = readers.budget.beginRead(readers.add());
    readers.tick(11);
    await expect(turn).resolves.toBeUndefined();
    readers.tick(300);
    readers.fill(1);
    expect(readers.evicted.map((share) => stalled.indexOf(share))).toEqual([4, 0]);
  });

  it("does not end a reader that takes its record piece by piece", () => {
    const readers = new Readers();
    readers.fill(7);
    const moving = readers.add(MIB);
    for (let piece = 0; piece < 20; piece++) {
      readers.fill(1);
      readers.tick(5);
      moving.moved();
    }
    expect(readers.evicted.length).toBeGreaterThan(8);
    expect(readers.evicted).not.toContain(moving);
  });

  it("keeps counting what a blocked connection holds, and serves the others", () => {
    const readers = new Readers();
    readers.isBlocked = true;
    readers.fill(8);
    readers.tick(200);
    expect([readers.budget.used, readers.evicted]).toEqual([8 * MIB, []]);
    expect(readers.budget.beginRead(readers.add())).toBeInstanceOf(Promise);
    expect(readers.budget.beginRead(readers.add(0, otherLink()))).toBeUndefined();
    readers.isBlocked = false;
    readers.tick(1);
    expect(readers.budget.used).toBe(7 * MIB);
  });

  it("does not end a slow reader for what another connection holds", () => {
    const readers = new Readers();
    readers.isBlocked = true;
    readers.fill(8);
    readers.add(MIB, otherLink());
    readers.tick(200);
    expect(readers.evicted).toEqual([]);
  });

  it("makes every connection wait when the reserve is used up", () => {
    const readers = new Readers();
    readers.fill(12);
    expect(readers.budget.beginRead(readers.add(0, otherLink()))).toBeInstanceOf(Promise);
  });

  it("bounds the answers that do not wait for room", () => {
    const readers = new Readers();
    readers.fill(100);
    expect([readers.budget.used, readers.evicted.length]).toEqual([16 * MIB, 84]);
  });

  it("passes on the turns of reads that hang, but not to a reader that has left", async () => {
    const readers = new Readers();
    const shares = [readers.add(), readers.add(), readers.add(), readers.add()];
    const [first, second, left, last] = shares.map((share) => readers.budget.beginRead(share));
    expect([first, second]).toEqual([undefined, undefined]);
    shares[2]?.close();
    readers.tick(2);
    await expect(left).rejects.toMatchObject({ code: "ABORTED" });
    await expect(last).resolves.toBeUndefined();
  });

  it.each(["Tail", "Read"] as const)("serves a tail beside stalled calls of %s", async (name) => {
    const node = new FakeNode("n1");
    node.limits = { ...NODE_LIMITS, readerBytes: MIB };
    node.lead(1);
    const batch = { payload: batchOf("x".repeat(300_000)), recordCount: 1, producer: undefined };
    await new Promise((resolve) => node.append(batch, resolve));
    const service = await startService({ node, listen: ":0", version: "test" });
    onTestFinished(() => service.close());
    const session = connect(`http://${service.address}`);
    const { path } = logService()[name];
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
    const emptyMessage = Buffer.alloc(5);
    const stalled = Array.from({ length: 5 }, () => session.request(headers).end(emptyMessage));
    await Promise.race(stalled.map((stream) => once(stream, "error")));
    expect(stalled.map(({ rstCode }) => rstCode)).toContain(constants.NGHTTP2_ENHANCE_YOUR_CALM);

    using log = new RawLogClient(service.address);
    const healthy = log.tail({});
    const seen = observe(healthy);
    await until(() => seen.messages.at(-1)?.nextOffset === 1);
    healthy.cancel();
    session.destroy();
    await until(() => service.log.context.readers.used === 0);
  });
});
