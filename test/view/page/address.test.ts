import { describe, expect, it } from "vitest";
import { addressOf, parseAddress } from "../../../src/view/page/address.ts";

describe("the address of the page", () => {
  it.each([
    "#seed=1&do=5000.kill.n3,5100.cut.n1.n2,5200.append&at=5052",
    "#lesson=kill&seed=7&nodes=5&at=4900",
    "#run&seed=42&nodes=5&faults=power-loss,kill&duration=9000&skip=1-3,7&at=12000",
    "#run&seed=4&nodes=3&faults=kill&duration=9000&entry=n2.57&rule=a%20%26%20b&at=12000",
    "#recording&entry=n2&rule=wrong&at=100",
    "#recording&entry=n2&panel=recovery&rule=wrong&at=100",
    "#seed=1&entry=n2&panel=records&from=40&at=100",
    "#seed=1&entry=n2&segment=00000000000000000000.log&at=100",
    "#seed=1&entry=n2&message=n1:AppendEntries:99000&at=100",
    "#live",
    "#live&log=orders&view=records",
    "#recording&at=100",
  ])("means the same after it was read and written: %s", (address) => {
    const shown = parseAddress(address);
    expect(addressOf(shown, shown.atMs)).toBe(address);
  });

  it("begins a sandbox when it is empty", () => {
    const scenario = { seed: 1, nodes: 3, actions: [] };
    const expected = { source: "sandbox", scenario, atMs: undefined, lesson: undefined };
    expect(parseAddress("")).toEqual(expected);
  });

  it("leaves out what it does not understand", () => {
    const shown = parseAddress("#seed=x&nodes=99&do=1.explode.n1,soon.kill.n1,3.kill.n2&at=-1");
    const actions = [{ atMs: 3, verb: "kill", node: "n2", to: undefined }];
    const scenario = { seed: 1, nodes: 3, actions };
    expect(shown).toMatchObject({ source: "sandbox", scenario, atMs: undefined });
  });

  it("never contains the token", () => {
    expect(addressOf(parseAddress("#live&token=secret"), undefined)).toBe("#live");
  });
});
