import { describe, expect, it, vi } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { journal, stateCluster } from "../support/state-cluster.ts";

const LONG = "x".repeat(3000);

describe("A snapshot in chunks", () => {
  it("is exact although apply continues, and the machine reuses its buffer", async () => {
    const { cluster, logOf, run, start } = await stateCluster();
    const gate = Promise.withResolvers<void>();
    let isFrozen = false;

    const state = await start(
      journal({
        freezesSnapshot: true,
        async *snapshot() {
          const frozen = Buffer.from(JSON.stringify(this.values));
          const chunk = Buffer.alloc(700);
          isFrozen = true;
          for (let at = 0; at < frozen.length; at += chunk.length) {
            yield chunk.subarray(0, frozen.copy(chunk, 0, at));
            await gate.promise;
          }
        },
      }),
    );

    await run(state.append({ value: LONG }));
    const saved = state.snapshot();
    await cluster.until("the view is frozen", () => isFrozen);
    expect(await run(state.append({ value: "b" }))).toBe(2);

    gate.resolve();
    expect(await run(saved)).toEqual({ offset: 1, bytes: 3004 });
    expect(logOf().status().logStartOffset).toBe(1);

    const next = journal();
    await run((await start(next)).readable());
    expect(next).toMatchObject({ values: [LONG, "b"], restored: 1, position: undefined });
  });

  it.each([
    ["ends", () => undefined],
    ["fails", () => expect.fail("no more chunks")],
  ])("holds apply back until a generator that reads the live state %s", async (_, end) => {
    const { cluster, run, sleep, start } = await stateCluster();
    let hasBegun = false;
    const state = await start(
      journal({
        async *snapshot() {
          hasBegun = true;
          yield Buffer.from(" ");
          await sleep(1000);
          yield Buffer.from(JSON.stringify(this.values));
          end();
        },
      }),
    );

    await run(state.append({ value: "a" }));
    const saved = state.snapshot().catch(() => undefined);
    await cluster.until("the snapshot has begun", () => hasBegun);
    expect(await run(state.append({ value: "b" }))).toBe(2);
    await run(saved);

    const next = journal();
    await run((await start(next)).readable());
    expect(next.values).toEqual(["a", "b"]);
  });

  it("is complete although a busy leader refuses one piece, and accepts the next", async () => {
    const { logOf, run, start } = await stateCluster();
    const state = await start(journal());
    await run(state.append({ value: LONG }));
    const { proposals } = logOf().replica();
    const append = proposals.append.bind(proposals);
    vi.spyOn(proposals, "append")
      .mockImplementationOnce(append)
      .mockImplementationOnce((_, settle) => settle(new LogError("BACKPRESSURE", "busy")));
    await run(state.snapshot());
    const next = journal();
    await run((await start(next)).readable());
    expect(next).toMatchObject({ values: [LONG], restored: 1 });
  });

  it.each([
    ["throws", () => Promise.reject(new Error("no file")), "no file"],
    ["yields a text", () => Promise.resolve("text"), "yield a Uint8Array"],
    ["hangs", () => Promise.withResolvers<void>().promise, "has not come for 60 s"],
  ])("is reported if its iterator %s, until one succeeds", async (_, fault, why) => {
    const { cluster, failures, logOf, reports, run, start, warnings } = await stateCluster();
    const faults = [fault];
    const state = await start(
      journal({
        freezesSnapshot: true,
        async *snapshot() {
          yield Buffer.from("[]");
          for (const next of faults.splice(0)) yield (await next()) as never;
        },
      }),
    );
    const failed = state.snapshot().catch((thrown: Error) => thrown.message);
    await cluster.until("it is logged", () => warnings.length > 0, 130_000);
    expect(await failed).toContain(why);
    await reports(why);
    await run(state.snapshot());
    expect([logOf().problems(), failures]).toEqual([[], []]);
  });

  it("is repeated after a failure only when as many bytes of records have come", async () => {
    const { cluster, logOf, run, sleep, start } = await stateCluster(1, 1, 1000);
    let attempts = 0;
    const state = await start(
      journal({
        *snapshot() {
          yield Buffer.from(JSON.stringify(this.values));
          if (++attempts === 1) throw new Error("a bad row");
        },
      }),
    );
    for (const value of [LONG, "short"]) {
      await run(state.append({ value }).then(() => sleep(5000)));
      expect(attempts).toBe(1);
    }
    await run(state.append({ value: LONG }));
    await cluster.until("it is saved", () => logOf().status().logStartOffset > 0);
    expect(attempts).toBe(2);
  });

  it.each(["NOT_LEADER", "CLOSED"])("is released when it ends with %s", async (code) => {
    const { cluster, follower, logOf, run, sleep, start, warnings } = await stateCluster(2);
    let views = 0;
    const state = await start(
      journal({
        async *snapshot() {
          views++;
          try {
            for (;;) yield await sleep(50).then(() => Buffer.from("x"));
          } finally {
            views--;
          }
        },
      }),
    );

    const failed = state.snapshot().catch((thrown: unknown) => thrown);
    await cluster.until("the view is frozen", () => views === 1);

    if (code === "CLOSED") await run(state.close());
    else {
      await run(logOf().replica().transfer.request(follower));
      await cluster.until("the view is released", () => views === 0);
    }

    expect(await failed).toMatchObject({ code });
    expect([views, warnings]).toEqual([0, []]);
  });
});

describe("snapshot() on a follower", () => {
  it("waits for a leader that has answered while it was still saving", async () => {
    const { follower, logOf, run, sleep, start } = await stateCluster(2);
    await start(
      journal({
        async *snapshot() {
          yield Buffer.from(JSON.stringify(this.values));
          await sleep(3000);
        },
      }),
    );
    const state = await start(journal(), follower);
    await run(state.append({ value: "a" }));
    expect(await run(state.snapshot())).toEqual({ offset: 1, bytes: 5 });
    expect(logOf().status().logStartOffset).toBe(1);
    const { cleanup } = await run(logOf().replica().maintenance.snapshotAndClean(1000));
    expect(cleanup.reason).toBe("saving state");
  });

  it("says so if the leader has saved nothing", async () => {
    const { follower, run, start } = await stateCluster(2);
    const state = await start(journal(), follower);
    await run(state.append({ value: "a" }));
    await expect(run(state.snapshot())).rejects.toThrow("has saved no state");
  });
});

describe("Digests", () => {
  it("name a node that differs, but only between equal versions", async () => {
    const { follower, reports, run, start, warnings } = await stateCluster(2);
    const first = await start(journal({ stateDigest: () => "a", stateVersion: 2 }));
    const other = await start(journal({ stateDigest: () => "b" }), follower);
    await run(first.snapshot().then(() => other.readable()));
    expect(warnings).toEqual([]);
    const second = await start(journal({ stateDigest: () => "a" }));
    await run(second.snapshot());
    await reports("stateDiverged", follower);
    expect(warnings).toEqual([expect.stringContaining(`the state of ${follower} differs`)]);
  });

  it("show after a restore that the snapshot has omitted something", async () => {
    const { run, start, warnings } = await stateCluster();
    const forgetful = () =>
      journal({
        snapshot: () => Buffer.from("[]"),
        stateDigest() {
          return this.values.join();
        },
      });
    const state = await start(forgetful());
    await run(state.append({ value: LONG }).then(() => state.snapshot()));
    await run((await start(forgetful())).readable());
    expect(warnings).toEqual([expect.stringContaining("It was just restored")]);
  });
});
