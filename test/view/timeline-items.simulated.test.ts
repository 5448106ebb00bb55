import { beforeAll, describe, expect, it } from "vitest";
import { Sandbox } from "../../src/testing/sim/sandbox/sandbox.ts";
import { clickedAppendsText } from "../../src/view/append-outcomes.ts";
import { SceneHistory } from "../../src/view/history.ts";
import {
  headlineOf,
  type TimelineItem,
  timelineOf,
  wordsOf,
} from "../../src/view/timeline-items.ts";

describe("the timeline of a leader that is isolated and comes back", () => {
  const history = new SceneHistory();
  let timeline: readonly string[] = [];

  beforeAll(async () => {
    const actions = [
      { atMs: 5000, verb: "isolate", node: "leader" },
      { atMs: 5100, verb: "append" },
      { atMs: 8000, verb: "reconnect" },
    ] as const;
    const sandbox = new Sandbox({ seed: 1, nodes: 3, actions }, (record) => history.add(record));
    await sandbox.runTo(10_000);
    timeline = timelineOf(history).map((item) => {
      const { names, text } = wordsOf(item);
      return `${names} ${text}`.trim();
    });
  });

  it("describes each change in words", () => {
    const turns = [
      "n2 won the election of term 1",
      "n1 and n3 follow n2 in term 1",
      "n2 is cut off from the others",
      /^n[13] won the election of term 2$/,
      /^A client does not know whether .* written$/,
      "All links work again",
      /^n2 removed entries that differ from the leader's log, from index \d+$/,
    ];
    let from = 0;
    for (const turn of turns) {
      const at = timeline.findIndex(
        (line, i) => i >= from && (turn instanceof RegExp ? turn.test(line) : line === turn),
      );
      expect(at, `${String(turn)} in\n${timeline.slice(from).join("\n")}`).toBeGreaterThanOrEqual(
        0,
      );
      from = at;
    }
  });

  it("speaks of several nodes in the plural", () => {
    const nodes = ["n1", "n2"].map((node) => ({ node, timeMs: 0 }));
    const item = { timeMs: 0, nodes, tone: "plain", text: "begins its log at offset 9 now" };
    expect(wordsOf(item as TimelineItem).text).toBe("begin their log at offset 9 now");
  });

  it("sums up the current state in one sentence", () => {
    expect(headlineOf(history, 500)).toMatch(/ n1, n2 and n3 are starting\.$/);
    expect(headlineOf(history, 4900)).toMatch(/^n2 leads term 1\. \d+ entries are committed\.$/);
    expect(headlineOf(history, 5010)).toBe(
      "n2 leads term 1, but reaches no majority: it can commit nothing.",
    );
    expect(headlineOf(history, 9900)).toMatch(/^n[13] leads term 2\./);
  });
});

it.each([
  [{ verb: "isolate", node: "n3" }, 0],
  [{ verb: "cut", node: "n2", to: "n3" }, 2],
] as const)("Repeated pre-votes are summed up after each %o", async (fault, refusals) => {
  const history = new SceneHistory();
  const actions = [
    { atMs: 5000, ...fault },
    { atMs: 12_000, verb: "reconnect" },
    { atMs: 15_000, ...fault },
  ] as const;
  await new Sandbox({ seed: 1, nodes: 3, actions }, (record) => history.add(record)).runTo(22_000);

  const texts = timelineOf(history).flatMap(({ timeMs, text }) =>
    (timeMs > 5000 && timeMs < 12_000) || timeMs > 15_000 ? [text] : [],
  );
  const asks = ["asks", "keeps asking"].map((verb) => `${verb} who would vote for it in term 2`);
  expect(texts.filter((text) => text.includes("who would"))).toEqual([...asks, ...asks]);
  expect(texts.filter((text) => text.startsWith("would not"))).toHaveLength(refusals);
});

it("A click on Append gets a sentence without a majority, and none with one", async () => {
  const history = new SceneHistory();
  const actions = [
    { atMs: 2500, verb: "append" },
    { atMs: 2800, verb: "kill", node: "n1" },
    { atMs: 2800, verb: "kill", node: "n2" },
    { atMs: 3500, verb: "append" },
  ] as const;
  await new Sandbox({ seed: 1, nodes: 3, actions }, (record) => history.add(record)).runTo(6000);

  const failure = "12 appends have failed: the client reached no leader with a majority";
  const lines = timelineOf(history).map((item) => wordsOf(item).text);
  expect(lines.filter((text) => text.includes("failed"))).toEqual([failure]);
  expect(clickedAppendsText(history, 3500, 6000)).toBe(failure);
  expect(clickedAppendsText(history, 2500, 2790)).toBeUndefined();
});

it("The headline says what fails if an old entry is corrupt on all nodes", async () => {
  const history = new SceneHistory();
  const actions = ["n1", "n2", "n3"].map(
    (node) => ({ atMs: 3600, verb: "flip-bit", node }) as const,
  );
  const scenario = { seed: 1, nodes: 3, variant: "scrubbed", actions } as const;
  await new Sandbox(scenario, (record) => history.add(record)).runTo(6500);

  expect(headlineOf(history, 6500)).toMatch(
    /^n\d leads .* Entry \d+ is corrupt on n1, n2 and n3: that stops reads of it, but no appends/,
  );
});
