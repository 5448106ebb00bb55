import { describe, expect, it } from "vitest";
import type { TraceEvent } from "../../src/common/trace.ts";
import { ReadyLines } from "../../src/server/ready-lines.ts";

function started() {
  const printed: string[] = [];
  const lines = new ReadyLines(({ event }) => void printed.push(event));
  const trace = (event: string) => lines.trace({ event } as TraceEvent);
  for (const event of ["node.started", "node.ready", "election.won", "leader.ready"]) trace(event);
  return { lines, printed, trace };
}

describe("The line that says that a node is ready", () => {
  it("comes when the ports listen, and the later lines after it", () => {
    const { lines, printed, trace } = started();
    expect(printed).toEqual(["node.started"]);

    lines.portsListen();
    trace("segment.rolled");
    expect(printed.slice(1)).toEqual([
      "node.ready",
      "election.won",
      "leader.ready",
      "segment.rolled",
    ]);
  });

  it("never comes if a port cannot be opened", () => {
    const { lines, printed } = started();

    lines.startFailed();
    expect(printed).toEqual(["node.started", "election.won"]);
  });

  it("does not hold back the line about a halt", () => {
    const { printed, trace } = started();

    trace("node.halted");
    expect(printed).toEqual(["node.started", "election.won", "node.halted"]);
  });
});
