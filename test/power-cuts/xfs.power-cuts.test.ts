// @module-tag release-only
import { expect, it } from "vitest";
import { byTier } from "../support/seed.ts";
import { cutPower } from "./cuts.ts";

it("three nodes on XFS keep every acknowledged record when all lose their power", async (test) => {
  // In the first tier, the two file systems share the twelve moments.
  const count = byTier(6, 100);
  const { code, output } = await cutPower(test, { fileSystem: "xfs", count, first: 6 });

  console.log(output);
  expect(output.slice(-2000)).toContain(`${count} cuts lost none`);
  expect(code).toBe(0);
});
