import { describe, expect, it } from "vitest";
import { Oracle } from "./oracle.mjs";

const RECORDS = ["a", "b", "a"].map((key, offset) => ({ offset, key, value: `value ${offset}` }));

async function oracleOf({ compacts = false, trimmedTo = 0 } = {}) {
  const oracle = Object.assign(new Oracle(compacts), { trimmedTo });
  for (const { offset, key, value } of RECORDS) {
    await oracle.append({ append: () => ({ offset }) }, key, value);
  }
  return oracle;
}

describe("the oracle of power cuts", () => {
  it("finds a lost, a changed and a repeated record", async () => {
    const oracle = await oracleOf();
    expect(oracle.faultsOf(RECORDS)).toEqual([]);
    expect(oracle.faultsOf(RECORDS.slice(1))).toHaveLength(1);
    expect(oracle.faultsOf(RECORDS.with(1, { offset: 1, key: "b", value: "" }))).toHaveLength(2);
    expect(oracle.faultsOf([...RECORDS, { ...RECORDS[0], offset: 3 }])).toHaveLength(1);
  });

  it.each([{ compacts: true }, { trimmedTo: 1 }])("excuses only what %j deletes", async (log) => {
    const oracle = await oracleOf(log);
    expect(oracle.faultsOf(RECORDS.slice(2))).toEqual(["the acknowledged record 1 is lost"]);
  });
});
