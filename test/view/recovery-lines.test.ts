import { expect, it } from "vitest";
import { recoveryLines } from "../../src/view/recovery-lines.ts";
import { sceneOf } from "./support/sandbox-scene.ts";

it("tells which reads and writes of a start concern footers, and the journal once", async () => {
  const actions = [
    { atMs: 3600, verb: "kill", node: "n1" },
    { atMs: 3700, verb: "start", node: "n1" },
  ] as const;
  const scene = await sceneOf({ seed: 1, nodes: 3, variant: "batches", actions }, 4000);
  const operations = scene.flatMap((one) =>
    one.kind === "event" && one.event === "disk.used" && one.timeMs > 3700 ? [one.facts] : [],
  );
  const texts = recoveryLines(operations).map(({ text }) => text);
  const having = (words: string) => texts.filter((text) => text.includes(words));
  expect(having("for the footer")).toHaveLength(4);
  expect(having("the same footer again")).toEqual([expect.stringMatching(/^write .*385\.log/)]);
  expect(having("journal")).toHaveLength(1);
});
