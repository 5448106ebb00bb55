import { expect, it } from "vitest";
import { SceneHistory } from "../../src/view/history.ts";
import { WHO_LEADS } from "../../src/view/lessons/leaders.ts";
import { AutoPace } from "../../src/view/pace.ts";
import { sceneOf } from "./support/sandbox-scene.ts";

const END_MS = 2500;

/** Returns for how long a viewer sees the votes of the first election travel. */
function shownElectionMs(history: SceneHistory, framesPerSecond: number): number {
  const votes = history.messagesBetween(0, END_MS).filter(({ type }) => type.includes("Vote"));
  const fromMs = Math.min(...votes.map(({ sentMs }) => sentMs));
  const toMs = Math.max(...votes.map(({ timeMs }) => timeMs));
  const frameMs = 1000 / framesPerSecond;
  const pace = new AutoPace(history);

  let shownMs = 0;
  for (let nowMs = WHO_LEADS.startMs; nowMs < toMs; nowMs = pace.after(nowMs, frameMs)) {
    if (nowMs >= fromMs) shownMs += frameMs;
  }
  return shownMs;
}

it("shows an election slowly, and equally long at 15 and at 60 frames a second", async () => {
  const history = new SceneHistory();
  for (const record of await sceneOf(WHO_LEADS.scenario, END_MS)) history.add(record);

  const [choppyMs, smoothMs] = [shownElectionMs(history, 15), shownElectionMs(history, 60)];

  expect(smoothMs).toBeGreaterThan(2500);
  expect(Math.abs(choppyMs - smoothMs)).toBeLessThan(200);
});
