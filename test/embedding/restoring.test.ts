import { describe, expect, it, vi } from "vitest";
import { LogError } from "../../src/common/errors.ts";
import { journal, stateCluster } from "../support/state-cluster.ts";

const onDisk = () =>
  journal({
    storedPosition() {
      return this.position;
    },
  });

describe("A restore", () => {
  const [one, two] = ["1".repeat(16), "2".repeat(16)];

  it.each([
    [
      "that another one interrupts",
      [
        [`3 ${one} 0/2`, '["from'],
        [`3 ${two} 0/2`, '["x","y"'],
        [`3 ${one} 1/2`, ' the first"]'],
        [`3 ${two} 1/2`, ',"z"]'],
      ],
    ],
    [
      "that needs trimmed records",
      [
        [`1 ${one} 0/1`, '["a"]'],
        [`3 ${two} 0/1`, '["x","y","z"]'],
      ],
    ],
  ] as const)("skips a snapshot %s", async (_, pieces) => {
    const { cluster, run, start, write } = await stateCluster();
    for (const value of ["a", "b", "c"]) await write({ value });
    for (const [place, value] of pieces) await write({ value, headers: { "balsa.state": place } });
    await write({ value: "d" });
    await start(journal());
    await cluster.until("the log is trimmed", () => cluster.starts[0] === 3);
    const machine = journal();
    await run((await start(machine)).readable());
    expect(machine).toMatchObject({ values: ["x", "y", "z", "d"], restored: 1 });
  });

  it("tells an append that its result is lost", async () => {
    const { cluster, follower, logOf, run, start } = await stateCluster(2);
    const leading = await start(journal());
    const state = await start(journal(), follower);
    await run(state.readable());
    const { reader } = logOf(follower).replica();
    const read = vi
      .spyOn(reader, "readPinned")
      .mockRejectedValue(new LogError("OFFSET_TRIMMED", "gone"));
    const failed = state.append({ value: "a" }).catch((thrown: unknown) => thrown);
    await run(leading.snapshot());
    await cluster.until("it searches", () => read.mock.calls.some(([from]) => from > 0));
    read.mockRestore();
    expect(await run(failed)).toMatchObject({ reason: "resultLost", offset: 0 });
  });

  it("finishes although newer snapshots trim the log, and is unreadable meanwhile", async () => {
    const { cluster, follower, run, start } = await stateCluster(2);
    const source = journal();
    const leading = await start(source);
    const save = async () => {
      await run(leading.append({ value: "x".repeat(2000) }).then(() => leading.snapshot()));
      await cluster.agreed();
    };
    await save();

    const gate = Promise.withResolvers<void>();
    let begun = 0;
    const slow = journal({
      async restoreChunks(chunks) {
        begun++;
        await gate.promise;
        const all = [];
        for await (const chunk of chunks) all.push(chunk);
        this.restore(Buffer.concat(all));
      },
    });

    const state = await start(slow, follower);
    await save();
    await save();
    await expect(run(state.readable({ timeoutMs: 3000 }))).rejects.toThrow(
      "restoreChunks() has not",
    );

    gate.resolve();
    await run(state.readable());
    expect([begun, slow.values]).toEqual([1, source.values]);
  });
});

describe("A state on disk", () => {
  it("gets only the rest, also if its last record is trimmed", async () => {
    const { run, start, warnings, write } = await stateCluster();
    const machine = onDisk();
    const first = await start(machine);
    await run(first.append({ value: "a" }).then(() => first.close()));
    await write({ value: "b" });
    await run((await start(machine)).snapshot());
    await run((await start(machine)).append({ value: "c" }));
    await run((await start(machine)).readable());
    expect(machine).toMatchObject({ values: ["a", "b", "c"], restored: 0 });
    expect(warnings).toEqual([]);
  });

  it("is restored once if it is older than the log", async () => {
    const { run, start } = await stateCluster();
    const machine = onDisk();
    await run((await start(machine)).append({ value: "a" }));
    const other = await start(journal());
    await run(other.append({ value: "b" }).then(() => other.snapshot()));
    await run((await start(machine)).readable());
    await run((await start(machine)).readable());
    expect(machine).toMatchObject({ values: ["a", "b"], restored: 1 });
  });

  it.each([
    [/^\S+/, "other", "it is from cluster other"],
    [/\d+$/, "5", "another record at offset 0"],
    [" 1 0 ", " 8 7 ", "it includes offset 7"],
    [/.*/, "17", "which is no position"],
  ])("is refused with %s of its position changed", async (part, other, why) => {
    const { failures, run, start } = await stateCluster();
    const machine = onDisk();
    await run((await start(machine)).append({ value: "a" }));
    machine.position = machine.position?.replace(part, other);
    await expect(run((await start(machine)).readable())).rejects.toThrow("closed");
    expect(failures).toEqual([expect.stringContaining(why)]);
  });

  it("gets a warning if it does not store its position", async () => {
    const { failures, run, start, warnings } = await stateCluster();
    const careless = () => journal({ storedPosition: () => undefined });
    const state = await start(careless());
    await run(state.append({ value: "a" }).then(() => state.snapshot()));
    expect(warnings).toEqual([expect.stringContaining("has not stored its position")]);
    await expect(run((await start(careless())).readable())).rejects.toThrow("closed");
    expect(failures).toEqual([expect.stringContaining("not stored the position of a snapshot")]);
  });
});
