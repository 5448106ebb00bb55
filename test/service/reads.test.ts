import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../src/common/brand.ts";
import { MAX_BATCH_BYTES } from "../../src/common/limits.ts";
import { frameRecords, iterateFrames } from "../../src/wire/records/frame-records.ts";
import { type FakeCluster, startFakeCluster } from "../support/fake-cluster.ts";
import { answerOf, batchOf, errorOf, observe, RawLogClient } from "../support/raw-log-client.ts";
import { until } from "../support/until.ts";

const READ = {
  fromOffset: 0,
  maxBytes: 0,
  consistency: "CONSISTENCY_LINEARIZABLE",
  rawFrames: false,
} as const;

function append(cluster: FakeCluster, ...values: readonly string[]): Promise<unknown> {
  return new Promise((resolve) => {
    const batch = { payload: batchOf(...values), recordCount: values.length, producer: undefined };
    cluster.node("n1").append(batch, resolve);
  });
}

describe("Raw frames of the largest batch", () => {
  const STOCK_LIMIT = 4 << 20;
  const values = [..."abcd"].map((letter) => letter.repeat(MAX_BATCH_BYTES / 4 - 8));
  const startsIn = (frames: Uint8Array) =>
    [...iterateFrames(frames)]
      .flatMap(frameRecords)
      .map(({ offset, value }) => `${offset}${String.fromCharCode(value?.[0] ?? 0)}`);

  it.each([0, 0xffff_ffff])("reach a stock gRPC client with max_bytes %i", async (maxBytes) => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"), STOCK_LIMIT);
    expect(batchOf(...values)).toHaveLength(MAX_BATCH_BYTES);
    await append(cluster, ...values);
    await append(cluster, "e");
    const request = { ...READ, rawFrames: true, maxBytes };
    const read: string[] = [];
    for (let fromOffset = 0; fromOffset < 5;) {
      const answer = answerOf(await log.call("Read", { ...request, fromOffset }));
      read.push(...startsIn(answer.frames));
      fromOffset = answer.nextOffset;
    }
    expect(read).toEqual(["0a", "1b", "2c", "3d", "4e"]);
    const { messages } = observe(log.tail(request));
    await until(() => messages.at(-1)?.nextOffset === 5);
    expect(messages.flatMap(({ frames }) => startsIn(frames))).toEqual(read);
  });
});

describe("Tail with to_offset", () => {
  it("fails at a gap that a compaction has made since the call began", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    for (const value of "abc") await append(cluster, value);
    const node = cluster.node("n1");
    const read = node.read.bind(node);
    node.read = async (...args) => {
      await append(cluster, "d");
      node.frames = node.frames.filter(({ header }) => header.baseOffset !== 1);
      node.committed = node.frames.length;
      node.compactedTo = node.highWatermark;
      return read(...args);
    };

    const seen = observe(log.tail({ ...READ, toOffset: 3 }));

    expect(await seen.ended).toMatchObject({ code: "OFFSET_TRIMMED" });
  });
});

describe("Read", () => {
  it("goes on past entries without records, so that a page is empty only at the end", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a");
    const node = cluster.node("n1");
    const noOp = node.frames[0]?.bytes as Uint8Array;
    const answer = await node.read(Offset(0), 1, "local");
    const run = { ...answer.run, chunks: [noOp], byteLength: noOp.length };
    vi.spyOn(node, "read").mockResolvedValueOnce({ ...answer, run, nextOffset: Offset(0) });

    expect(answerOf(await log.call("Read", READ)).records).toMatchObject([{ offset: 0 }]);
  });

  it("returns typed records with all fields of their frame", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b");
    const answer = answerOf(await log.call("Read", { ...READ, fromOffset: 1 }));
    expect(answer).toMatchObject({ highWatermark: 2, logStartOffset: 0, nextOffset: 2 });
    expect(answer.records).toHaveLength(1);
    expect(answer.records[0]).toMatchObject({ offset: 1, term: 1, index: 2, producerId: 0 });
  });

  it("returns raw frames unchanged, and the next offset", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b");
    await append(cluster, "c");
    const request = { ...READ, rawFrames: true, maxBytes: 1 };
    const answer = answerOf(await log.call("Read", request));
    const frame = cluster.node("n1").frames[1];
    expect(Buffer.from(answer.frames)).toEqual(Buffer.from(frame?.bytes ?? []));
    expect(answer.nextOffset).toBe(2);
  });

  it.each([false, true])("sends only max_records, with raw_frames %s", async (rawFrames) => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b", "c");
    await append(cluster, "d", "e", "f");
    const read = async (maxRecords: number) => {
      const request = { ...READ, fromOffset: 1, maxRecords, rawFrames };
      const { frames, nextOffset, records } = answerOf(await log.call("Read", request));
      const all = [...records, ...[...iterateFrames(frames)].flatMap(frameRecords)];
      return [all.map(({ offset, value }) => `${offset}${String(value)}`).join(" "), nextOffset];
    };

    expect(await read(1)).toEqual(["1b", 2]);
    expect(await read(4)).toEqual(["1b 2c 3d 4e", 5]);
    expect(await read(9)).toEqual(["1b 2c 3d 4e 5f", 6]);
  });

  it("returns at least one record, and more only within max_bytes", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b", "c");
    const answer = answerOf(await log.call("Read", { ...READ, maxBytes: 1 }));
    expect(answer.records).toHaveLength(1);
    expect(answer.nextOffset).toBe(1);
  });

  it("is refused by a node that is behind min_high_watermark", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a");
    const request = { ...READ, consistency: "CONSISTENCY_LOCAL", minHighWatermark: 1 } as const;
    expect(answerOf(await log.call("Read", request)).records).toHaveLength(1);
    const error = errorOf(await log.call("Read", { ...request, minHighWatermark: 2 }));
    expect(error).toMatchObject({ code: "UNAVAILABLE", retryable: true });
    const { consistency } = request;
    const ends = await log.call("Offsets", { consistency, minHighWatermark: 2 });
    expect(errorOf(ends).code).toBe("UNAVAILABLE");
  });

  it("is empty at the high watermark and fails beyond it", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a");
    const answer = answerOf(await log.call("Read", { ...READ, fromOffset: 1 }));
    expect(answer).toMatchObject({ records: [], nextOffset: 1, highWatermark: 1 });
    const error = errorOf(await log.call("Read", { ...READ, fromOffset: 2 }));
    expect(error.code).toBe("OFFSET_BEYOND_END");
  });
});

describe("Offsets", () => {
  it("returns start, end and term, and asks a majority unless it is local", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b");
    const consistency = "CONSISTENCY_LINEARIZABLE";
    const answer = answerOf(await log.call("Offsets", { consistency }));
    expect(answer).toEqual({ logStartOffset: 0, highWatermark: 2, term: 1 });
    answerOf(await log.call("Offsets", { consistency: "CONSISTENCY_LOCAL" }));
    expect(cluster.node("n1").reads).toEqual(["linearizable", "local"]);
  });

  it("finds the first offset at or after a time, or the end when there is none", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    await append(cluster, "a", "b");
    await append(cluster, "c");
    const second = cluster.node("n1").frames[2]?.header.timestamp ?? 0;
    const at = async (atTimestamp: number) =>
      answerOf(await log.call("Offsets", { consistency: "CONSISTENCY_LOCAL", atTimestamp }))
        .offsetAtTimestamp;
    expect(await at(0)).toBe(0);
    expect(await at(second)).toBe(2);
    expect(await at(second + 1)).toBe(3);
  });

  it("refuses a time that was rounded when it was decoded", async () => {
    await using cluster = await startFakeCluster(1);
    using log = new RawLogClient(cluster.addressOf("n1"));
    const request = { consistency: "CONSISTENCY_LOCAL", atTimestamp: 2 ** 60 } as const;
    expect(errorOf(await log.call("Offsets", request)).code).toBe("INVALID_ARGUMENT");
  });
});
