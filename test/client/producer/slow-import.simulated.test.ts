import { describe, expect, it } from "vitest";
import {
  type Batch,
  type ImportOptions,
  importRecords,
} from "../../../src/client/producer/import.ts";
import { startFaultRig } from "../fault-rig.ts";

const WAITS = { silenceMs: 10_000, onOutage: () => undefined };

/** Ships 30 lines under a name, while another writer appends to the same log. */
async function afterFirstRun() {
  const { caller, cluster } = await startFaultRig();
  const { connect, host } = caller("n1");
  const client = await cluster.result(connect());
  const log = await cluster.result(client.logs.create("app"));
  const deps = { clock: host.clock, scheduler: host.process.scheduler };

  /** Yields a line after each pause. An open input then waits, as `tail -F` does. */
  async function* lines(file: string, count: number, pauseMs: number, isOpen: boolean) {
    for (let line = 0; line < count; line++) {
      yield [{ value: `${file} ${line}` }] satisfies Batch;
      await host.sleep(pauseMs);
    }
    if (isOpen) await Promise.withResolvers().promise;
  }
  const ship = (input: AsyncIterable<Batch>, options: Partial<ImportOptions> = {}, to = log) =>
    cluster.result(importRecords(to, input, { ...deps, name: "app", sequence: 0, ...options }));

  await ship(lines("old", 20, 1, false));
  await cluster.result(log.producer().append("of another writer"));
  await ship(lines("old", 30, 1, false));
  // A shipper may lack the right to read.
  const unreadable = { producer: log.producer.bind(log) } as typeof log;
  return { lines, ship, unreadable };
}

const REFUSED = {
  end: "failed",
  acknowledged: 0,
  error: { message: expect.stringContaining("belongs to another input") },
};

describe("A named import from a pipe that stays open", () => {
  it.each([{}, WAITS])("refuses a shorter file when the pipe pauses: %o", async (options) => {
    const { lines, ship } = await afterFirstRun();

    expect(await ship(lines("new", 3, 0, true), options)).toMatchObject(REFUSED);
  });

  it("refuses another file that grows without a long pause", async () => {
    const { lines, ship } = await afterFirstRun();
    let read = 0;
    async function* counted(): AsyncGenerator<Batch> {
      for await (const batch of lines("new", 30, 1000, true)) {
        read++;
        yield batch;
      }
    }

    expect(await ship(counted(), WAITS)).toMatchObject(REFUSED);
    expect(read).toBeLessThan(10);
  });

  it("refuses a shorter file that it cannot compare, if it waits out outages", async () => {
    const { lines, ship, unreadable } = await afterFirstRun();

    expect(await ship(lines("new", 3, 0, true), WAITS, unreadable)).toMatchObject(REFUSED);
  });

  it("continues a slow repeat", async () => {
    const { lines, ship, unreadable } = await afterFirstRun();
    async function* pausing(count: number): AsyncGenerator<Batch> {
      yield* lines("old", 1, 6000, false);
      for (let line = 1; line < count; line++) yield [{ value: `old ${line}` }];
    }
    const continued = { end: "complete", acknowledged: 1 };

    expect(await ship(pausing(31), WAITS)).toMatchObject(continued);
    expect(await ship(pausing(32), {}, unreadable)).toMatchObject(continued);
    expect(await ship(lines("old", 33, 300, false), WAITS, unreadable)).toMatchObject(continued);
  });
});
