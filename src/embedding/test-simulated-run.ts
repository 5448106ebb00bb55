import { type RunEvent, runEventOf } from "../common/test-recording.ts";
import type { Simulation, SimulationEvent } from "../sim/cluster/simulation.ts";
import { TestRecorder } from "./test-recorder.ts";

/** Neither the timeline nor the page uses these frequent events. */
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
  // The recorder learns of the other interventions from the test and from the random faults.
  const { time: timeMs, world, facts } = happened;
  const program = `The program ${facts?.["name"]}`;
  if (world === "program started")
    return [{ timeMs, event: "test.step", facts: { text: `${program} starts` } }];
  if (world === "program crashed")
    return [{ timeMs, event: "test.fault", facts: { text: `${program} crashes` } }];
  return [];
}
