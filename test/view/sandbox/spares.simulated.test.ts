import { describe, expect, it } from "vitest";
import type { SceneRecord } from "../../../src/common/scene/scene.ts";
import { Sandbox } from "../../../src/testing/sim/sandbox/sandbox.ts";
import type { SandboxAction, Scenario } from "../../../src/testing/sim/sandbox/scenario.ts";
import { SpareSimulations } from "../../../src/view/sandbox/spares.ts";

const CALM: Scenario = { seed: 1, nodes: 3, actions: [] };

function withActions(...actions: readonly SandboxAction[]): Scenario {
  return { ...CALM, actions };
}

async function prepared(scenario: Scenario, untilMs: number): Promise<SpareSimulations> {
  const spares = new SpareSimulations(scenario);
  while (await spares.prepare(untilMs));
  return spares;
}

/** Returns the scene after `fromMs`, as lines. */
async function sceneOf(sandbox: Sandbox, fromMs: number, untilMs: number): Promise<string[]> {
  const records: SceneRecord[] = [];
  sandbox.emit = (record) => records.push(record);
  await sandbox.runTo(untilMs);
  return records.filter(({ timeMs }) => timeMs > fromMs).map((record) => JSON.stringify(record));
}

describe("a spare simulation", () => {
  it("continues as a run from the beginning does, also when the user acts then", async () => {
    const scenario = withActions({ atMs: 7100, verb: "kill", node: "leader" });
    const spares = new SpareSimulations(scenario, await prepared(CALM, 12_000));
    const spare = spares.take(7100);
    expect(spare?.nowMs).toBeGreaterThanOrEqual(5000);
    expect(spare?.nowMs).toBeLessThan(7100);
    if (spare === undefined) return;
    const forked = await sceneOf(spare, 7000, 9000);
    const fresh = await sceneOf(new Sandbox(scenario, () => undefined), 7000, 9000);
    expect(forked).toEqual(fresh);
    expect(forked.join()).toContain('"world.kill"');
  });

  it("is not used when the actions before its moment differ", async () => {
    const spares = await prepared(CALM, 11_000);
    const other = withActions({ atMs: 6000, verb: "isolate", node: "n1" });
    expect(new SpareSimulations(other, spares).take(11_000)?.nowMs).toBeLessThan(6000);
    expect(new SpareSimulations({ ...CALM, seed: 2 }, spares).take(11_000)).toBeUndefined();
  });

  it("has the actions from before its moment, and schedules the later ones", async () => {
    const kill = { atMs: 3000, verb: "kill", node: "n1" } as const;
    const start = { atMs: 6000, verb: "start", node: "n1" } as const;
    const scenario = withActions(kill, start);
    const spare = (await prepared(scenario, 5500)).take(5500);
    expect(spare?.simulation.running.length).toBe(2);
    await spare?.runTo(7000);
    expect(spare?.simulation.running.length).toBe(3);
  });
});
