import { randomInteger, seededRandom } from "../../src/common/ports.ts";
import type { ProcessCluster } from "./cluster.ts";
import { eventually } from "./until.ts";

export interface StormOptions {
  readonly seed: number;
  readonly kills: number;
}

/**
 * Kills nodes with SIGKILL, drawn at random and one at a time: the next one falls as soon as the
 * one before is back and there is a leader, so that work goes on in between.
 * @returns who fell
 */
export async function killStorm(
  cluster: ProcessCluster,
  { seed, kills }: StormOptions,
): Promise<readonly string[]> {
  const random = seededRandom(seed);
  const fell: string[] = [];
  while (fell.length < kills) {
    const victim = cluster.nodeIds[randomInteger(random, 0, 2)] ?? "";
    await cluster.killHard(victim);
    fell.push(victim);
    cluster.start(victim);
    await eventually(`${victim} back and a leader`, () => isUp(cluster));
  }
  return fell;
}

async function isUp(cluster: ProcessCluster): Promise<boolean> {
  const roles = (await cluster.members()).map(({ role }) => role);
  const whole = roles.length === cluster.nodeIds.length;
  const up = whole && !roles.includes("down") && !roles.includes("waiting");
  return up && roles.includes("leader");
}
