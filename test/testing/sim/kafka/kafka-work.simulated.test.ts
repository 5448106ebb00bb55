import { describe, expect, it } from "vitest";
import { DEFAULT_RUN, replayLine } from "../../../../src/testing/sim/options.ts";
import { runSimulation } from "../../../../src/testing/sim/run.ts";

describe("a simulation with Kafka clients", () => {
  it("writes, reads and commits without a violation while leaders hand over", async () => {
    const options = { ...DEFAULT_RUN, seed: 1, faults: "transfer", faultsMs: 4000 };
    const { record, violations } = await runSimulation(options, { kafka: true });
    expect(violations.map(({ message }) => `${replayLine(options)}: ${message}`)).toEqual([]);
    const { deliveries = [], kafka } = record.programs ?? {};
    const read = deliveries.find(({ client }) => client.startsWith("kafka-c1"))?.records ?? [];
    expect(read.some(({ value }) => value.startsWith("kafka-p1-"))).toBe(true);
    expect(read.some(({ value }) => value.startsWith("p1-"))).toBe(true);
    expect(kafka?.handled.length).toBeGreaterThan(20);
    const kinds = record.names?.[0]?.names.map(({ kind }) => kind);
    expect(new Set(kinds)).toEqual(new Set(["kafkaProducer", "kafkaGroup"]));
  });

  it("creates and extends a topic, whose partitions the members of one group share", async () => {
    const options = { ...DEFAULT_RUN, seed: 1, faults: "transfer", faultsMs: 15_000 };
    const planted = { kafka: true, logs: true, partitions: true };
    const { record, violations } = await runSimulation(options, planted);
    expect(violations.map(({ message }) => message)).toEqual([]);
    const read = record.namedLogs?.logs.filter((log) => log.record.programs?.kafka?.handled.length);
    expect(read?.map(({ name }) => name).sort()).toEqual(["_events@0", "_events@1", "_events@2"]);

    // Members of a Balsa group share the topic too, during the faults and after them.
    const worked = read?.filter((log) => log.record.programs?.groupWork?.finished.length);
    expect(worked).toHaveLength(3);
    expect(record.sharedTopic).toMatchObject({ partitions: 3, calm: { length: 4 } });
  });
});
