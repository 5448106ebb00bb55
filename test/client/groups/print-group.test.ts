import { describe, expect, it } from "vitest";
import { printGroup } from "../../../src/client/groups/print-group.ts";
import type { LogRecord } from "../../../src/index.ts";
import { turns, until } from "../../support/until.ts";

/** Prints records whose values have these sizes. The test ends each write. */
function print(sizes: readonly number[], count?: number, signal?: AbortSignal) {
  const records = sizes.map((size, offset) => ({ offset, value: Buffer.alloc(size), headers: [] }));
  const committed: number[] = [];
  const group = {
    async *arrays(endOf: (all: unknown[], first: number) => number) {
      for (let at = 0; at < records.length;) yield records.slice(at, (at = endOf(records, at)));
    },
    [Symbol.asyncDispose]: () => Promise.resolve(),
    commit: async ({ offset }: LogRecord) => void committed.push(offset),
  };

  const writes: { readonly offsets: number[]; readonly end: () => void }[] = [];
  const write = (part: readonly LogRecord[]) =>
    new Promise<void>((end) => writes.push({ offsets: part.map(({ offset }) => offset), end }));
  const log = { group: () => group } as never;
  const done = printGroup(log, "g", { maxBytes: 4096, write }, { count, signal });
  return { committed, done, writes };
}

describe("a group that prints its records", () => {
  it("commits a record only after it has left the process", async () => {
    const { committed, done, writes } = print([1, 1, 1], 2);
    await turns(1);
    expect(committed).toEqual([]);

    writes[0]?.end();
    await done;
    expect(writes.map(({ offsets }) => offsets)).toEqual([[0, 1]]);
    expect(committed).toEqual([1]);
  });

  it("joins small records to one write, and commits none of an abandoned write", async () => {
    const stop = new AbortController();
    const sizes = [1000, 1000, 1000, 1000, 5000, 1, 1];
    const { committed, done, writes } = print(sizes, undefined, stop.signal);
    for (const at of [0, 1, 2]) {
      await until(() => writes.length > at);
      writes[at]?.end();
    }
    await until(() => writes.length === 4);

    stop.abort();
    await done;
    expect(writes.map(({ offsets }) => offsets)).toEqual([[0, 1, 2], [3], [4], [5, 6]]);
    expect(committed).toEqual([4]);
  });
});
