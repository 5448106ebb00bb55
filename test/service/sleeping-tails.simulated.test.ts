import { describe, expect, it, vi } from "vitest";
import { NODE_LIMITS } from "../../src/common/node-limits.ts";
import { Offset } from "../../src/common/brand.ts";
import { LogError } from "../../src/common/errors.ts";
import { seededRandom } from "../../src/common/platform.ts";
import type { LogNode } from "../../src/node/node.ts";
import type { LogReader } from "../../src/replica/reads/log-reader.ts";
import { KeyReads } from "../../src/features/keys/read-newest.ts";
import type { ServiceContext } from "../../src/service/context.ts";
import { KeyDispatchers } from "../../src/service/key-dispatcher.ts";
import { MAX_POSITION_DELAY_MS } from "../../src/service/position-pacer.ts";
import { ReaderBudget, ReaderShare } from "../../src/service/reader-budget.ts";
import { tailMessages } from "../../src/service/tail.ts";
import type { TailRequest, TailResponse } from "../../src/wire/messages/log-messages.ts";
import type { SmallCluster } from "../support/small-cluster.ts";
import { put, startIndexed } from "../features/keys/indexed-keys.ts";

/** A tail whose reader takes each message at once. */
class OpenTail {
  /** The messages after the first. */
  readonly messages: TailResponse[] = [];
  readonly call = new AbortController();
  position: number | undefined;
  error: unknown;

  constructor(context: ServiceContext, given: Partial<TailRequest>) {
    const request = { fromOffset: 0, consistency: "CONSISTENCY_LOCAL", maxBytes: 0, ...given };
    this.#follow(context, request as TailRequest).catch((thrown) => (this.error = thrown));
  }

  get offsets(): number[] {
    return this.messages.flatMap(({ records }) => records.map(({ offset }) => offset));
  }

  async #follow(context: ServiceContext, request: TailRequest): Promise<void> {
    const share = new ReaderShare(context.readers, () => undefined);
    for await (const { message } of tailMessages(context, request, share, this.call.signal)) {
      if (this.position !== undefined) this.messages.push(message);
      this.position = message.nextOffset;
    }
  }
}

/** The tails at the leader of a simulated cluster. */
class Tails {
  readonly cluster: SmallCluster;
  readonly node: LogNode;
  readonly reader: LogReader;
  readonly #context: ServiceContext;

  static async with(...[settings, keys]: Partial<Options>): Promise<Tails> {
    const cluster = await startIndexed(
      1,
      { keyIndex: false, ...settings },
      { encryptionKeys: keys },
    );
    return new Tails(cluster, await cluster.leader());
  }

  constructor(cluster: SmallCluster, node: LogNode) {
    const { scheduler } = cluster.host(node.nodeId).process;
    this.cluster = cluster;
    this.node = node;
    this.reader = node.defaultLog.replica().reader as LogReader;
    this.#context = {
      log: node.defaultLog,
      readers: new ReaderBudget(NODE_LIMITS, scheduler),
      keyReads: new KeyReads(scheduler),
      keyDispatchers: new KeyDispatchers(scheduler),
      calls: { reader: () => ({}) },
      metrics: { fetched: () => undefined },
    } as unknown as ServiceContext;
  }

  async open(requests: readonly Partial<TailRequest>[]): Promise<OpenTail[]> {
    const tails = requests.map((request) => new OpenTail(this.#context, request));
    await this.cluster.until("the tails begin", () =>
      tails.every(({ position }) => position !== undefined),
    );
    return tails;
  }

  /** Opens tails of keys and prefixes that no test writes. */
  quiet(count: number): Promise<OpenTail[]> {
    const request = (_: unknown, at: number) => (at % 2 === 0 ? key : prefix)(`quiet-${at}`);
    return this.open(Array.from({ length: count }, request));
  }

  async append(...keys: string[]): Promise<void> {
    expect(await this.cluster.result(put(this.node, keys))).not.toBeInstanceOf(LogError);
  }

  reach(tails: readonly OpenTail[], offset: number, limitMs?: number): Promise<void> {
    const isThere = () => tails.every(({ position }) => position === offset);
    return this.cluster.until(`the tails reach offset ${offset}`, isThere, limitMs);
  }
}

type Options = [Parameters<typeof startIndexed>[1], readonly Uint8Array[]];

const key = (text: string): Partial<TailRequest> => ({ key: Buffer.from(text) });
const prefix = (text: string): Partial<TailRequest> => ({ keyPrefix: Buffer.from(text) });
const messageCount = (tails: readonly OpenTail[]) =>
  tails.reduce((sum, { messages }) => sum + messages.length, 0);

const LOGS: [string, ...Options][] = [
  ["a plain", {}, []],
  ["a compacted", { cleanupPolicy: "compact" }, []],
  ["a key-indexed", { keyIndex: true }, []],
  ["an encrypted", {}, [new Uint8Array(32).fill(7)]],
];

/** "At once" means within this time, which is less than the interval of the periodic positions. */
const AT_ONCE_MS = 20;

describe("tails that select keys", () => {
  it.each(LOGS)("cost no reads while other keys go to %s log", async (_, ...options) => {
    const tails = await Tails.with(...options);
    const quiet = await tails.quiet(500);
    const read = vi.spyOn(tails.reader, "read");
    const { time } = tails.cluster.simulation;
    const startMs = time.nowMs;
    for (let count = 0; count < 50; count++) await tails.append("busy");
    // Each append is read once for all tails, and once for the key index.
    expect(read.mock.calls.length).toBeLessThanOrEqual(2 * 50);
    expect(messageCount(quiet)).toBeLessThanOrEqual((time.nowMs - startMs) / 5);
    await tails.reach(quiet, 50);
    const sent = messageCount(quiet);
    await tails.cluster.simulation.runFor(1000);
    expect(messageCount(quiet)).toBe(sent);
  });

  it.each(LOGS)("get exactly their records of %s log, whenever they begin", async (_, ...given) => {
    const tails = await Tails.with(...given);
    const random = seededRandom(1);
    const names = ["", "a", "ab", "abc", "b", "bä", "c", "c", "c", "c"];
    const pick = () => names[Math.floor(random.next() * names.length)] as string;
    const written: string[] = [];
    const opened: { tail: OpenTail; wants: (key: string, offset: number) => boolean }[] = [];

    for (let round = 0; round < 20; round++) {
      const [name, isKey] = [pick(), random.next() < 0.5];
      const fromOffset = written.length + Math.floor(random.next() * 4);
      const [tail] = await tails.open([{ ...(isKey ? key : prefix)(name), fromOffset }]);
      const wants = (one: string, offset: number) =>
        offset >= fromOffset && (isKey ? one === name : one.startsWith(name));
      opened.push({ tail: tail as OpenTail, wants });
      if (round % 5 === 4) opened.splice(round % 3, 1)[0]?.tail.call.abort();

      const batches = [[pick(), pick(), pick()], [pick()]];
      await tails.cluster.result(Promise.all(batches.map((keys) => put(tails.node, keys))));
      written.push(...batches.flat());
    }

    await tails.reach(
      opened.map(({ tail }) => tail),
      written.length,
    );
    for (const { tail, wants } of opened) {
      expect(tail.offsets).toEqual(
        [...written.keys()].filter((at) => wants(written[at] ?? "", at)),
      );
    }
  });

  it("get a record of their key at once, in one message", async () => {
    const tails = await Tails.with();
    await tails.quiet(200);
    const own = await tails.open([key("mine"), prefix("mi")]);
    await tails.append("other");
    await tails.append("other", "mine");
    await tails.reach(own, 3, AT_ONCE_MS);
    expect(own.map(({ offsets }) => offsets)).toEqual([[2], [2]]);
    expect(messageCount(own)).toBe(2);
  });

  it("all hear the position within ten seconds, even if they are 5000", async () => {
    const tails = await Tails.with();
    const quiet = await tails.quiet(5000);
    await tails.append("other");
    await tails.cluster.simulation.runFor(1000);
    expect(messageCount(quiet)).toBeLessThanOrEqual(525);
    await tails.cluster.simulation.runFor(MAX_POSITION_DELAY_MS - 900);
    expect(quiet.filter(({ position }) => position !== 1)).toEqual([]);
  });

  it("hear the position at once when it reaches their to_offset", async () => {
    const tails = await Tails.with();
    await tails.quiet(500);
    const ending = await tails.open([2, 3].map((toOffset) => ({ ...key("mine"), toOffset })));
    await tails.append("other");
    await tails.append("other");
    await tails.reach(ending.slice(0, 1), 2, AT_ONCE_MS);
    await tails.append("other");
    await tails.reach(ending.slice(1), 3, AT_ONCE_MS);
    expect(ending.map(({ messages }) => messages.length)).toEqual([1, 1]);
  });

  it("hear the position at once when a trim passes it, and go on", async () => {
    const tails = await Tails.with();
    const quiet = await tails.quiet(500);
    await tails.append("other", "other", "other");
    await tails.cluster.result(tails.node.defaultLog.replica().maintenance.trim(Offset(3)));
    await tails.reach(quiet, 3, AT_ONCE_MS);
    await tails.append("quiet-0");
    await tails.reach(quiet, 4);
    expect(quiet.flatMap(({ offsets }) => offsets)).toEqual([3]);
  });

  it("hear the position before the error with which their node ends them", async () => {
    const tails = await Tails.with();
    const [ended, left] = (await tails.quiet(500)).slice(-2) as [OpenTail, OpenTail];
    await tails.append("other");
    await tails.cluster.simulation.runFor(AT_ONCE_MS);
    ended.call.abort(new LogError("NO_QUORUM", "no leader"));
    tails.reader.leftBehind("its disk is full");
    await tails.cluster.until("both end", () => [ended, left].every(({ error }) => error));
    expect(ended).toMatchObject({ position: 1, error: { code: "NO_QUORUM" } });
    expect(left).toMatchObject({ position: 1, error: { code: "UNAVAILABLE" } });
  });

  it("read for themselves if the shared read fails", async () => {
    const tails = await Tails.with();
    const own = await tails.open([key("mine"), key("quiet")]);
    vi.spyOn(tails.reader, "read").mockRejectedValueOnce(new LogError("CORRUPT", "a bad frame"));
    await tails.append("other", "mine");
    await tails.reach(own, 2);
    expect(own.map(({ offsets }) => offsets)).toEqual([[1], []]);
  });

  it("hear of dropped deletions only among records that the node has not seen", async () => {
    const tails = await Tails.with();
    await tails.quiet(500);
    const own = await tails.open([key("mine")]);
    await tails.append("other", "other");

    const read = tails.reader.read.bind(tails.reader);
    const compactUpTo = (end: Offset) =>
      vi.spyOn(tails.reader, "read").mockImplementation(async (...given) => ({
        ...(await read(...given)),
        compactedTo: end,
        deletionsDroppedTo: end,
      }));

    compactUpTo(Offset(2));
    await tails.append("mine");
    await tails.reach(own, 3);
    compactUpTo(Offset(4));
    await tails.append("other");
    await tails.reach(own, 4);

    const positions = own[0]?.messages.map((one) => [one.nextOffset, one.deletionsDroppedTo]);
    expect(positions).toEqual([
      [2, undefined],
      [3, 2],
      [4, 4],
    ]);
  });

  it("leave nothing that reads the log when the last of them has ended", async () => {
    const tails = await Tails.with();
    const quiet = await tails.quiet(3);
    await tails.append("other");
    for (const { call } of quiet) call.abort();
    await tails.cluster.until("all end", () => quiet.every(({ error }) => error));
    const read = vi.spyOn(tails.reader, "read");
    await tails.append("other");
    await tails.cluster.simulation.runFor(100);
    expect(read).not.toHaveBeenCalled();
  });
});
