import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { appendInTurn } from "../../../scripts/bench/many-logs/in-turn-load.ts";

const LOAD = { inFlight: 4, recordsPerAppend: 1, recordBytes: 1, warmUpSeconds: 0, seconds: 0.05 };

describe.each([
  ["at the highest rate", LOAD],
  ["at a fixed pace", { ...LOAD, perSecond: 1000 }],
])("appends in turn %s", (_, load) => {
  it("go to the next log each, also if one log is slower", async () => {
    const order: number[] = [];
    const appenders = [0, 1, 2].map((log) => async () => {
      order.push(log);
      if (log === 0) await nextTurn();
    });
    const { allAppends } = await appendInTurn(appenders, load);
    expect(order).toEqual(Array.from({ length: allAppends }, (__, at) => at % 3));
  });

  it("fail if one append fails", async () => {
    const refuse = () => Promise.reject(new Error("refused"));
    await expect(appendInTurn([refuse], { ...load, seconds: 60 })).rejects.toThrow("refused");
  });
});
