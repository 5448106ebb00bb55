import { createServer } from "node:net";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LogIndex, Offset, Term } from "../../../src/common/brand.ts";
import { COMPACTED_FLAG, encodeFrame, type Frame } from "../../../src/common/frame.ts";
import { type Client, codecs, connect } from "../../../src/index.ts";
import { type FakeCluster, startFakeCluster } from "../../support/fake-cluster.ts";
import type { FakeNode } from "../../support/fake-node.ts";
import { batchOf } from "../../support/raw-log-client.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { until } from "../../support/until.ts";

let cluster: FakeCluster;
let client: Client;
let n1: FakeNode;

beforeEach(async () => {
  cluster = await startFakeCluster(3);
  n1 = cluster.node("n1");
  client = await connect({ endpoints: cluster.addresses });
});

afterEach(async () => {
  await client.close();
  await cluster[Symbol.asyncDispose]();
});

/** Appends one batch at the leader and copies the log to the followers. */
async function append(...values: readonly string[]): Promise<void> {
  const batch = { payload: batchOf(...values), recordCount: values.length, producer: undefined };
  await new Promise((resolve) => n1.append(batch, resolve));
  for (const follower of cluster.nodes.slice(1)) follower.copyLog(n1);
}

async function collect(options: Parameters<Client["tail"]>[0]): Promise<readonly string[]> {
  const seen: string[] = [];
  for await (const { offset, value } of client.tail({ ...options, codec: codecs.text } as object)) {
    seen.push(`${offset}:${String(value)}`);
  }
  return seen;
}

/** Encodes one record of the log in a frame, as compaction does. */
function compacted(offset: number, value: string): Frame {
  return encodeFrame(
    {
      type: "data",
      flags: COMPACTED_FLAG,
      index: LogIndex(offset + 1),
      term: Term(1),
      baseOffset: Offset(offset),
      segmentFirstIndex: LogIndex(1),
      timestamp: 1_700_000_000_000,
      recordCount: 1,
      producer: undefined,
    },
    batchOf(value),
    0,
  );
}

/** Compacts the offsets 0 to 9 of the log, so that only 2 and 5 remain. */
function compactToTen(node: FakeNode): void {
  const tail = node.frames.filter(({ header }) => header.baseOffset >= 10);
  node.frames = [compacted(2, "c"), compacted(5, "f"), ...tail];
  node.committed = node.frames.length;
  node.compactedTo = Offset(10);
}

describe("Tail and the program's code", () => {
  /** Does synchronous work for longer than a time slice. */
  const work = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6);

  it.each(["body", "codec"])("lets timers run while a slow %s handles one batch", async (slow) => {
    await append(..."abcd");
    const events: string[] = [];
    const step = () => {
      events.push("work");
      setTimeout(() => events.push("timer"), 1);
      work();
    };
    const codec = { ...codecs.text, decode: () => (slow === "codec" && step(), "") };
    for await (const _ of client.tail({ to: "end", codec })) if (slow === "body") step();
    expect(events.slice(0, 7).join(" ")).toBe("work timer work timer work timer work");
  });

  it("gets no record after its signal, and keeps its position", async () => {
    await append(..."abcd");
    const stop = new AbortController();
    const tail = client.tail({ signal: stop.signal });
    let count = 0;
    for await (const _ of tail) if (++count === 2) stop.abort();
    expect([count, tail.position]).toEqual([2, 2]);
  });

  it("decodes only records with its key prefix", async () => {
    const values = { "in/1": "1", out: "{", "in/2": "2" };
    const inputs = Object.entries(values).map(([key, value]) => ({ key, value }));
    await client.producer().appendBatch([...inputs, { value: "{" }]);
    for (const follower of cluster.nodes.slice(1)) follower.copyLog(n1);
    const tail = client.tail({ to: "end", keyPrefix: "in/", codec: codecs.json() });
    const got = [];
    for await (const { value } of tail) got.push(value);
    expect([got, tail.position]).toEqual([[1, 2], 4]);
  });

  it("reports undecodable records between the batches around them", async () => {
    await append("1", "2", "{", "4", "{");
    const seen: unknown[] = [];
    const onUndecodable = ({ offset }: { offset: number }) => seen.push(offset);
    for await (const batch of client
      .tail({ to: "end", codec: codecs.json(), onUndecodable })
      .batches()) {
      seen.push(batch.map(({ value }) => value));
    }
    expect(seen).toEqual([[1, 2], 2, [4], 4]);
  });
});

describe("Tail of a compacted log", () => {
  beforeEach(async () => {
    await append(..."abcdefghij");
  });

  it.each([
    ["start" as const, ["2:c", "5:f", "10:k"]],
    [{ offset: 3 }, ["5:f", "10:k"]],
    [{ offset: 7 }, ["10:k"]],
  ])("skips compacted offsets from %j", async (from, expected) => {
    await append("k");
    for (const node of cluster.nodes) compactToTen(node);
    expect(await collect({ from, to: "end" })).toEqual(expected);
  });

  it("ends when there are only compacted offsets before the end", async () => {
    n1.lead(2);
    for (const follower of cluster.nodes.slice(1)) follower.copyLog(n1);
    for (const node of cluster.nodes) compactToTen(node);
    expect(await collect({ from: "start", to: "end" })).toEqual(["2:c", "5:f"]);
    expect(await collect({ from: { offset: 6 }, to: "end" })).toEqual([]);
  });

  it("fails when offsets are missing that were not compacted", async () => {
    await append("k");
    for (const node of cluster.nodes) {
      compactToTen(node);
      node.compactedTo = undefined;
    }
    await expect(collect({ from: "start", to: "end" })).rejects.toMatchObject({ code: "CORRUPT" });
  });

  it("fails at a frame with an unknown flag", async () => {
    await append("k");
    for (const node of cluster.nodes) compactToTen(node);
    const odd = compacted(2, "c");
    const { header } = odd;
    const frame = encodeFrame({ ...header, flags: 2 }, batchOf("c"), 0);
    for (const node of cluster.nodes) node.frames[0] = frame;
    await expect(collect({ from: "start", to: "end" })).rejects.toThrow(/unknown flags/);
  });
});

describe("Tail", () => {
  it("returns all records from start to end and stops", async () => {
    await append("a", "b");
    await append("c");
    expect(await collect({ from: "start", to: "end" })).toEqual(["0:a", "1:b", "2:c"]);
  });

  it.each([
    [{ offset: 1 }, ["1:b", "2:c", "3:d"]],
    [{ last: 2 }, ["2:c", "3:d"]],
    [{ last: 99 }, ["0:a", "1:b", "2:c", "3:d"]],
    [{ timestamp: 1_700_000_000_002 }, ["2:c", "3:d"]],
    [{ timestamp: new Date(1_700_000_000_003) }, ["3:d"]],
    ["end" as const, []],
  ])("starts at %j", async (from, expected) => {
    await append("a", "b");
    await append("c");
    await append("d");
    expect(await collect({ from, to: "end" })).toEqual(expected);
  });

  it("skips nodes that are behind the client's session, if there is one", async () => {
    await append("a");
    await using producer = client.producer<string>({ codec: codecs.text });
    // The client knows of the record only from its acknowledgement. The followers do not have it.
    await producer.append({ value: "b" });
    const local = { to: "end", consistency: "local" } as const;
    for (const follower of ["n2", "n3"]) expect(cluster.node(follower).highWatermark).toBe(1);
    for (let time = 0; time < 5; time++) {
      expect(await collect({ ...local, session: true })).toEqual(["0:a", "1:b"]);
    }
  });

  it("ends before a given offset, even inside a batch", async () => {
    await append("a", "b", "c");
    expect(await collect({ from: "start", to: 2 })).toEqual(["0:a", "1:b"]);
  });

  it("returns offset, term, index, time, key, headers and producer with each record", async () => {
    await using producer = client.producer<{ n: number }>({ codec: codecs.json<{ n: number }>() });
    await producer.appendBatch([
      { key: "k", value: { n: 1 }, headers: { h: "v" } },
      { key: Buffer.from([0xff, 0xfe]), value: null },
    ]);

    const records = [];
    const tail = client.tail<{ n: number }>({
      codec: codecs.json<{ n: number }>(),
      consistency: "local",
      to: 2,
    });
    for (const follower of cluster.nodes.slice(1)) follower.copyLog(n1);
    for await (const record of tail) records.push(record);

    expect(records[0]).toMatchObject({
      offset: 0,
      term: 1,
      index: 2,
      key: "k",
      value: { n: 1 },
      producer: { epoch: expect.any(Number), sequence: 0 },
    });
    expect([...(records[0]?.headers ?? [])]).toEqual([["h", "v"]]);
    expect(records[1]).toMatchObject({ value: null, producer: { sequence: 1 } });
    expect(records[1]?.key).toEqual(Buffer.from([0xff, 0xfe]));
  });

  it("follows the log, knows its position and lag, and stops at break", async () => {
    await append("a");
    const tail = client.tail<string>({ codec: codecs.text });
    const seen: (string | null)[] = [];
    for await (const { value } of tail) {
      seen.push(value);
      if (value === "a") await append("b", "c");
      if (value === "b") break;
    }
    expect(seen).toEqual(["a", "b"]);
    expect(tail.position).toBe(2);
    expect(tail.lag).toBe(1);
    await until(() => cluster.nodes.every(({ waiting }) => waiting === 0));
    for await (const { value } of tail) {
      expect(value).toBe("c");
      break;
    }
  });

  it("returns batches of records that arrived together", async () => {
    await append("a", "b");
    await append("c");
    const sizes: number[] = [];
    for await (const batch of client.tail({ to: "end" }).batches()) sizes.push(batch.length);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(3);
  });

  it("ends without an error when aborted, and with TIMEOUT when it times out", async () => {
    const stop = new AbortController();
    const quiet = collect({ from: "end", signal: stop.signal });
    await until(() => cluster.nodes.some(({ waiting }) => waiting > 0));
    stop.abort();
    expect(await quiet).toEqual([]);
    await expect(collect({ from: "end", timeoutMs: 30 })).rejects.toMatchObject({
      code: "TIMEOUT",
    });
  });

  it.each([
    ["ABORTED", undefined],
    ["TIMEOUT", new DOMException("", "TimeoutError")],
  ])("fails with %s if its signal aborts before its end", async (code, reason) => {
    await append("a", "b");
    const abortAt = async (last: number) => {
      const stop = new AbortController();
      for await (const { offset } of client.tail({ to: "end", signal: stop.signal })) {
        if (offset === last) stop.abort(reason);
      }
    };

    await expect(abortAt(0)).rejects.toMatchObject({ code, hint: expect.stringMatching("break") });
    await expect(abortAt(1)).resolves.toBeUndefined();
  });

  it("ends without an error before its end if the loop breaks after an abort", async () => {
    await append("a", "b");
    const stop = new AbortController();
    const tail = client.tail({ to: "end", signal: stop.signal });
    for await (const _ of tail) {
      stop.abort();
      break;
    }
    expect(tail.position).toBe(1);
  });

  it("searches its last records again if a trim has deleted them", async () => {
    for (const value of "abcd") await append(value);
    let searches = 0;
    for (const node of cluster.nodes) {
      const offsets = node.offsets.bind(node);
      // A search looks at the ends twice, so the third look is that of the tail.
      node.offsets = async (...given) => {
        if (++searches !== 3) return offsets(...given);
        for (const value of "efg") await append(value);
        for (const each of cluster.nodes) each.logStartOffset = 4;
        return offsets(...given);
      };
    }
    expect(await collect({ from: { last: 2 }, to: "end" })).toEqual(["5:f", "6:g"]);
  });

  it("ends when it is closed from outside", async () => {
    const tail = client.tail();
    const reading = (async () => {
      for await (const _ of tail);
    })();
    await until(() => cluster.nodes.some(({ waiting }) => waiting > 0));
    await tail.close();
    await reading;
  });

  it("fails at a trimmed position, or skips it with skip-to-start", async () => {
    await append("a");
    await append("b");
    for (const node of cluster.nodes) node.logStartOffset = 1;
    await expect(collect({ from: { offset: 0 }, to: "end" })).rejects.toMatchObject({
      code: "OFFSET_TRIMMED",
      logStartOffset: 1,
    });
    const skipping = { from: { offset: 0 }, to: "end", onTrimmed: "skip-to-start" } as const;
    expect(await collect(skipping)).toEqual(["1:b"]);
  });

  it("begins at the new start when the log is trimmed after the look-up of its start", async () => {
    await append("a");
    await append("b");
    let looks = 0;
    for (const node of cluster.nodes) {
      Object.defineProperty(node, "logStartOffset", { get: () => (looks++ === 0 ? 0 : 1) });
    }
    expect(await collect({ from: "start", to: 2 })).toEqual(["1:b"]);
  });

  it("waits out a burst of trims at its start, if a later trim would be an error", async () => {
    for (const value of "abcdefgh") await append(value);
    const trim = () => {
      for (const node of cluster.nodes) node.logStartOffset = Math.min(6, node.logStartOffset + 1);
    };
    for (const node of cluster.nodes) {
      const offsets = node.offsets.bind(node);
      node.offsets = (...given) => {
        trim();
        return offsets(...given).finally(trim);
      };
    }
    expect(await collect({ from: "start", to: 8 })).toEqual(["6:g", "7:h"]);
  });

  describe("in a log whose start moves during every round trip", () => {
    const skipping = { from: { offset: 0 }, to: 5, onTrimmed: "skip-to-start" } as const;

    beforeEach(async () => {
      for (const value of "abcde") await append(value);
      for (const node of cluster.nodes) {
        const offsets = node.offsets.bind(node);
        node.offsets = (...given) => {
          for (const each of cluster.nodes) each.logStartOffset++;
          return offsets(...given);
        };
      }
    });

    it("catches up with the start, and reports all that it skips", async () => {
      const skips: number[] = [];
      const onSkipped = (offsets: number) => skips.push(offsets);
      expect(await collect({ ...skipping, onSkipped })).toEqual(["2:c", "3:d", "4:e"]);
      expect(skips).toEqual([1, 1]);
    });

    it("can begin at the start", async () => {
      expect(await collect({ ...skipping, from: "start" })).toEqual(["3:d", "4:e"]);
    });

    it("ends if onSkipped throws", async () => {
      const onSkipped = () => expect(n1.logStartOffset, "too many").toBe(1);
      await expect(collect({ ...skipping, onSkipped })).rejects.toThrow("too many");
      expect(n1.logStartOffset).toBe(2);
    });
  });

  /** Reads slowly from n1, which has already sent everything when the log is trimmed. */
  async function overtaken(onTrimmed: "error" | "skip-to-start") {
    for (let i = 0; i < 100; i++) await append(`${i}`);
    await using alone = await connect(cluster.addressOf("n1"));
    const tail = alone.tail({ from: { offset: 0 }, maxBytes: 1, onTrimmed });
    const offsets: number[] = [];
    const reading = (async () => {
      for await (const { offset } of tail) {
        // The stream opens when the loop asks for more than its first page.
        if (offset === 1) {
          await until(() => n1.waiting > 0);
          n1.logStartOffset = 130;
          for (let i = 100; i < 140; i++) await append(`${i}`);
        }
        offsets.push(offset);
        if (offset === 139) break;
      }
    })();
    const error = await reading.catch((thrown: unknown) => thrown);
    return { error, offsets, tail };
  }

  const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);

  it("returns all records that arrived before it fails at a trimmed one", async () => {
    const { error, offsets, tail } = await overtaken("error");
    expect(offsets).toEqual(range(0, 100));
    expect(error).toMatchObject({ code: "OFFSET_TRIMMED", logStartOffset: 130 });
    expect(String(error)).toContain("offset 100 is gone; the log starts at 130");
    expect(tail).toMatchObject({ position: 100, skipped: 0 });
  });

  it("counts the offsets that it skipped", async () => {
    const { error, offsets, tail } = await overtaken("skip-to-start");
    expect(error).toBeUndefined();
    expect(offsets).toEqual([...range(0, 100), ...range(130, 140)]);
    expect(tail.skipped).toBe(30);
  });

  it("continues at its position on another node when its node is lost", async () => {
    await append("a");
    const tail = client.tail<string>({ codec: codecs.text });
    const seen: string[] = [];
    for await (const { offset, value } of tail) {
      seen.push(`${offset}:${value}`);
      if (value === "c") break;
      if (value === "b") continue;
      const serving = cluster.nodes.findIndex(({ waiting }) => waiting > 0);
      if (serving >= 0) await cluster.services[serving]?.close();
      await append("b");
      await append("c");
    }
    expect(seen).toEqual(["0:a", "1:b", "2:c"]);
  });

  /**
   * Pausing processes at random found this case: the tail waited as long as the node was paused.
   */
  it("continues on another node when one accepts connections and says nothing", async () => {
    await append("a");
    const silent = createServer(() => undefined).listen(0, "127.0.0.1");
    await until(() => silent.listening);
    const { port } = silent.address() as { port: number };
    // Each tail begins at a random node.
    const readers = Array.from({ length: 5 }, async () => {
      const endpoints = [`127.0.0.1:${port}`, cluster.addressOf("n1")];
      await using reader = await connect({ endpoints });
      for await (const { offset } of reader.tail({ from: { offset: 0 } })) return offset;
      return undefined;
    });
    expect(await Promise.all(readers)).toEqual([0, 0, 0, 0, 0]);
    silent.close();
  });

  it("returns every record once while its connection is cut again and again", async () => {
    await using proxy = await TcpProxy.start(cluster.addressOf("n1"));
    await using alone = await connect({ endpoints: proxy.address });
    for (let i = 0; i < 50; i++) await append(`${i}`, `${i}+`);
    const offsets: number[] = [];
    for await (const { offset } of alone.tail({ to: 100, maxBytes: 300 })) {
      offsets.push(offset);
      if (offset % 10 === 5) {
        proxy.cut();
        proxy.reopen();
      }
    }
    expect(offsets).toEqual(Array.from({ length: 100 }, (_, i) => i));
  });

  it("can read the local copy of one node", async () => {
    await append("a");
    n1.frames = n1.frames.slice();
    const batch = { payload: batchOf("b"), recordCount: 1, producer: undefined };
    await new Promise((resolve) => n1.append(batch, resolve));
    await using pinned = await connect(cluster.addressOf("n3"));
    const seen: number[] = [];
    for await (const { offset } of pinned.tail({ to: "end", consistency: "local" })) {
      seen.push(offset);
    }
    expect(seen).toEqual([0]);
  });

  it("returns the records before a value that its codec cannot decode", async () => {
    await append("1", "{");
    const seen: unknown[] = [];
    const reading = (async () => {
      for await (const { value } of client.tail({ codec: codecs.json() })) seen.push(value);
    })();
    await expect(reading).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("the value at offset 1"),
    });
    expect(seen).toEqual([1]);
  });

  it("gives up when no node has served it for maxElapsedMs", async () => {
    await using impatient = await connect({
      endpoints: cluster.addresses,
      retry: { maxElapsedMs: 100 },
    });
    await Promise.all(cluster.services.map((service) => service.close()));
    const reading = (async () => {
      for await (const _ of impatient.tail({ from: { offset: 0 } }));
    })();
    await expect(reading).rejects.toMatchObject({
      code: expect.stringMatching(/UNAVAILABLE|CLOSED|TIMEOUT/),
    });
  });

  it.each([
    [{ from: { offset: -1 } }, "from.offset is -1"],
    [{ from: { last: 1.5 } }, "from.last is 1.5"],
    [{ from: "middle" as "start" }, 'from is the string "middle"'],
    [{ from: { offset: "2" as never } }, 'from.offset is the string "2"'],
    [{ from: { last: 2n as never } }, "from.last is the bigint 2n"],
    [{ from: { timestamp: new Date("soon") } }, "from.timestamp is an invalid Date"],
    [{ from: { lastOfKey: 2 } }, "from.lastOfKey needs a key"],
    [{ from: null as never }, "from is null"],
    [{ to: "5" as never }, 'to is the string "5"'],
    [{ to: new Date(0) as never }, "to is a Date"],
    [{ to: { timestamp: null as never } }, "to.timestamp is null"],
    [{ to: { timestamp: "" as never } }, 'to.timestamp is the string ""'],
    [{ to: { timestamp: 1_769_860_800 } }, "looks like seconds"],
    [{ to: { timestamp: 5, offset: 2 } as never }, "to has both timestamp and offset"],
    [{ to: -1 }, "to is -1"],
    [{ maxBytes: 0 }, "maxBytes is 0"],
  ])("refuses %o", (options, message) => {
    expect(() => client.tail(options)).toThrow(message);
  });
});

describe("A tail up to a time", () => {
  it.each([
    ["ends there if the node that found its end had compacted more", 0, ["0:a"]],
    ["passes later times from before the log's clock was set back", 100, ["0:a", "1:b"]],
  ])("%s", async (_, periodIndex, expected) => {
    for (const value of ["a", "b", "c"]) await append(value);
    for (const node of cluster.nodes) {
      node.offsetAtTime = async () => Offset(2);
      node.periodIndex = LogIndex(periodIndex);
    }

    const { timestamp } = await n1.locate(Offset(1));
    expect(await collect({ to: { timestamp } })).toEqual(expected);
  });
});
