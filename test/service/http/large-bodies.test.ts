import { gzipSync } from "node:zlib";
import { expect, it, vi } from "vitest";
import { NODE_LIMITS } from "../../../src/common/node-limits.ts";
import { until } from "../../support/until.ts";
import { serve } from "./raw-callers.ts";

const LINES = 30;
const BODY = `${"x".repeat(100_000)}\n`.repeat(LINES);

it.each([
  ["plain", BODY, {}],
  ["compressed", gzipSync(BODY), { "content-encoding": "gzip" }],
])("A large %s body waits while the node is full, and is not refused", async (_, body, headers) => {
  const { pending, post, stored } = await serve();
  const release = pending.reserveSingle({ length: NODE_LIMITS.pendingBytes } as Uint8Array);
  const announce = vi.spyOn(pending.arrivals, "announce");
  let status: number | undefined;

  const answered = post(body, headers).then(({ statusCode }) => (status = statusCode));
  await until(() => announce.mock.calls.length > 0 || status !== undefined);
  expect([status, stored()]).toEqual([undefined, []]);

  release();
  expect(await answered).toBe(200);
  expect(stored()).toHaveLength(LINES);

  // Only a node without any other append admits one of this size.
  expect(pending.arrivals.announce(2 * NODE_LIMITS.pendingBytes, () => {}).isAdmitted).toBe(true);
});
