import { describe, expect, it, vi } from "vitest";
import { LogProducer } from "../../../src/client/producer/producer.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { redriveName } from "../../../src/common/redrive-names.ts";
import { type Client, codecs, LogError } from "../../../src/index.ts";
import type { ClientProcess } from "../../../src/testing/sim/calls/client-process.ts";
import type { SmallCluster } from "../../support/small-cluster.ts";
import { contentsOf, founded, type LogOperator, partitionsIn } from "./log-operator.ts";

/** The queue `mail` of the log `jobs`, whose dead letters go to the log `dead`. */
class Shop {
  readonly cluster: SmallCluster;
  readonly operator: LogOperator;
  /** The log to which the workers write their letters. */
  deadLetters = "dead";
  readonly #partitions: number;

  constructor(operator: LogOperator, partitions = 1) {
    this.cluster = operator.cluster;
    this.operator = operator;
    this.#partitions = partitions;
  }

  /** The letters go to a topic: `a` to partition 0, `b` to partition 1, and so on. */
  static async withTopic(partitions: number, values: string): Promise<Shop> {
    const shop = new Shop((await founded(1, {})).operator, partitions);
    await shop.cluster.create("jobs");
    await shop.run((client) => client.logs.create("dead", {}, { partitions }));
    await shop.fail("jobs", ...values);
    return shop;
  }

  static async withLetters(...values: string[]): Promise<Shop> {
    const shop = new Shop((await founded(1)).operator);
    await shop.cluster.create("jobs");
    await shop.cluster.create("dead");
    await shop.fail("jobs", ...values);
    return shop;
  }

  /** The backup has the sent letter `a` and the unsent `b`. A new log of that name has `c`. */
  static async withStandIn(): Promise<Shop> {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.fail("jobs", "b");
    await shop.operator.backUp();
    await shop.cluster.delete((await partitionsIn(shop.cluster, "dead"))[0]);
    await shop.cluster.create("dead");
    await shop.fail("jobs", "c");
    return shop;
  }

  /** Runs a program with a client of its own, which has not looked up any name yet. */
  run<T>(program: (client: Client, host: ClientProcess) => Promise<T>): Promise<T> {
    const host = this.cluster.program();
    return this.cluster.result(host.connect().then((client) => program(client, host)));
  }

  /** Appends jobs, and works until they are dead letters. Jobs that were sent back succeed. */
  fail(name: string, ...values: string[]): Promise<void> {
    return this.run(async (client, host) => {
      const log = client.log(name);
      await log.producer().appendBatch(values.map((value) => ({ key: this.#keyOf(value), value })));

      const stop = new AbortController();
      const options = { maxAttempts: 1, deadLetters: this.deadLetters, signal: stop.signal };
      const working = log.queue("mail", { codec: codecs.text }).work(({ value }) => {
        if (values.includes(value ?? "")) throw new Error("no address");
      }, options);
      const lag = async () => (await log.admin.queues()).at(0)?.lag;
      while ((await lag()) !== 0) await host.sleep(100);
      stop.abort();
      await working;
    });
  }

  #keyOf(value: string): string {
    const partition = (Number.parseInt(value, 36) - 10) % this.#partitions;
    for (let key = 0; ; key++) {
      if (partitionForKey(Buffer.from(`${key}`), this.#partitions) === partition) return `${key}`;
    }
  }

  redrive(log: string, options = {}) {
    return this.run((client) => client.log(log).admin.redriveQueue("mail", options));
  }

  /** Runs a redrive that ends when it has read the letters of `count` partitions. */
  async interruptRedrive(count: number, options = {}): Promise<void> {
    const dispose = Reflect.get(LogProducer.prototype, Symbol.asyncDispose);
    using closing = vi.spyOn(LogProducer.prototype, Symbol.asyncDispose);
    closing.mockImplementation(async function (this: LogProducer<never>) {
      await dispose.call(this);
      if (closing.mock.calls.length === count) throw new LogError("ABORTED", "interrupted");
    });
    await expect(this.redrive("jobs", options)).rejects.toThrow("interrupted");
  }

  async values(log: string) {
    return (await contentsOf(this.cluster, log))[0]?.map(({ value }) => value).join("");
  }

  async restoreLetters(): Promise<void> {
    await this.operator.backUp();
    await this.cluster.delete((await partitionsIn(this.cluster, "dead"))[0]);
    await this.operator.restore("dead", "dead");
  }
}

describe("a redrive in a copy of the log of jobs", () => {
  it("sends the letters from before the copy once, and no later one of the original", async () => {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.fail("jobs", "b", "c");
    await shop.operator.copy("jobs", "first");
    await shop.fail("jobs", "x");
    await shop.fail("first", "d");
    await shop.operator.copy("first", "second");

    expect(await shop.redrive("second")).toMatchObject({ redriven: 3, skipped: 1 });
    expect(await shop.redrive("second")).toMatchObject({ redriven: 0, skipped: 4 });
    await shop.redrive("jobs");
    expect([await shop.values("second"), await shop.values("jobs")]).toEqual([
      "aabcdbcd",
      "aabcxbcx",
    ]);
  });
});

const ASKS_FOR_FROM = {
  code: "INVALID_ARGUMENT",
  hint: expect.stringMatching(/--dead-letters.* --from start --log jobs`/),
};

describe("a redrive after a restore of the log of dead letters", () => {
  it("fails until it is told the new log and where to begin, and then keeps track", async () => {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.fail("jobs", "b", "c");
    await shop.restoreLetters();
    const named = { deadLetters: "dead" };

    await expect(shop.redrive("jobs")).rejects.toMatchObject(ASKS_FOR_FROM);
    await expect(shop.redrive("jobs", named)).rejects.toMatchObject(ASKS_FOR_FROM);
    const told = await shop.redrive("jobs", { ...named, from: { offset: 1 } });
    expect(told).toMatchObject({ redriven: 2, skipped: 1 });
    expect(await shop.redrive("jobs", named)).toMatchObject({ redriven: 0, skipped: 3 });
    expect(await shop.values("jobs")).toBe("aabcbc");
  });

  it("sends no letter twice when workers already use the new log", async () => {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.restoreLetters();
    await shop.fail("jobs", "b");

    await expect(shop.redrive("jobs")).rejects.toMatchObject(ASKS_FOR_FROM);
    await shop.redrive("jobs", { from: { offset: 1 } });
    await shop.fail("jobs", "c");
    await shop.redrive("jobs");
    expect(await shop.values("jobs")).toBe("aabbcc");
  });

  it("skips no letter for the progress in an unrelated log that is deleted too", async () => {
    const shop = await Shop.withLetters("a");
    await shop.cluster.create("later");
    shop.deadLetters = "later";
    await shop.fail("jobs", "b");
    await shop.operator.backUp();
    for (const name of ["dead", "later"]) {
      await shop.cluster.delete((await partitionsIn(shop.cluster, name))[0]);
      if (name === "dead") await shop.redrive("jobs");
    }
    await shop.operator.restore("dead", "dead");

    await shop.redrive("jobs", { deadLetters: "dead", from: "start" });
    expect(await shop.values("jobs")).toBe("abba");
  });

  it("applies `from` only to the named log, and not to one that stood in for it", async () => {
    const shop = await Shop.withStandIn();
    await shop.operator.restore("dead", "old");

    await shop.redrive("jobs", { deadLetters: "old", from: { offset: 1 } });
    await shop.redrive("jobs", { deadLetters: "dead", from: "start" });
    expect(await shop.values("jobs")).toBe("aabcbc");
  });
});

describe("a redrive from a copy of a log of dead letters that still exists", () => {
  it.each([undefined, "kept"])(
    "repeats no letter that only the copy has, with %s",
    async (named) => {
      const shop = await Shop.withLetters("a");
      await shop.redrive("jobs");
      await shop.operator.copy("dead", "kept");
      await shop.run((client) => client.log("dead").admin.trim(1));
      shop.deadLetters = "kept";
      await shop.fail("jobs", "b");

      await expect(shop.redrive("jobs", { deadLetters: named })).rejects.toMatchObject(
        ASKS_FOR_FROM,
      );
      await shop.redrive("jobs", { deadLetters: "kept", from: { offset: 1 } });
      expect(await shop.redrive("jobs")).toMatchObject({ redriven: 0 });
      expect(await shop.values("jobs")).toBe("aabb");
    },
  );

  it("sends each letter once if both logs have it", async () => {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.fail("jobs", "b");
    await shop.operator.copy("dead", "kept");
    shop.deadLetters = "kept";
    await shop.fail("jobs", "c");

    await shop.redrive("jobs");
    expect(await shop.values("jobs")).toBe("aabcbc");
  });
});

describe("a redrive from a log of dead letters that was deleted and created again", () => {
  it("sends the new letters, although they have the offsets of earlier ones", async () => {
    const shop = await Shop.withLetters("a");
    await shop.redrive("jobs");
    await shop.cluster.delete((await partitionsIn(shop.cluster, "dead"))[0]);
    await shop.cluster.create("dead");
    await shop.fail("jobs", "b");

    expect(await shop.redrive("jobs")).toMatchObject({ redriven: 1, missingLogs: 1 });
  });
});

describe("a redrive from a topic of dead letters", () => {
  it("sends the partitions that an interrupted call had not reached", async () => {
    const shop = await Shop.withTopic(3, "abc");
    await shop.interruptRedrive(2);

    expect(await shop.redrive("jobs")).toMatchObject({ redriven: 1, skipped: 2 });
    expect(await shop.values("jobs")).toBe("abcabc");
  });

  it("takes an offset for one restored partition, and none for all", async () => {
    const shop = await Shop.withTopic(2, "abd");
    await shop.restoreLetters();
    const from = { offset: 1 };

    await expect(shop.redrive("jobs", { deadLetters: "dead", from })).rejects.toThrow("ambiguous");
    await shop.redrive("jobs", { deadLetters: "dead@1", from });
    await expect(shop.redrive("jobs", { deadLetters: "dead" })).rejects.toMatchObject(
      ASKS_FOR_FROM,
    );
    await shop.redrive("jobs", { deadLetters: "dead", from: "start" });
    expect(await shop.values("jobs")).toBe("abdda");
  });

  it("advises no `--from` for a rewound partition, because it skips in all", async () => {
    const shop = await Shop.withTopic(2, "ab");
    const [first] = await partitionsIn(shop.cluster, "dead");
    const name = redriveName(first.id, "mail");
    await shop.run((client) => client.log("jobs").producer({ name }).append("", { sequence: 5 }));

    await expect(shop.redrive("jobs")).rejects.toMatchObject({
      code: "OFFSET_BEYOND_END",
      hint: expect.not.stringContaining("--from"),
    });
  });

  it("continues where release 0.12.0 has stopped in a further partition", async () => {
    const shop = await Shop.withTopic(2, "bd");
    const [, second] = await partitionsIn(shop.cluster, "dead");
    const name = redriveName(second?.id ?? "", "mail");
    await shop.run((client) => client.log("jobs").producer({ name }).append("b", { sequence: 0 }));

    expect(await shop.redrive("jobs")).toMatchObject({ redriven: 1, skipped: 1 });
    expect(await shop.redrive("jobs")).toMatchObject({ redriven: 0, skipped: 2 });
  });

  it("knows more than eight partitions after a copy of the jobs, and after a restore", async () => {
    const shop = await Shop.withTopic(9, "abcdefghi");
    await shop.operator.copy("jobs", "copy");
    expect(await shop.redrive("copy")).toMatchObject({ redriven: 9 });

    await shop.redrive("jobs");
    await shop.restoreLetters();
    await shop.fail("jobs", "j");
    await expect(shop.redrive("jobs")).rejects.toMatchObject(ASKS_FOR_FROM);
  });
});
