import { describe, expect, it } from "vitest";
import type { RaftEvent } from "../../../src/raft/index.ts";
import { type TimeoutsContext, TimeoutsInTurns } from "../../../src/runtime/replica/timeouts.ts";

/** Returns the events that a leader's core gets at a timeout, while no sync waits for its turn. */
function eventsAtTimeout(isFull: boolean, syncsDone: number): readonly string[] {
  const events: string[] = [];
  const context = {
    budgets: { sharedDisk: { syncs: { areWaiting: () => false, done: () => syncsDone } } },
    core: { post: ({ type }: RaftEvent) => events.push(type) },
    directory: { journal: { writer: { isFull } } },
    validation: { marks: { onSettled: () => undefined } },
    leader: { role: "leader", onChange: () => undefined },
  };
  new TimeoutsInTurns(context as unknown as TimeoutsContext, () => true).reached(false);
  return events;
}

describe("the timeouts of a named log", () => {
  it("report a busy disk while the journal is full and moves make progress", () => {
    expect(eventsAtTimeout(true, 1)).toEqual(["diskBusy", "timedOut"]);
  });

  it("do not hide a hanging disk behind a full journal", () => {
    expect(eventsAtTimeout(true, 0)).toEqual(["timedOut"]);
  });

  it("do not count the syncs of other logs while nothing waits for them", () => {
    expect(eventsAtTimeout(false, 1)).toEqual(["timedOut"]);
  });
});
