import { describe, expect, it } from "vitest";
import { LogHandle } from "../../../src/client/log.ts";
import { importRecords } from "../../../src/client/producer/import.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { namesFields, namesOfFields } from "../../../src/statemachine/positions.ts";
import { withOldPeers } from "../../support/named-logs.ts";
import { keyIn, keysOf, startedTopic } from "./producer-rig.ts";

/** Every fifth row has no key. */
const rowsOf = (count, prefix = "") =>
  Array.from({ length: count }, (_, at) => ({
    key: at % 5 === 4 ? undefined : `key-${at % 23}`,
    value: `${prefix}${at}`,
  }));

/** Appends the rows after `lastSequence`, as the guide's program does, and resolves with that. */
async function byLibrary(program, log, rows) {
  await using producer = log.producer({ name: "rows" });
  const last = (await producer.lastSequence) ?? -1;
  const appends = [];
  for (let sequence = last + 1; sequence < rows.length; sequence++) {
    appends.push(producer.append(rows[sequence], { sequence }).catch((error) => error));
    if (sequence % 7 === 0) await program.sleep(40);
  }
  expect((await Promise.all(appends)).find((one) => one instanceof Error)).toBeUndefined();
  return last;
}

function byImport(_program, log, rows, size = 10) {
  const { clock, scheduler } = LogHandle.contextOf(log);
  const batches = Object.values(Object.groupBy(rows, (_, at) => Math.floor(at / size)));
  const options = { clock, scheduler, name: "rows", sequence: 0, recordsPerSecond: 200 };
  return importRecords(log, batches, options);
}

async function started(options?) {
  const rig = await startedTopic(options);
  const start = async (how, rows, name = "rides", ...rest) => {
    const program = rig.cluster.program();
    const client = await rig.run(program.connect());
    return { program, done: how(program, client.log(name), rows, ...rest) };
  };
  const complete = async (...given) => rig.run((await start(...given)).done);

  /** Checks that the topic has each row once, and each partition has its rows in order. */
  const expectOnce = async (count) => {
    const numbers = (await rig.stored()).map((one) => one.map(({ value }) => Number(value)));
    const sorted = (some) => some.toSorted((one, other) => one - other);
    expect(numbers).toEqual(numbers.map(sorted));
    expect(sorted(numbers.flat())).toEqual([...Array(count).keys()]);
  };

  /** Kills a program after it has run for a while beside a broken partition 1. */
  const crash = async (how, rows) => {
    const { program, done } = await start(how, rows);
    done.catch(() => undefined);
    const hasRows = () => rig.cluster.nodes[0].logs().at(-1).status().highWatermark > 0;
    await rig.cluster.until("rows arrive", hasRows);
    const repair = await rig.breakPartition(1);
    await rig.cluster.simulation.runFor(3000);
    program.process.end();
    repair();
  };
  const named = () => rig.client.log("rides").producer({ name: "rows" });
  const listed = async () => (await rig.run(rig.client.log("rides").admin.names())).producers;
  return { ...rig, complete, crash, expectOnce, listed, named, start };
}

describe("A named producer on a topic", () => {
  it.each([3, 4, 5])("stores each row once through kills and extensions: seed %i", async (seed) => {
    const { cluster, complete, expectOnce, extend, start, stored } = await started({
      seed,
      partitions: 1 + (seed % 3),
    });
    const random = cluster.simulation.fork();
    const draw = (below) => Math.floor(random.next() * below);
    const rows = rowsOf(400);

    let hasGaps = false;
    for (let round = 0; round < 4; round++) {
      const how = draw(2) === 0 && !hasGaps ? byLibrary : byImport;
      const { program, done } = await start(how, rows, "rides", 1 + draw(40));
      done.catch(() => undefined);
      await cluster.simulation.runFor(draw(700));
      if (round % 2 === 1) await extend(3 + round);

      // The partitions that lose their leader fall behind the others.
      const host = cluster.host(`n${1 + draw(3)}`);
      cluster.simulation.kill(host);
      await cluster.simulation.runFor(draw(400));
      program.process.end();
      await cluster.restarted(host);

      const values = new Set((await stored()).flat().map(({ value }) => Number(value)));
      const last = await complete(byLibrary, []).catch(({ code }) => code);
      hasGaps = how === byImport && last === "SEQUENCE_CONFLICT";
      if (!hasGaps) expect(values).toEqual(new Set(Array(last + 1).keys()));
    }

    await complete(seed % 2 === 0 && !hasGaps ? byLibrary : byImport, rows);
    await expectOnce(400);
    expect(await complete(byLibrary, rows)).toBe(399);
    expect(await complete(byImport, rows)).toMatchObject({ end: "complete", skipped: 400 });
  });

  it("continues a name that has used only partition 0, and then follows the keys", async () => {
    const { complete, expectOnce, stored } = await started();
    const rows = rowsOf(60);
    await complete(byImport, rows.slice(0, 25), "rides@0");
    expect(await complete(byImport, rows)).toMatchObject({ skipped: 25, acknowledged: 35 });

    await expectOnce(60);
    for (const [partition, records] of (await stored()).entries()) {
      for (const { key = "rows", value } of records) {
        expect(partition).toBe(Number(value) < 25 ? 0 : partitionForKey(key, 3));
      }
    }
    await expect(complete(byLibrary, rows, "rides@0")).rejects.toThrow("appends to all partitions");
  });

  it.each(["with", "without"])(
    "goes on with other records after kills, %s numbers",
    async (how) => {
      const { complete, expectOnce, listed, start, run } = await started();
      const rows = rowsOf(30);
      let acknowledged = 0;
      const appendTen = async (_program, log) => {
        const producer = log.producer({ name: "rows" });
        const first = ((await producer.lastSequence) ?? -1) + 1;
        for (let sequence = first; sequence < first + 10; sequence++) {
          await producer.append(rows[acknowledged++], how === "with" ? { sequence } : {});
        }
      };

      for (let round = 0; round < 3; round++) {
        const { program, done } = await start(appendTen);
        await run(done);
        program.process.end();
      }

      await expectOnce(30);
      expect(await listed()).toMatchObject([{ lastSequence: 29 }]);
      expect(await complete(byLibrary, [])).toBe(29);
    },
  );

  it("writes nothing past a broken partition, so that a crash leaves no gap", async () => {
    const { complete, crash, expectOnce } = await started();
    await crash(byLibrary, rowsOf(200));

    const last = await complete(byLibrary, []);

    expect(last).toBeLessThan(100);
    await expectOnce(last + 1);
  });

  it("takes a number that an earlier run has left out for a repeat", async () => {
    const { named, run, stored } = await started();
    const keys = keysOf(9);
    await run(named().append({ key: keys[0], value: "a" }, { sequence: 20 }));

    const later = named();
    const appends = keys.map((key, sequence) => later.append({ key, value: "b" }, { sequence }));

    expect(await run(Promise.all(appends))).toMatchObject(keys.map(() => ({ duplicate: true })));
    expect((await stored()).flat()).toHaveLength(1);
  });

  it("lets appends wait for their turn for longer than the default time limit", async () => {
    const { cluster, expectOnce, run } = await started();
    const client = await run(cluster.program().connect({ retry: { maxElapsedMs: 250 } }));
    const producer = client.log("rides").producer({ name: "rows" });
    const { clock } = LogHandle.contextOf(client);
    const sinceMs = clock.nowMs();

    const appends = Promise.all(rowsOf(300).map((row) => producer.append(row)));
    await run(Promise.all([appends, producer.flush()]));

    expect(clock.nowMs() - sinceMs).toBeGreaterThan(250);
    await expectOnce(300);
  });

  it("refuses no append that comes faster than the turns, if the program drains", async () => {
    const { cluster, expectOnce, run } = await started();
    const program = cluster.program();
    const client = await run(program.connect({ retry: { maxElapsedMs: 250 } }));
    const producer = client.log("rides").producer({ name: "rows" });
    await run(producer.lastSequence);

    const appendAll = async () => {
      const appends = [];
      for (const row of rowsOf(400)) {
        appends.push(producer.append(row).catch((error) => error));
        await producer.drain();
        await program.sleep(1);
      }
      return Promise.all(appends);
    };

    expect((await run(appendAll())).find((one) => one instanceof Error)).toBeUndefined();
    await expectOnce(400);
  });

  it("sends nothing to the other partitions once one has fenced it", async () => {
    const { client, named, run, stored } = await started();
    const producer = named();
    await run(producer.lastSequence);
    await run(client.log("rides@1").producer({ name: "rows" }).lastSequence);

    const appends = [1, 2].map((at) => producer.append({ key: keyIn(at), value: "a" }));

    const fenced = { reason: { code: "PRODUCER_FENCED" } };
    expect(await run(Promise.allSettled(appends))).toMatchObject([fenced, fenced]);
    expect((await stored()).flat()).toEqual([]);
  });

  it.each(["import", "program"])("has no last sequence until the %s fills the gaps", async (by) => {
    const { complete, crash, expectOnce, listed, named, run } = await started();
    const rows = rowsOf(200);
    await complete(byLibrary, rows.slice(0, 2));
    await crash(byImport, rows);

    const first = (await listed())[0].lastSequence + 1;
    await expect(run(named().lastSequence)).rejects.toMatchObject({
      code: "SEQUENCE_CONFLICT",
      hint: expect.stringContaining(`from ${first} on`),
    });

    if (by === "import") {
      expect(await complete(byImport, rows, "rides", 33)).toMatchObject({ end: "complete" });
    } else {
      const producer = named();
      const repeats = rows
        .slice(first)
        .map((row, at) => producer.append(row, { sequence: first + at }));
      await run(Promise.all([...repeats, producer.close()]));
    }
    await expectOnce(200);
    expect(await complete(byLibrary, rows)).toBe(199);
  });

  it("stores its order only once all nodes can read that", async () => {
    const deps = (_, own) => withOldPeers(own, 15, () => true);
    const { cluster, named, run } = await started({ nodes: { deps } });
    const [first] = await cluster.logs();
    const { proposals, state } = (await cluster.leaderOf(first)).replica();
    const producer = named();
    const progressAfterAppend = async () => {
      await run(producer.append({ key: keyIn(1), value: "a" }));
      await cluster.simulation.runFor(2000);
      return state.positions.all()[0].progress;
    };

    expect(await progressAfterAppend()).toEqual({ steps: expect.anything(), storedBelow: 1 });
    await run(proposals.appendMaintenance([{ control: "version", version: 16 }]));
    expect(await progressAfterAppend()).toMatchObject({ inOrder: true, storedBelow: 2 });
    const restored = namesOfFields(JSON.parse(JSON.stringify(namesFields(state.positions))));
    expect(restored.all()[0].progress.inOrder).toBe(true);
  });

  it("refuses another input, and accepts a part of the same one", async () => {
    const { complete, expectOnce } = await started();
    await complete(byImport, rowsOf(50));
    for (const count of [20, 50, 80]) {
      expect(await complete(byImport, rowsOf(count, "other "))).toMatchObject({
        end: "failed",
        error: { message: expect.stringContaining("another input") },
      });
    }
    expect(await complete(byImport, rowsOf(23))).toMatchObject({ end: "complete", skipped: 23 });
    await expectOnce(50);
  });

  it("counts records without numbers over an extension, and fences the earlier one", async () => {
    const { client, expectOnce, extend, run } = await started({ partitions: 1 });
    const named = () => client.log("rides").producer({ name: "rows" });
    const [first, second, rows] = [named(), named(), rowsOf(60)];
    const append = (producer, from, to) =>
      run(Promise.all(rows.slice(from, to).map((row) => producer.append(row))));

    await append(first, 0, 10);
    await extend(3);
    await append(first, 10, 20);
    await append(first, 20, 40);
    await run(first.close());
    expect(await run(second.lastSequence)).toBe(39);
    await append(second, 40, 60);

    await run(named().lastSequence);
    await expect(append(second, 0, 10)).rejects.toMatchObject({ code: "PRODUCER_FENCED" });
    await expectOnce(60);
  });

  it("leaves new partitions to the program that has taken its name", async () => {
    const { client, expectOnce, extend, run } = await started({ partitions: 1 });
    const [log, rows] = [client.log("rides"), rowsOf(40)];
    const append = (producer, from, to) =>
      run(Promise.all(rows.slice(from, to).map((row) => producer.append(row))));
    const earlier = log.producer({ name: "rows" });
    await append(earlier, 0, 10);
    await extend(3);
    const later = client.log("rides").producer({ name: "rows" });
    await append(later, 10, 20);

    await run(log.offsets());
    const refusal = await append(earlier, 0, 1).catch((error) => error);
    await append(later, 20, 40);
    expect(refusal).toMatchObject({ code: "PRODUCER_FENCED" });
    await expectOnce(40);
  });

  it("is refused a name under which one partition has other records", async () => {
    const { complete } = await started();
    await complete(byLibrary, rowsOf(3), "rides@2");
    await expect(complete(byLibrary, rowsOf(3))).rejects.toMatchObject({
      code: "SEQUENCE_CONFLICT",
    });
  });
});
