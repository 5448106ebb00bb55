import { describe, expect, it } from "vitest";
import type { LogError } from "../../src/common/errors.ts";
import type { StateNode } from "../../src/embedding/state-machine.ts";
import { journal, stateCluster } from "../support/state-cluster.ts";

describe("A slow apply", () => {
  it("has a burst refused before it is written, and keeps the order of the rest", async () => {
    const { logOf, run, sleep, start } = await stateCluster();
    const state = await start(journal({ apply: ({ offset }) => sleep(20).then(() => offset) }));
    const append = () =>
      state.append({ value: "a" }, { timeoutMs: 2000 }).catch(({ code }: LogError) => code);
    const answers = await run(Promise.all(Array.from({ length: 300 }, append)));
    const written = logOf().status().nextOffset;
    expect(written).toBeGreaterThan(50);
    expect(answers).toEqual(answers.map((_, at) => (at < written ? at : "BACKPRESSURE")));
    expect(await run(append())).toBe(written);
  });

  it("has an append refused, and not written, behind another client's long backlog", async () => {
    const { logOf, run, sleep, start, write } = await stateCluster();
    for (let count = 0; count < 60; count++) await write({ value: "imported" });
    const state = await start(journal({ apply: ({ offset }) => sleep(200).then(() => offset) }));
    await run(sleep(1000));
    await expect(run(state.append({ value: "a" }, { timeoutMs: 2000 }))).rejects.toMatchObject({
      code: "BACKPRESSURE",
      outcome: "failed",
      message: expect.stringMatching(/a backlog of 4\d/),
    });
    await run(state.readable({ timeoutMs: 20_000 }));
    expect(logOf().status().nextOffset).toBe(60);
  });

  it("serves the program beside an importer whose steady backlog fits the timeout", async () => {
    const { run, sleep, start, write } = await stateCluster();
    for (let count = 0; count < 7; count++) await write({ value: "imported" });
    const state = await start(journal({ apply: ({ offset }) => sleep(200).then(() => offset) }));
    let answer: unknown;
    for (let count = 0; count < 20; count++) {
      await run(sleep(200));
      await write({ value: "imported" });
      if (count === 3) {
        state.append({ value: "a" }, { timeoutMs: 2000 }).then(
          (offset) => (answer = offset),
          (error: unknown) => (answer = error),
        );
      }
    }
    expect(answer).toBe(11);
  });

  it("is forgotten after a pause, so that a quick burst is not paced by it", async () => {
    const { run, sleep, start } = await stateCluster();
    const state = await start(
      journal({ apply: ({ offset }) => (offset === 0 ? sleep(3000).then(() => 0) : offset) }),
    );
    await run(state.append({ value: "slow" }).then(() => sleep(2000)));
    const burst = Array.from({ length: 300 }, () =>
      state.append({ value: "a" }, { timeoutMs: 300 }),
    );
    expect((await run(Promise.all(burst))).at(-1)).toBe(300);
  });

  it("does not delay the answer for the record before it", async () => {
    const { run, sleep, start } = await stateCluster();
    const never = Promise.withResolvers<number>().promise;
    const state = await start(journal({ apply: ({ offset }) => (offset < 2 ? offset : never) }));
    await run(state.readable());
    const [, before] = ["a", "b", "c"].map((value) => state.append({ value }));
    expect(await run(Promise.race([before, sleep(1000)]))).toBe(1);
  });

  it("is named if it awaits an append, and later appends are not written", async () => {
    const { logOf, reports, run, start } = await stateCluster();
    const state: StateNode<number> = await start(
      journal({ apply: () => state.append({ value: "b" }) }),
    );
    await expect(run(state.append({ value: "a" }, { timeoutMs: 1000 }))).rejects.toMatchObject({
      code: "TIMEOUT",
      reason: "notAppliedYet",
      offset: 0,
      message: expect.stringContaining("apply() of offset 0 has not returned"),
    });
    await reports("apply() of offset 0 has not returned");
    await expect(run(state.append({ value: "c" }, { timeoutMs: 1000 }))).rejects.toMatchObject({
      code: "BACKPRESSURE",
      outcome: "failed",
    });
    expect(logOf().status().nextOffset).toBe(2);
  });

  it.each([
    [1000, 1, 0],
    [60_000, 0, 1],
  ])("of %i ms is awaited by close(), up to a limit", async (ms, applied, warned) => {
    const { run, sleep, start, warnings, write } = await stateCluster();
    let count = 0;
    const state = await start(journal({ apply: () => sleep(ms).then(() => ++count) }));
    for (const value of ["a", "b"]) await write({ value });
    await run(sleep(100).then(() => state.close()));
    expect([count, warnings.length]).toEqual([applied, warned]);
  });
});

describe("A new command", () => {
  it("pauses nobody if its stored version is one that no machine can have", async () => {
    const { run, start, write } = await stateCluster();
    await write({ value: "a", headers: { "balsa.needs-state": "9999999999999999" } });
    const state = await start(journal());
    expect(await run(state.append({ value: "b" }))).toBe(2);
  });

  it("pauses an old leader, which hands over, and pauses it at the snapshot too", async () => {
    const { cluster, follower, run, start } = await stateCluster(2);
    const old = await start(journal());
    const upgraded = await start(journal({ stateVersion: 2 }), follower);
    const append = (at: StateNode) => run(at.append({ value: "new" }, { needsState: 2 }));
    await expect(append(old)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(await append(upgraded)).toBe(1);
    await expect(run(old.snapshot())).rejects.toThrow("needs stateVersion 2");
    await run(upgraded.leadership().then(() => upgraded.snapshot()));
    await cluster.agreed();
    const again = journal();
    await expect(run((await start(again)).readable())).rejects.toThrow("needs stateVersion 2");
    const last = journal({ stateVersion: 2 });
    await run((await start(last)).readable());
    expect([again.values, last.values]).toEqual([[], ["new"]]);
  });
});

describe("leadership()", () => {
  it("waits for the records of earlier terms, and ends with the term or the node", async () => {
    const { follower, logOf, run, sleep, start } = await stateCluster(2);
    const gate = Promise.withResolvers<number>();
    const first = await start(journal());
    const second = await start(journal({ apply: () => gate.promise }), follower);
    const { signal, term } = await run(first.leadership());
    const next = second.leadership();
    await run(first.append({ value: "a" }));
    expect(signal.aborted).toBe(false);
    await run(logOf().replica().transfer.request(follower));
    expect(await run(Promise.race([next, sleep(500)]))).toBeUndefined();
    expect(signal.aborted).toBe(true);
    gate.resolve(1);
    expect((await run(next)).term).toBe(term + 1);
    const never = first.leadership();
    first.stop();
    second.stop();
    await expect(never).rejects.toMatchObject({ code: "CLOSED" });
    expect((await next).signal.aborted).toBe(true);
  });
});
