import { type RunEvent, runEventOf } from "../../common/scene/test-recording.ts";
import type { Simulation, SimulationEvent } from "../../sim/cluster/simulation.ts";
import { TestRecorder } from "../recorder.ts";

/**
 * These frequent trace events are not recorded, because neither the timeline of `explain()` nor the
 * replay on the web page uses them.
 */
const UNUSED: ReadonlySet<string> = new Set(["entry.applied", "append.acknowledged"]);

export function recorderOfSimulation(simulation: Simulation): TestRecorder {
  return new TestRecorder({
    seed: simulation.seed,
    nodes: simulation.hosts.map(({ nodeId }) => nodeId),
    nowMs: () => simulation.time.nowMs,
    events: () => simulation.events.flatMap(eventsOf),
  });
}

function eventsOf(happened: SimulationEvent): readonly RunEvent[] {
  if (!("world" in happened)) return UNUSED.has(happened.event) ? [] : [runEventOf(happened)];
  // `happened` is an event of the simulator, not of a node. Keep it only if one of the test's
  // programs starts or crashes. Other faults are already reported to the `TestRecorder` by the test
  // or the fault injector.
  const { time: timeMs, world, facts } = happened;
  const program = `The program ${facts?.["name"]}`;
  if (world === "program started")
    return [{ timeMs, event: "test.step", facts: { text: `${program} starts` } }];
  if (world === "program crashed")
    return [{ timeMs, event: "test.fault", facts: { text: `${program} crashes` } }];
  return [];
}
