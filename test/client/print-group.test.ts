import { describe, expect, it } from "vitest";
import { printGroup } from "../../src/client/groups/print-group.ts";
import { deferred } from "../../src/common/promises.ts";
import { turns } from "../support/until.ts";

describe("a group that prints its records", () => {
  it("commits a record only after it has left the process", async () => {
    const record = { offset: 0 };
    const committed: unknown[] = [];
    const group = {
      async *[Symbol.asyncIterator]() {
        yield record;
      },
      [Symbol.asyncDispose]: () => Promise.resolve(),
      commit: async (one: unknown) => void committed.push(one),
    };
    const written = deferred<void>();
    const output = { write: () => written.promise };
    const printing = printGroup({ group: () => group } as never, "g", output, { count: 1 });
    await turns(1);
    expect(committed).toEqual([]);
    written.resolve();
    await printing;
    expect(committed).toEqual([record]);
  });
});
