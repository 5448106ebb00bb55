import { describe, expect, it } from "vitest";
import { NODE_LIMITS } from "../../src/common/node-limits.ts";
import { KafkaBudgets, MAX_KAFKA_DECOMPRESSIONS } from "../../src/kafka/budgets.ts";
import {
  KafkaConnection,
  MAX_REQUEST_BYTES,
  MAX_UNAUTHORIZED_REQUEST_BYTES,
  type Serve,
} from "../../src/kafka/connection.ts";
import { MessageSplitter } from "../../src/kafka/message-splitter.ts";
import { encodeResponse, MAX_ANSWER_BYTES } from "../../src/kafka/protocol/api.ts";
import { API_VERSIONS, METADATA } from "../../src/kafka/protocol/connect.ts";
import { FETCH, PRODUCE } from "../../src/kafka/protocol/data.ts";
import { MAX_RECORD_HEADERS } from "../../src/common/limits.ts";
import { MAX_BATCH_HEADERS } from "../../src/kafka/records/records.ts";
import { MAX_REQUEST_ELEMENTS } from "../../src/kafka/protocol/fields.ts";
import { PendingAppends } from "../../src/service/pending-appends.ts";
import { batchAround, bodyOf, bodyWithHeaders } from "../support/kafka-messages.ts";
import { batchOf, produce, produceRequest, startForKafka } from "./kafka-cluster.ts";

const MIB = 1 << 20;
const settled = () => new Promise((resolve) => setImmediate(resolve));

/** Returns the start of a request that claims to have `size` bytes. */
function request(size: number, key: number = FETCH.key, sent = size): Buffer {
  const bytes = Buffer.alloc(4 + sent);
  bytes.writeInt32BE(size);
  bytes.writeInt16BE(key, 4);
  return bytes;
}

/** Connections without a node, whose time and handler belong to the test. */
class Port {
  nowMs = 0;
  readonly pending = new PendingAppends(
    { ...NODE_LIMITS, pendingBytes: 1 },
    { after: () => () => undefined },
  );
  readonly #deferred: (() => void)[] = [];
  readonly budgets = new KafkaBudgets(
    NODE_LIMITS,
    { nowMs: () => this.nowMs, wallMs: () => 0 },
    { after: () => () => undefined, defer: (run) => void this.#deferred.push(run) },
  );

  connect(serve: Serve = async () => Buffer.alloc(8), rights = ["append"]) {
    const socket = {
      remote: "client:1",
      isClosed: false,
      isPaused: false,
      reads: true,
      answers: 0,
      write: () => {
        socket.answers++;
        return socket.reads;
      },
      pause: () => void (socket.isPaused = true),
      resume: () => void (socket.isPaused = false),
      end: () => void (socket.isClosed = true),
      destroy: () => void (socket.isClosed = true),
      used: () => undefined,
      identify: () => ({ identity: "somebody", rights }),
    };
    return { socket, connection: new KafkaConnection(socket, serve, this.pending, this.budgets) };
  }

  /** Runs the deferred calls, as one turn of the event loop does. */
  async turn(): Promise<void> {
    await settled();
    for (const run of this.#deferred.splice(0)) {
      run();
      await settled();
    }
  }
}

describe("a large Produce", () => {
  it("is read only in its turn, which ends when the earlier one has been handled", async () => {
    const port = new Port();
    const [first, second] = [port.connect(), port.connect()];
    const whole = request(MIB, PRODUCE.key);
    for (const { connection } of [first, second]) connection.receive(whole.subarray(0, 100_000));
    expect([first.socket.isPaused, second.socket.isPaused]).toEqual([false, true]);

    first.connection.receive(whole.subarray(100_000));
    await port.turn();

    expect([first.socket.answers, second.socket.isPaused]).toEqual([1, false]);
  });

  it("needs no second turn if it is relayed, so two nodes never wait for each other", () => {
    const port = new Port();
    const [first, second] = [port.connect(), port.connect()];
    second.connection.isRelay = true;
    for (const one of [first, second]) one.connection.receive(request(MIB, PRODUCE.key, 100_000));

    expect(second.socket.isPaused).toBe(false);
  });

  it("loses its turn with its connection", () => {
    const port = new Port();
    const [first, second] = [port.connect(), port.connect()];
    for (const one of [first, second]) one.connection.receive(request(MIB, PRODUCE.key, 100_000));

    first.connection.closed();

    expect(second.socket.isPaused).toBe(false);
  });
});

describe("the size of a request", () => {
  it.each([
    [-1, ["append"], true],
    [MAX_REQUEST_BYTES, ["append"], false],
    [MAX_REQUEST_BYTES + 1, ["append"], true],
    [MAX_UNAUTHORIZED_REQUEST_BYTES, [], false],
    [MAX_UNAUTHORIZED_REQUEST_BYTES + 1, [], true],
  ])(
    "is %d with the rights %j, and closes the connection at once: %s",
    (size, rights, isClosed) => {
      const { connection, socket } = new Port().connect(undefined, rights);
      connection.receive(request(size, FETCH.key, 2));
      expect(socket.isClosed).toBe(isClosed);
    },
  );

  it("limits what is read from a stranger while an earlier request waits", () => {
    const { connection, socket } = new Port().connect(() => new Promise(() => undefined), []);
    connection.receive(request(8));
    connection.receive(request(MAX_REQUEST_BYTES, FETCH.key, 2));
    expect(socket).toMatchObject({ isClosed: false, isPaused: true });
  });
});

describe("the memory of all connections", () => {
  const count = NODE_LIMITS.kafkaMemoryBytes / MIB + 2;
  const answer = Buffer.alloc(MIB);
  const never = () => new Promise<undefined>(() => undefined);

  it.each<[string, Buffer, Serve]>([
    ["unfinished requests", request(2 * MIB, FETCH.key, MIB - 4), never],
    ["requests that wait", request(MIB), never],
    ["answers that nobody reads", request(10), async () => answer],
    [
      "answers that are being built",
      request(10),
      (_message, _session, { hold }) => {
        hold(MIB - 10);
        return never();
      },
    ],
  ])("is bounded for %s, and the oldest are closed", async (_, bytes, serve) => {
    const port = new Port();
    const small = port.connect(never);
    small.connection.receive(request(100));
    const all = Array.from({ length: count }, () => port.connect(serve));
    for (const { connection, socket } of all) {
      socket.reads = false;
      connection.receive(bytes);
    }
    await settled();
    expect(all.map(({ socket }) => socket.isClosed)).toEqual(all.map((_one, at) => at < 2));
    expect(small.socket.isClosed).toBe(false);
    for (const { connection } of all) connection.closed();
    expect(port.budgets.memory.used).toBe(0);
  });

  it("counts an unread answer until it is read", async () => {
    const port = new Port();
    const { connection, socket } = port.connect(async () => answer);
    socket.reads = false;
    connection.receive(request(10));
    await settled();
    expect(port.budgets.memory.used).toBe(MIB);
    connection.drained();
    expect(port.budgets.memory.used).toBe(0);
  });

  it("includes the answers that wait behind an append", async () => {
    const port = new Port();
    const append = Promise.withResolvers<undefined>();
    let begun = 0;
    const { connection, socket } = port.connect(async (_message, _session, { passTurn }) => {
      if (begun++ > 0) return answer;
      await Promise.resolve();
      passTurn();
      return append.promise;
    });
    connection.receive(Buffer.concat(Array.from({ length: 100 }, () => request(10))));
    await settled();
    expect(begun).toBe(9);
    append.resolve(undefined);
    await settled();
    expect([socket.answers, port.budgets.memory.used]).toEqual([99, 0]);
  });

  it("does not grow while appends have no room", () => {
    const port = new Port();
    const { connection, socket } = port.connect();
    const release = port.pending.reserve(new Uint8Array(1));
    connection.receive(request(2 * MIB, PRODUCE.key, MIB));
    expect(socket.isPaused).toBe(true);
    release();
    expect(socket.isPaused).toBe(false);
  });

  it("does not keep a large request for the few bytes that came after it", () => {
    const splitter = new MessageSplitter();
    splitter.push(Buffer.concat([request(MIB), request(10)]));
    splitter.take();
    expect(splitter.take().buffer.byteLength).toBeLessThan(MIB);
  });
});

describe("the open requests of a connection", () => {
  it("become more while they are answered promptly, and fewer when they take long", async () => {
    const port = new Port();
    const open = [];
    const { connection } = port.connect(async (_message, _session, { passTurn }) => {
      await Promise.resolve();
      const append = Promise.withResolvers();
      open.push(append);
      passTurn();
      return append.promise;
    });
    connection.receive(Buffer.concat(Array.from({ length: 2000 }, () => request(10))));
    const counts = [];
    for (const tookMs of [10, 10, 10, 10, 10, 10, 1000, 1000]) {
      await port.turn();
      counts.push(open.length);
      port.nowMs += tookMs;
      await port.turn();
      for (const append of open.splice(0)) append.resolve(undefined);
    }
    expect(counts).toEqual([8, 16, 32, 64, 128, 256, 256, 8]);
  });
});

describe("a turn of the event loop", () => {
  it("ends after a few requests, and each connection gets its share", async () => {
    const port = new Port();
    const slow: Serve = async () => {
      port.nowMs += 3;
      return Buffer.alloc(8);
    };
    const all = [port.connect(slow), port.connect(slow), port.connect(slow)];
    const answers = () => all.map(({ socket }) => socket.answers);
    for (const { connection } of all) {
      connection.receive(Buffer.concat(Array.from({ length: 6 }, () => request(10))));
      await settled();
    }
    expect(answers()).toEqual([2, 0, 0]);
    for (let turn = 0; turn < 3; turn++) await port.turn();
    expect(answers()).toEqual([4, 2, 2]);
    for (let turn = 0; turn < 5; turn++) await port.turn();
    expect(answers()).toEqual([6, 6, 6]);
  });

  it("reads no more of a large request once its time is up", async () => {
    const port = new Port();
    const { connection, socket } = port.connect();
    connection.receive(request(2 * MIB, FETCH.key, MIB));
    expect(socket.isPaused).toBe(false);
    port.nowMs += 10;
    connection.receive(Buffer.alloc(1000));
    expect(socket.isPaused).toBe(true);
    await port.turn();
    expect(socket.isPaused).toBe(false);
  });
});

describe("a request", () => {
  const none = { allowsCreation: false, asksClusterOperations: false, asksTopicOperations: false };

  it("may have many elements, but not too many", async () => {
    const cluster = await startForKafka();
    const ask = (length: number) => {
      const topics = Array.from({ length }, (_, at) => (at < 300 ? `missing-${at}` : "default"));
      return cluster.result(cluster.kafka.connect("n1").call(METADATA, { ...none, topics }));
    };
    const { topics } = await ask(MAX_REQUEST_ELEMENTS);
    expect(topics.filter(({ error }) => error === "UNKNOWN_TOPIC_OR_PARTITION")).toHaveLength(300);
    await expect(ask(MAX_REQUEST_ELEMENTS + 1)).rejects.toThrow("closed");
  });

  it("may not name a partition twice", async () => {
    const cluster = await startForKafka();
    const once = produceRequest(batchOf(["a"]));
    const twice = { ...once, topics: [...once.topics, ...once.topics] };
    await expect(cluster.kafka.connect("n1").call(PRODUCE, twice)).rejects.toThrow("closed");
  });

  it("gets no answer that is too large", () => {
    const offsets = { highWatermark: 0, lastStableOffset: 0, logStartOffset: 0 };
    const records = Buffer.alloc(MAX_ANSWER_BYTES);
    const partitions = [{ index: 0, error: "NONE" as const, ...offsets, records }];
    const topics = [{ name: "default", partitions }];
    expect(() => encodeResponse(FETCH, 4, 0, { topics })).toThrow("too large");
  });

  it("is refused if its batch or a record has too many headers", async () => {
    const cluster = await startForKafka();
    const caller = cluster.kafka.connect(await cluster.kafka.leaderOf());
    const write = (count: number) =>
      cluster.result(produce(caller, batchAround(bodyWithHeaders(count), 1)));
    expect(await write(MAX_BATCH_HEADERS + 1)).toBe("MESSAGE_TOO_LARGE");
    expect(await write(MAX_RECORD_HEADERS + 1)).toBe("MESSAGE_TOO_LARGE");
    expect(await write(MAX_RECORD_HEADERS)).toBe(0);
  });

  it("is written after its connection has closed only if it expects no answer", async () => {
    const cluster = await startForKafka();
    const leader = await cluster.kafka.leaderOf();
    for (const acks of [-1, 0]) {
      const caller = cluster.kafka.connect(leader);
      for (let i = 0; i < 3; i++) {
        caller.sendOnly(PRODUCE, produceRequest(batchOf([`acks ${acks}`]), "default", acks));
        // Other requests between the appends are dropped too, without losing an append.
        caller.sendOnly(API_VERSIONS, {});
      }
      caller.hangUp();
      await cluster.simulation.runFor(500);
    }
    const records = await cluster.records(await cluster.leader());
    expect(records.map(({ value }) => value)).toEqual(["acks 0", "acks 0", "acks 0"]);
  });
});

describe("compressed batches", () => {
  const body = bodyOf(batchOf(["a"]));
  const compressed = batchAround(Buffer.from("anything"), 1, "gzip");

  it("are decompressed a few at a time, and not while appends have no room", async () => {
    const cluster = await startForKafka();
    const leader = await cluster.kafka.leaderOf();
    const pending = cluster.host(leader).service?.pending;
    const first = Promise.withResolvers<Uint8Array>();
    let begun = 0;
    cluster.kafka.decompress = () => {
      begun++;
      return first.promise;
    };
    const all = Array.from({ length: 10 }, () =>
      produce(cluster.kafka.connect(leader), compressed),
    );
    await cluster.simulation.runFor(100);
    expect(begun).toBe(MAX_KAFKA_DECOMPRESSIONS);
    const release = pending?.reserve(new Uint8Array(NODE_LIMITS.pendingBytes));
    first.resolve(body);
    await cluster.simulation.runFor(100);
    expect(begun).toBe(MAX_KAFKA_DECOMPRESSIONS);
    release?.();
    expect(new Set(await cluster.result(Promise.all(all))).size).toBe(10);
    expect(pending?.bytes).toBe(0);
  });
});
