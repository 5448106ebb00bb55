import { describe, expect, it } from "vitest";
import { isReached } from "../../../scripts/bench/figure.ts";
import { BATCHES, PORT_LOADS, portFigures } from "../../../scripts/bench/kafka-port/loads.ts";
import { parseBenchOptions } from "../../../scripts/bench/options.ts";

function verdicts(port: number, kafka: number, own: number): readonly (boolean | undefined)[] {
  const round = {
    port: { value: port, cpuUs: 1 },
    kafka: { value: kafka, cpuUs: 1 },
    own: { value: own, cpuUs: 1 },
  };
  return PORT_LOADS.flatMap((load) => portFigures(load, [round], "4.0.0"))
    .filter(({ goal }) => goal !== undefined)
    .map(isReached);
}

describe("the figures of the Kafka port", () => {
  it("judge appends and batches by Kafka, and reading by Balsa's own client", () => {
    expect(verdicts(5, 10, 10)).toEqual([true, false, true]);
    expect(verdicts(10, 10, 21)).toEqual([false, true, false]);
  });

  it("read only records that the warm-up of the batches has written", () => {
    for (const { records } of PORT_LOADS.filter(({ load }) => load === "read")) {
      expect(records).toBeLessThan(BATCHES.records * BATCHES.warmUps);
    }
  });

  it("are measured when they are named", () => {
    expect(parseBenchOptions(["--only", "kafka-read"]).names).toEqual(new Set(["kafka-read"]));
  });
});
