import { describe, expect, it } from "vitest";
import { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { codecs, connect } from "../../src/index.ts";
import { PreviousRelease, RELEASES } from "../support/previous-release.ts";
import { byTier } from "../support/seed.ts";
import { LONG_RETRY } from "../support/until.ts";

const COMMITS = RELEASES.map(({ commit }) => commit);
const ENDS = COMMITS.filter((_, at) => at === 0 || at === COMMITS.length - 1);

describe.each(byTier(ENDS, COMMITS))("a node of release %s", (commit) => {
  it("serves read, even if it knows neither a count nor the stream", async () => {
    await using cluster = await ProcessCluster.create({ size: 1 });
    await cluster.startAll(new PreviousRelease(commit).program);
    await using client = await connect({ endpoints: cluster.endpoints, retry: LONG_RETRY });
    const values = ["a", "b", "c", "d", "e"].map((letter) => letter.repeat(1000));
    await client.producer().appendBatch(values.slice(0, 3));
    await client.producer().appendBatch(values.slice(3));

    for (const consistency of ["linearizable", "local"] as const) {
      for (let offset = 0; offset <= 6; offset++) {
        for (const count of [1, 3, Infinity]) {
          const records = await client.read(offset, count, { codec: codecs.text, consistency });
          expect(records.map(({ value }) => value)).toEqual(values.slice(offset, offset + count));

          const options = { backward: true, codec: codecs.text, consistency };
          const page = await client.read(offset, count, options);
          const before = values.slice(0, offset).toReversed();
          expect(page.map(({ value }) => value)).toEqual(before.slice(0, count));
        }
      }
    }
  });
});
