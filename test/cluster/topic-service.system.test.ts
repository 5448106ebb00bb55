import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import kafkajs from "kafkajs";
import { describe, expect, it, onTestFinished } from "vitest";
import { partitionForKey } from "../../src/common/partitioner.ts";
import { startCluster } from "../../src/testing/index.ts";
import { CrashingProgram } from "../support/crashing-program.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { eventually, LONG_RETRY } from "../support/until.ts";

const DRIVERS = Array.from({ length: 60 }, (_, at) => `driver ${at}`);

async function kafkaProducer(brokers) {
  const logLevel = kafkajs.logLevel.NOTHING;
  const kafka = new kafkajs.Kafka({ brokers: [...brokers], logLevel, retry: { retries: 100 } });
  const producer = kafka.producer({ retry: { retries: 100, maxRetryTime: 500 } });
  onTestFinished(() => producer.disconnect());
  await producer.connect();
  return producer;
}

/** Returns how many partitions each instance has read among these rides. */
function shares(rides) {
  const byInstance = Map.groupBy(rides, ({ instance }) => instance);
  return [...byInstance.values()].map((own) => new Set(own.map((ride) => ride.partition)).size);
}

describe("A service on a topic, in three instances", () => {
  it("keeps the order of each key through kills and an extension, beside kafkajs", async () => {
    await using cluster = await startCluster(3);
    const client = await cluster.connect({ retry: LONG_RETRY });
    const rides = await client.logs.create("rides", {}, { partitions: 6 });
    const file = join(temporaryFolder(), "rides.ndjson");
    writeFileSync(file, "");

    const start = () =>
      new CrashingProgram(["test/support/ride-service.mjs", file], cluster.endpoints);
    await using first = start();
    await using second = start();
    await using third = start();
    const handled = () =>
      readFileSync(file, "utf8")
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line));

    // In each round every driver has one ride. The two producers take turns.
    const own = rides.producer();
    let kafka = await kafkaProducer(cluster.brokers);
    let rounds = 0;
    const write = async () => {
      const round = rounds++;
      const messages = DRIVERS.map((key) => ({ key, value: String(round) }));
      if (round % 2 === 0) await Promise.all(messages.map((message) => own.append(message)));
      else await kafka.send({ topic: "rides", messages });
      return round;
    };
    const handledIn = (round) =>
      eventually(`the rides of round ${round}`, () => {
        expect([first, second, third].filter(({ hasEnded }) => hasEnded)).toEqual([]);
        const all = handled().filter((ride) => ride.round === round);
        return new Set(all.map(({ key }) => key)).size === DRIVERS.length ? all : undefined;
      });
    const untilShares = (...expected) =>
      eventually(`the shares ${expected.join()}`, async () => {
        const both = [...(await handledIn(await write())), ...(await handledIn(await write()))];
        const isEven =
          shares(both)
            .toSorted((a, b) => a - b)
            .join() === expected.join();
        return isEven ? both : undefined;
      });

    await untilShares(2, 2, 2);
    const killed = await cluster.kill("leader", { log: "rides@1" });
    await write();
    await write();
    await first[Symbol.asyncDispose]();
    await untilShares(3, 3);
    await cluster.restart(killed);

    const extendedAt = rounds;
    await client.logs.extend("rides", 8, { confirmMovedKeys: true });
    kafka = await kafkaProducer(cluster.brokers);
    await eventually("both producers to use eight partitions", async () => {
      const both = await untilShares(4, 4);
      return both.every((ride) => ride.partition === partitionForKey(ride.key, 8)) || undefined;
    });

    // A takeover repeats records, so only the first arrival of each counts.
    for (const [key, all] of Map.groupBy(handled(), (ride) => ride.key)) {
      const arrived = [...new Set(all.map(({ round }) => round))];
      expect(arrived, key).toHaveLength(rounds);
      const before = arrived.filter((round) => round < extendedAt);
      expect(before, key).toEqual(Array.from({ length: extendedAt }, (_, round) => round));

      const partitions = all
        .filter((ride) => ride.round < extendedAt)
        .map((ride) => ride.partition);
      expect(new Set(partitions), key).toEqual(new Set([partitionForKey(key, 6)]));
    }
  });
});
