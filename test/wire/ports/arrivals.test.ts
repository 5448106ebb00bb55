import { describe, expect, it } from "vitest";
import { PendingAppends } from "../../../src/service/pending-appends.ts";
import { ManualScheduler } from "../../transport/manual-scheduler.ts";

const MIB = 1 << 20;

/** A node with room for 12 MiB of appends. `called` lists those whose turn came after a wait. */
function node() {
  const scheduler = new ManualScheduler();
  const limits = { pendingBytes: 12 * MIB, streamPendingBytes: 8 * MIB };
  const pending = new PendingAppends(limits, scheduler);
  const called: string[] = [];
  const announce = (name: string, mib: number) =>
    pending.arrivals.announce(mib * MIB, () => called.push(name));
  return { announce, called, pending, scheduler };
}

describe("A large append", () => {
  it("is read at once if it fits, and otherwise in the order of arrival", () => {
    const { announce, called } = node();
    const all = [announce("a", 5), announce("b", 5), announce("c", 5), announce("d", 1)];
    expect(all.map(({ isAdmitted }) => isAdmitted)).toEqual([true, true, false, false]);

    all[0]?.end();

    expect(called).toEqual(["c", "d"]);
  });

  it("waits for unanswered appends only until the node has some room", () => {
    const { announce, called, pending } = node();
    pending.reserve(Buffer.alloc(11 * MIB));
    const release = pending.reserve(Buffer.alloc(MIB));
    expect(announce("a", 16).isAdmitted).toBe(false);

    release();

    expect(called).toEqual(["a"]);
  });

  it("gives its place to the next one when its caller leaves", () => {
    const { announce, called } = node();
    announce("a", 8);
    const [leaving] = [announce("b", 8), announce("c", 4)];

    leaving.end();
    leaving.end();

    expect(called).toEqual(["c"]);
    expect(announce("d", 1).isAdmitted).toBe(false);
  });

  it("keeps others waiting only while it arrives quickly", () => {
    const { announce, called, scheduler } = node();
    const slow = announce("slow", 12);
    announce("next", 4);

    slow.received(MIB);
    scheduler.advance(2000);
    expect(called).toEqual([]);

    slow.received(1000);
    scheduler.advance(2000);
    expect(called).toEqual(["next"]);
    expect(slow.isAdmitted).toBe(true);
  });
});
